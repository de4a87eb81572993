package store

import "errors"

// ErrViewOutdated means that a View needs a removed message that the store could not keep for it.
var ErrViewOutdated = errors.New("the stream has removed more unread messages than can be kept")

// Viewer is a store that can be read as it was at one moment. The file and memory stores implement it.
type Viewer interface {
	// OpenView returns a view of the messages that the store has now. Only the stream's goroutine may call it. The view
	// may be read once the staged changes are committed. It fails if it would have to keep more than maxRetainedBytes
	// of removed messages in memory.
	OpenView(maxRetainedBytes int) View
}

// View reads the messages that a store had when the view was opened, including those that were removed since. Only one
// that was erased may be missing. The store never waits for the reader. One goroutine at a time may use a view. [J-120]
type View interface {
	// Next returns the next message, which is valid until the next call. After the last one it returns ErrNotFound. Any
	// other error means that the view lacks a message.
	Next() (*Record, error)
	// Close releases what the store has kept for the view.
	Close()
}

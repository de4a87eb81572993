package redo

import "time"

// Streams tells the recovery which streams exist. Its paths are relative to the store directory. layout.MsgsDirs
// implements it.
type Streams interface {
	// List returns the directories of all stores.
	List() ([]string, error)
	// StreamCreated reports whether the stream of the store in dir exists, and when it was created.
	StreamCreated(dir string) (created time.Time, exists bool)
}

package store

// ReverseReader reads the messages of a store from newer to older ones. It holds the store's lock only for a moment at
// a time, and must be used by only one goroutine. [I-20]
type ReverseReader interface {
	// Previous reads the last matching message whose sequence is at most upTo, which must be committed. To bound its
	// work, it may instead fail with ErrDeleted, and return the lowest sequence that it has looked at. For a damaged
	// message it returns the sequence with ErrLost. In both cases the caller can continue below. If no earlier message
	// matches, it returns ErrNotFound.
	Previous(upTo uint64, into *Record) (seq uint64, err error)
}

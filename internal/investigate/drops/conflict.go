package drops

import "strings"

// IsConflict reports whether a stream has refused the message because another was first: its expected last sequence or
// id did not hold. That is how a lock or an update of a key is meant to fail, and the publisher gets the error.
func (e *Entry) IsConflict() bool {
	return e.Reason == StreamRefused.String() && strings.HasPrefix(e.Detail, "wrong last ")
}

// IsBucket reports whether the named stream is a key-value bucket or an object store.
func IsBucket(stream string) bool {
	return strings.HasPrefix(stream, "KV_") || strings.HasPrefix(stream, "OBJ_")
}

package store

// ErrAway is the former name of ErrReplicasUnavailable.
//
// Deprecated: Use ErrReplicasUnavailable.
var ErrAway = ErrReplicasUnavailable

// OfAnotherStream is the former name of IsSourceCursor.
//
// Deprecated: Use IsSourceCursor.
func OfAnotherStream(name string) bool { return IsSourceCursor(name) }

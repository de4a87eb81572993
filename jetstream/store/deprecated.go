package store

// ErrAway is the former name of ErrReplicasUnavailable.
//
// Deprecated: Use ErrReplicasUnavailable.
var ErrAway = ErrReplicasUnavailable

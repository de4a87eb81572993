package meta

import "slices"

// A stream name is in one of four states: unknown (a nil *Assignment), deleted, live and unreplicated, or
// live and replicated. The methods below may be called on nil.

// IsLive reports whether the stream is assigned and has not been deleted.
func (a *Assignment) IsLive() bool { return a != nil && a.StreamConfig != nil }

// IsDeleted reports whether the meta group has recorded the stream's deletion.
func (a *Assignment) IsDeleted() bool { return a != nil && a.StreamConfig == nil }

// IsReplicated reports whether the stream is live and has a Raft group. A stream that is configured with one replica
// also has a group while it is being moved or scaled down.
func (a *Assignment) IsReplicated() bool { return a.IsLive() && a.Group != "" }

// Mentions reports whether the assignment is that of the stream with the given ID, or shows that the stream was
// deleted.
func (a *Assignment) Mentions(id string) bool {
	return a != nil && (a.ID == id || a.ShowsStreamDeleted(id))
}

// HasMember reports whether the stream is live and assigned to the named server.
func (a *Assignment) HasMember(server string) bool {
	return a.IsLive() && slices.Contains(a.Members, server)
}

// RecordsDeletions reports whether the assignment shows that any stream of this name was deleted.
func (a *Assignment) RecordsDeletions() bool {
	return a != nil && (a.IsDeleted() || a.ReplacedID != "" || len(a.DeletedIDs) > 0)
}

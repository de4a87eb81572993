package raft

// Expunge schedules the removal of the entries up to an index from the journal's files, and reports whether
// that is possible. It is not until Synced has compacted them.
func (g *Group) Expunge(index uint64) bool { return g.err == nil && g.log.Expunge(index) }

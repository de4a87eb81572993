package raft

// Expunge has the entries up to an index taken out of the journal's files, and reports whether it can.
// It cannot before Synced has cut them from the log.
func (g *Group) Expunge(index uint64) bool { return g.err == nil && g.log.Expunge(index) }

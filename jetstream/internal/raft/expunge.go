package raft

// ScheduleErasure schedules the entries up to index to be physically removed from the journal's files. It returns false
// if that is not possible yet, because CompactLog has not compacted those entries.
func (g *Group) ScheduleErasure(index uint64) bool {
	return g.err == nil && g.log.ScheduleErasure(index)
}

package replica

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// A stream that has just been created or scaled up has fewer voters than replicas for a moment. It may then need a
// server that it will soon be able to do without. [JC-151]

// IsNeededUntilPromotion reports whether one of the groups would lose its majority with this server, but is about to
// get more voters, or would lose the messages of a memory stream that others are fetching. isStaying reports
// whether another server is online and not stopping.
func (r *Registry) IsNeededUntilPromotion(isStaying func(server string) bool) (yes bool) {
	all := r.All()
	if len(all) == 0 {
		return false
	}
	_ = all[0].opt.Groups.Call(func() { // all replicas share that goroutine
		yes = slices.ContainsFunc(all, func(rep *Replica) bool { return rep.isNeededUntilPromotion(isStaying) })
	})
	return yes
}

// isNeededUntilPromotion counts this replica as a voter, because it learns late that it has become one. It runs on the
// groups' goroutine.
func (rep *Replica) isNeededUntilPromotion(isStaying func(server string) bool) bool {
	if rep.group == nil {
		return false
	}
	if rep.isOnlyCopyInMemory(isStaying) {
		return true
	}
	voters, staying := 1, 0
	candidates := slices.Clone(rep.desiredServers)
	for _, m := range rep.group.Progress() {
		isVoter := m.Role&raft.Voter != 0
		candidates = slices.DeleteFunc(candidates, func(server string) bool { return server == m.Server && (isVoter || m.Unreachable) })
		if isVoter {
			voters++
		}
		if isVoter && !m.Unreachable && isStaying(m.Server) {
			staying++
		}
	}
	switch majority := voters/2 + 1; {
	case staying+1 < majority: // no change can be committed
		return false
	case rep.group.IsJoint(): // the former voters need a majority too
		return true
	case staying >= majority:
		return false
	}
	return slices.ContainsFunc(candidates, func(server string) bool {
		return server != rep.opt.Server && isStaying(server) && !rep.opt.LacksReplica(server)
	})
}

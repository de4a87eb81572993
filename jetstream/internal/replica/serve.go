package replica

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// This file decides when a leader may start serving its stream, and when a follower may start serving direct gets.

// IsCaughtUpToSeq reports whether this replica is current and has stored all messages up to and including sequence
// seq. It returns false for a nil Replica.
func (rep *Replica) IsCaughtUpToSeq(seq uint64) bool {
	return rep != nil && rep.servesDirect.Load() && rep.Stream.Messages.State().LastSeq >= seq
}

// serveDirectGetsIfCurrent makes the replica start serving direct gets, if it is current and does not serve them yet.
func (rep *Replica) serveDirectGetsIfCurrent() {
	if !rep.servesDirect.Load() {
		rep.opt.Groups.Enqueue(func() { rep.beginServingDirectGets(false) })
	}
}

// beginServingDirectGets makes a follower serve direct gets, provided that it is current. Set wasLeader if the follower
// has just stopped being the leader; it then does not have to be current. The method runs on the groups' goroutine.
// [JC-46]
func (rep *Replica) beginServingDirectGets(wasLeader bool) {
	isFollower := rep.group != nil && rep.term == 0
	if !isFollower || rep.IsCutOff() || (!wasLeader && !rep.group.IsCurrent()) {
		return
	}
	rep.servesDirect.Store(true)
	rep.queueOnStreamGoroutine(false, rep.stateMachine.StartServingDirectGets)
}

// SetCutOff implements raft.ContactWatcher. A replica that is cut off serves no direct gets, because the others may
// have gone on without it. [JC-46]
func (rep *Replica) SetCutOff(isCutOff bool) {
	if rep.isCutOff.Load() == isCutOff {
		return
	}
	rep.isCutOff.Store(isCutOff)
	switch {
	case isCutOff:
		rep.servesDirect.Store(false)
		rep.queueOnStreamGoroutine(false, rep.stateMachine.StopServingDirectGets)
	case rep.term != 0:
		rep.servesDirect.Store(true)
		rep.queueOnStreamGoroutine(false, rep.stateMachine.StartServingDirectGets)
	default:
		rep.serveDirectGetsIfCurrent()
	}
}

// IsCutOff reports whether this replica has heard from no leader for raft.SilenceTimeout or, if it leads, from no
// majority. It returns false for a nil Replica.
func (rep *Replica) IsCutOff() bool { return rep != nil && rep.isCutOff.Load() }

// IsServingDeferred reports whether this replica leads its group, but is waiting for a second replica to join before it
// serves the stream.
func (rep *Replica) IsServingDeferred() bool { return rep.servingDeferred.Load() }

// ServeAsLeaderIfReady starts serving the stream if this leader was waiting for a second replica, and no longer needs
// to wait.
func (rep *Replica) ServeAsLeaderIfReady() {
	if rep.servingDeferred.Load() {
		rep.opt.Groups.Enqueue(rep.serveAsLeaderIfReady)
	}
}

// MembersChanged implements raft.MembershipWatcher.
func (rep *Replica) MembersChanged() {
	rep.ServeAsLeaderIfReady()
	rep.changed.Notify()
}

func (rep *Replica) serveAsLeaderIfReady() {
	if !rep.servingDeferred.Load() || rep.group == nil {
		return
	}
	if rep.awaitsSecondReplica() || !rep.pollCreationConfirmed() {
		return
	}
	rep.servingDeferred.Store(false)
	term := rep.term
	rep.queueOnStreamGoroutine(false, func() error {
		rep.streamTerm = term
		defer rep.gate.signalLeaderDecided()
		rep.fenceForTerm(term)
		if err := rep.stateMachine.Lead(rep.takeSubscriptions()...); err != nil {
			return err
		}
		rep.stateMachine.ProposeTotalsComparison()
		if !rep.gate.isIncomingLeader() {
			rep.endPreviousLeaderPulls(term)
		}
		rep.opt.OnLead()
		rep.leadership.Store(&Leadership{Leader: rep.opt.Server, Leads: true, Since: time.Now(), LastTerm: Term{Number: term}})
		rep.changed.Notify()
		return nil
	})
}

// awaitsSecondReplica reports whether a replicated stream that has never stored a message is still waiting for its
// second replica. A stream that an operator has forced to continue alone (`midge js rescue`) does not wait.
func (rep *Replica) awaitsSecondReplica() bool {
	voters, bootstrapped := 0, false
	for _, x := range rep.group.Members() {
		if x.Role&raft.Voter != 0 {
			voters++
			bootstrapped = x.ID == raft.BootstrapID
		}
	}
	return voters == 1 && bootstrapped && rep.Stream.Config().Replicas > 1 && rep.NeverHadMessages()
}

// pollCreationConfirmed reports whether the stream is known to have formed. A stream has formed once a second replica
// has joined its group. If the meta group has not recorded this yet, pollCreationConfirmed requests that in the
// background. It sends no request during a joint configuration, because the group then still needs its first member to
// elect a leader.
func (rep *Replica) pollCreationConfirmed() bool {
	confirm := rep.opt.ConfirmCreated
	if confirm == nil || !rep.NeverHadMessages() {
		return true
	}
	if rep.confirmingCreate || slices.ContainsFunc(rep.group.Members(), func(m raft.Member) bool { return m.Role&raft.Outgoing != 0 }) {
		return false
	}
	rep.confirmingCreate = true
	rep.Stream.Env.Broker.Go("stream has formed", func() {
		ok := confirm()
		rep.opt.Groups.Enqueue(func() {
			rep.confirmingCreate = false
			if ok {
				rep.opt.ConfirmCreated = nil
				rep.serveAsLeaderIfReady()
			}
		})
	})
	return false
}

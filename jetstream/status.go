package jetstream

// This file answers the questions that programs with an embedded server ask about its streams and Raft groups.

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// ReplicaStatus is the status of this server's replica of a stream or consumer. It is zero if the server has no
// replica.
type ReplicaStatus struct {
	Leader  bool // this server is the leader
	Current bool // this server is the leader, or has caught up with the leader
}

// StreamStatus returns the status of this server's replica of a stream.
func (e *Engine) StreamStatus(account, name string) ReplicaStatus {
	acc, s, err := e.findLocalStream(account, name)
	if err != nil {
		return ReplicaStatus{}
	}
	leads := acc.isStreamLeader(s)
	return ReplicaStatus{Leader: leads, Current: leads || !acc.replica(s).IsBehind(0)}
}

// ConsumerStatus returns the status of this server's replica of a consumer. A consumer shares its stream's Raft group,
// so an existing consumer has the same status as its stream.
func (e *Engine) ConsumerStatus(account, streamName, consumer string) ReplicaStatus {
	acc, s, err := e.findLocalStream(account, streamName)
	if err != nil || !acc.hasConsumer(s, consumer) {
		return ReplicaStatus{}
	}
	return e.StreamStatus(account, streamName)
}

// IsStreamAssigned reports whether this server should have a replica of a stream.
func (e *Engine) IsStreamAssigned(account, name string) bool {
	if ce := e.cluster.Load(); ce != nil {
		a := ce.assignments.GetLive(account, name)
		return a != nil && slices.Contains(a.Members, e.opts.ServerName)
	}
	_, _, err := e.findLocalStream(account, name)
	return err == nil
}

// IsMetaCurrent reports whether this server knows the meta leader and has applied the committed assignments. It
// returns true if the server is not clustered.
func (e *Engine) IsMetaCurrent() bool {
	node := e.Node()
	if node == nil {
		return true
	}
	st := node.State()
	return st.Usable && st.Leader != "" && st.CaughtUp && len(e.metaHealthProblems()) == 0
}

// HasFormedClusterWith reports whether this server has formed a working JetStream cluster with the named servers. All
// of them must be online, one of them must be the meta leader, and this server must have caught up with that leader.
// The result is always true if this server is not clustered, or was removed from the cluster.
func (e *Engine) HasFormedClusterWith(servers []string) bool {
	node := e.Node()
	if node == nil || node.State().Removed {
		return true
	}
	st := node.State()
	return e.IsMetaCurrent() && slices.Contains(servers, st.Leader) && st.Leads == (st.Leader == e.opts.ServerName) &&
		!slices.ContainsFunc(servers, func(name string) bool { return !st.IsPresent(name) }) && node.IsVoterInNonJointConfig()
}

// RemovedServers returns the servers that, as far as this server knows, were removed from the JetStream cluster and not
// admitted again.
func (e *Engine) RemovedServers() (names []string) {
	node := e.Node()
	if node == nil {
		return nil
	}
	st := node.State()
	for name, m := range st.Memberships {
		if m.Removed || (st.Removed && name == e.opts.ServerName) {
			names = append(names, name)
		}
	}
	return names
}

// StreamNames returns the names of an account's streams, including those on other servers of the JetStream cluster.
func (e *Engine) StreamNames(account string) (names []string) {
	if acc := e.account(account); acc != nil {
		names = acc.catalog.StreamNames("")
	}
	return names
}

// StreamMembers returns the servers that a stream is assigned to, or nil if the stream is unknown or JetStream is not
// clustered. The caller must not modify the result.
func (e *Engine) StreamMembers(account, name string) []string {
	if ce := e.cluster.Load(); ce != nil {
		if a := ce.assignments.GetLive(account, name); a != nil {
			return a.Members
		}
	}
	return nil
}

// StepDown transfers the leadership of a stream and its consumers to another replica. It does nothing if this server
// is not the leader or has the only replica. If consumer is not empty, that consumer must exist.
func (e *Engine) StepDown(account, name, consumer string) error {
	acc, s, err := e.findLocalStream(account, name)
	switch {
	case !e.clustered():
		return api.ErrClusterRequired
	case err != nil:
		return err
	case consumer != "" && !acc.hasConsumer(s, consumer):
		return api.ErrConsumerNotFound
	}
	if rep := acc.replica(s); rep != nil && rep.Leadership().Leads {
		if err := e.cluster.Load().transferLeadership(rep, new(api.StepDownRequest)); err != nil {
			return err
		}
	}
	return nil
}

// SnapshotStream syncs this server's replica of a stream and compacts its Raft log, if it has one.
func (e *Engine) SnapshotStream(account, name string) error {
	if !e.clustered() {
		return api.ErrClusterRequired
	}
	acc, s, err := e.findLocalStream(account, name)
	if err != nil {
		return err
	}
	if rep := acc.replica(s); rep != nil {
		return rep.Save()
	}
	return nil
}

// SnapshotMeta syncs the meta store and compacts the Raft log of the meta group, in the background.
func (e *Engine) SnapshotMeta() error {
	node := e.Node()
	if node == nil {
		return api.ErrClusterRequired
	}
	return node.ScheduleMetaStoreSync()
}

// findLocalStream returns a stream that is open on this server.
func (e *Engine) findLocalStream(accountName, name string) (*account, *stream.Stream, error) {
	if acc := e.account(accountName); acc != nil {
		if s := acc.stream(name); s != nil {
			return acc, s, nil
		}
	}
	return nil, nil, api.ErrStreamNotFound
}

// hasConsumer reports whether this server has the named consumer of s, as leader or as follower.
func (acc *account) hasConsumer(s *stream.Stream, name string) bool {
	found := acc.replica(s).HasConsumerIfFollower(name)
	err := s.Inspect(func() { found = found || s.Consumer(name) != nil })
	return err == nil && found
}

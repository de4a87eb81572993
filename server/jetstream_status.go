package server

// This file has the methods with which test fixtures wait for a JetStream cluster and move its leaders. They have the
// same names as in nats-server. [E-7]

import (
	"slices"

	"github.com/midge-nats/midge/internal/monitor/system"
	"github.com/midge-nats/midge/jetstream"
)

// runningEngine returns the JetStream engine, or nil if the server does not serve streams at present.
func (s *Server) runningEngine() *jetstream.Engine {
	if !s.isReady() || s.isStandby() {
		return nil
	}
	return s.jetstream.Load()
}

// withEngine calls f with the running JetStream engine, or returns an error if there is none.
func (s *Server) withEngine(f func(e *jetstream.Engine) error) error {
	e := s.runningEngine()
	if e == nil {
		return errJetStreamDisabled
	}
	return f(e)
}

// JetStreamIsClustered reports whether the server takes part in a JetStream cluster.
func (s *Server) JetStreamIsClustered() bool {
	e := s.runningEngine()
	return e != nil && e.Node() != nil
}

// JetStreamIsLeader reports whether this server is the meta leader or, if JetStream is not clustered, the server that
// serves the streams.
func (s *Server) JetStreamIsLeader() bool {
	e := s.runningEngine()
	if e == nil {
		return false
	}
	node := e.Node()
	return node == nil || node.State().Leads
}

// JetStreamIsCurrent reports whether the server has caught up with the meta leader. A server with JetStream that is
// not clustered is always current.
func (s *Server) JetStreamIsCurrent() bool {
	e := s.runningEngine()
	return e != nil && e.IsMetaCurrent()
}

// JetStreamClusterPeers returns the sorted names of the meta group's members that are online, including this server.
// It returns nil unless this server is the meta leader.
func (s *Server) JetStreamClusterPeers() []string {
	e := s.runningEngine()
	if e == nil || !e.IsMetaCurrent() {
		return nil
	}
	meta := e.Varz().Meta
	if meta == nil || meta.Leader != s.Name() {
		return nil
	}
	names := []string{s.Name()}
	for _, r := range meta.Replicas {
		if r.Current {
			names = append(names, r.Name)
		}
	}
	slices.Sort(names)
	return names
}

// JetStreamIsStreamAssigned reports whether this server should have a replica of the stream.
func (s *Server) JetStreamIsStreamAssigned(account, stream string) bool {
	e := s.runningEngine()
	return e != nil && e.IsStreamAssigned(account, stream)
}

// JetStreamIsStreamLeader reports whether this server leads the stream.
func (s *Server) JetStreamIsStreamLeader(account, stream string) bool {
	e := s.runningEngine()
	return e != nil && e.StreamStatus(account, stream).Leader
}

// JetStreamIsStreamCurrent reports whether this server leads the stream or has caught up with its leader.
func (s *Server) JetStreamIsStreamCurrent(account, stream string) bool {
	e := s.runningEngine()
	return e != nil && e.StreamStatus(account, stream).Current
}

// JetStreamIsConsumerLeader reports whether this server leads the consumer.
func (s *Server) JetStreamIsConsumerLeader(account, stream, consumer string) bool {
	e := s.runningEngine()
	return e != nil && e.ConsumerStatus(account, stream, consumer).Leader
}

// JetStreamIsConsumerCurrent reports whether this server leads the consumer or has caught up with its leader.
func (s *Server) JetStreamIsConsumerCurrent(account, stream, consumer string) bool {
	e := s.runningEngine()
	return e != nil && e.ConsumerStatus(account, stream, consumer).Current
}

// JetStreamStepdownStream transfers the leadership of a stream to another replica, if this server is the leader.
func (s *Server) JetStreamStepdownStream(account, stream string) error {
	return s.withEngine(func(e *jetstream.Engine) error { return e.StepDown(account, stream, "") })
}

// JetStreamStepdownConsumer transfers the leadership of a consumer to another replica, if this server is the leader.
// The leadership of its stream moves with it.
func (s *Server) JetStreamStepdownConsumer(account, stream, consumer string) error {
	return s.withEngine(func(e *jetstream.Engine) error { return e.StepDown(account, stream, consumer) })
}

// JetStreamSnapshotStream syncs this server's replica of a stream and compacts its Raft log.
func (s *Server) JetStreamSnapshotStream(account, stream string) error {
	return s.withEngine(func(e *jetstream.Engine) error { return e.SnapshotStream(account, stream) })
}

// JetStreamSnapshotMeta syncs this server's replica of the meta group and compacts its Raft log, in the background.
func (s *Server) JetStreamSnapshotMeta() error { return s.withEngine((*jetstream.Engine).SnapshotMeta) }

// JetStreamNumAccounts returns the number of accounts that have JetStream enabled on this server.
func (s *Server) JetStreamNumAccounts() int {
	if e := s.runningEngine(); e != nil {
		return len(e.EnabledAccounts())
	}
	return 0
}

// JetStreamReservedResources returns the bytes of memory and of disk space that streams have reserved on this server.
func (s *Server) JetStreamReservedResources() (memory, store int64, err error) {
	e := s.runningEngine()
	if e == nil {
		return -1, -1, errJetStreamDisabled
	}
	stats := e.Varz().Stats
	return int64(stats.ReservedMemory), int64(stats.ReservedStorage), nil
}

// JetStreamEnabledForDomain reports whether this server, or another server of its JetStream domain, has JetStream
// enabled.
func (s *Server) JetStreamEnabledForDomain() bool {
	domain := s.getOpts().JetStreamDomain
	return s.JetStreamEnabled() || slices.ContainsFunc(s.knownPeers(), func(p system.Peer) bool { return p.HasJetStream && p.Domain == domain })
}

// knownPeers returns the other servers that publish statistics in the system account.
func (s *Server) knownPeers() []system.Peer {
	if !s.isReady() || s.system == nil {
		return nil
	}
	return s.system.Peers()
}

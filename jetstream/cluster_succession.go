package jetstream

import (
	"path"

	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// If two streams have the same name, the newer stream is served and the older stream is quarantined. Such a pair can
// exist only if the older stream was deleted and its server missed the deletion. See meta.Record.IsSupersededBy.
// [JC-98]

// mayReplaceConflictingStreams reports whether an unreplicated stream on this server's disk may replace the assigned
// streams that it conflicts with.
func (ce *clusterEngine) mayReplaceConflictingStreams(account string, s *stream.Stream) bool {
	older, ok := ce.assignments.FindSuperseded(account, s.Config(), s.Created)
	return ok && len(older) > 0 && ce.startedWithoutMeta
}

// isSupersededByNewerStream reports whether the named local stream, which is open or offline, has been replaced by a newer stream.
// The want argument is the current assignment for the name. The caller holds changeMu.
func (acc *account) isSupersededByNewerStream(name string, want *meta.Assignment) bool {
	streams := &acc.engine.cluster.Load().assignments
	if s := acc.stream(name); s != nil {
		return want != nil && want.ID != streamID(s) && streams.IsSuperseded(acc.name, s.Config(), s.Created)
	}
	m, _, err := layout.ReadStream(acc.engine.opts.FS, path.Join(acc.directory(), name))
	if err != nil {
		return false
	}
	// A replica is superseded by any newer stream of the same name, even a deleted one. The newer stream proves that
	// the replica's Raft group no longer exists.
	return streams.IsSuperseded(acc.name, m.Config, m.Created) || m.Group != "" && want != nil && want.Created.After(m.Created)
}

// quarantineSupersededStream quarantines a stream that has been replaced by a newer stream. The caller holds changeMu.
func (acc *account) quarantineSupersededStream(name string) error {
	acc.engine.log.Warnf("JetStream stream '%s > %s' is not served any more: a newer stream has its name or subjects, so it was deleted while this server was away", acc.name, name)
	s := acc.stream(name)
	if s == nil {
		return acc.quarantineDir(name)
	}
	err := acc.closeStream(s)
	if s.Dir == "" {
		return err
	}
	if err == nil {
		err = acc.quarantineReplica(s)
	}
	acc.scheduleReplicaReopen(s, err)
	return err
}

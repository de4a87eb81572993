package jetstream

import (
	"errors"
	"path"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// An unreplicated stream may be deleted while its server is offline. After a restart, that server could acknowledge new
// messages for the stream, and lose them on learning of the deletion. So a restarted server does not serve its
// unreplicated streams until it has caught up with the meta group. The wait is bounded, because these streams must work
// even without a meta leader. If a stream does store messages after its deletion, it is quarantined rather than
// removed. [JC-49]

const (
	// restartCatchUpTimeout is how long a restarted server waits to catch up with the meta group before it serves its
	// unreplicated streams.
	restartCatchUpTimeout = leaderTimeout
	// restartCatchUpPollInterval is how often a restarted server checks whether it has caught up with the meta group.
	restartCatchUpPollInterval = 2 * time.Millisecond
)

// restartCatchUp tracks a restarted server while it catches up with the meta group. Until it has caught up, the
// assignments on its disk may be outdated.
type restartCatchUp struct {
	withholdsStreams atomic.Bool // streams that are opened from disk are not served yet
	inProgress       atomic.Bool // true from startup until all streams that had to wait are being served
}

func (r *restartCatchUp) begin() {
	r.withholdsStreams.Store(true)
	r.inProgress.Store(true)
}

// isStarting reports whether this server is still waiting for the meta group before it serves the streams on its disk.
func (ce *clusterEngine) isStarting() bool {
	return ce.recoveryPending.Load() || ce.restartCatchUp.inProgress.Load()
}

// serveRecoveredStream subscribes a recovered, unreplicated stream to its subjects, unless the stream has been deleted.
// Until this server has caught up with the meta group, it may not know of a deletion. During that time the stream is
// added to withheldStreams instead. The caller holds changeMu.
func (acc *account) serveRecoveredStream(s *stream.Stream) error {
	if ce := acc.engine.cluster.Load(); ce != nil && ce.restartCatchUp.withholdsStreams.Load() {
		acc.withheldStreams = append(acc.withheldStreams, s)
		return nil
	}
	if a := acc.assignment(s.Name); a != nil && a.ShowsStreamDeleted(streamID(s)) {
		return nil // the reconciler removes it
	}
	return s.Resubscribe()
}

// serveStreamsAfterMetaCatchUp waits until this server has caught up with the meta group, or until
// restartCatchUpTimeout has passed. It then serves the streams that were withheld since startup.
func (ce *clusterEngine) serveStreamsAfterMetaCatchUp() {
	for deadline := time.Now().Add(restartCatchUpTimeout); !ce.isMetaCurrent() && time.Now().Before(deadline); {
		select {
		case <-time.After(restartCatchUpPollInterval):
		case <-ce.stop:
			return
		}
	}
	ce.restartCatchUp.withholdsStreams.Store(false)
	for _, acc := range ce.engine.accountList() {
		acc.serveWithheldStreams()
	}
	ce.restartCatchUp.inProgress.Store(false)
	ce.retryOutOfSyncStreams()
}

// serveWithheldStreams serves the account's withheld streams that are still open.
func (acc *account) serveWithheldStreams() {
	acc.changeMu.Lock()
	defer acc.changeMu.Unlock()
	for _, s := range acc.withheldStreams {
		if acc.stream(s.Name) != s || s.IsStopped() {
			continue
		}
		if err := acc.serveRecoveredStream(s); err != nil {
			acc.markStreamOffline(s.Name, errors.Join(err, acc.closeStream(s)))
		}
	}
	acc.withheldStreams = nil
}

// hasMessagesAfterDeletion reports whether an unreplicated stream stored messages on disk after it was deleted. The
// result is always false for a mirror, because a mirror has no messages of its own. It is also false after an account
// purge, because a purge must leave nothing behind.
func (p *reconcilePass) hasMessagesAfterDeletion(s *stream.Stream, want *meta.Assignment) bool {
	id := streamID(s)
	if want == nil || !want.ShowsStreamDeleted(id) || s.Dir == "" || s.Config().Mirror != nil || p.assignments.WasAccountPurgedSince(p.accountName, s.Created) {
		return false
	}
	st := s.Messages.State()
	return st.Messages > 0 && st.LastTime.After(want.DeletionTime(id))
}

// quarantineDeletedStream quarantines a stream that kept storing messages because this server had not yet learned of
// its deletion. It first gives the stream a new ID, because the reconciler removes every directory that has the ID of a
// deleted stream. The caller holds changeMu.
func (acc *account) quarantineDeletedStream(s *stream.Stream) error {
	acc.engine.log.Warnf("JetStream stream '%s > %s' was deleted while this server was away, and has stored messages since: its files are kept", acc.name, s.Name)
	if err := acc.closeStream(s); err != nil {
		acc.engine.log.Warnf("JetStream close '%s > %s': %v", acc.name, s.Name, err)
	}
	err := stream.New(acc.streamEnv, s.Config(), s.Created.Add(time.Nanosecond), s.Dir).SaveConfig(s.Config())
	if err == nil {
		err = acc.quarantineDir(path.Base(s.Dir))
	}
	acc.scheduleReplicaReopen(s, err)
	return err
}

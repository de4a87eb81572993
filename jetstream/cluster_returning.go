package jetstream

import (
	"errors"
	"path"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// An unreplicated stream may be deleted while its server is offline, and what the server acknowledged afterwards
// would be deleted with it. So a returning server withholds these streams until it has caught up with the meta
// group. They must also work without a meta leader, so the wait is bounded, and a stream that has stored messages
// after its deletion is quarantined rather than removed. [JC-49]

const (
	// returnTimeout is how long a returning server waits for the meta group.
	returnTimeout = leaderTimeout
	// returnPollInterval is how often a returning server checks whether it has caught up.
	returnPollInterval = 2 * time.Millisecond
)

// returningState is the progress of a server that has started with the assignments on its own disk.
type returningState struct {
	withholdsStreams atomic.Bool // streams that are recovered now must wait for the meta group
	inProgress       atomic.Bool // the withheld streams have not all been served yet
}

func (r *returningState) begin() {
	r.withholdsStreams.Store(true)
	r.inProgress.Store(true)
}

// isStarting reports whether this server still holds streams back for the meta group.
func (ce *clusterEngine) isStarting() bool {
	return ce.recoveryPending.Load() || ce.returning.inProgress.Load()
}

// serveRecoveredStream subscribes an unreplicated stream from disk to its subjects, unless it is or may be deleted.
// The caller holds changeMu.
func (acc *account) serveRecoveredStream(s *stream.Stream) error {
	if ce := acc.engine.cluster.Load(); ce != nil && ce.returning.withholdsStreams.Load() {
		acc.withheldStreams = append(acc.withheldStreams, s)
		return nil
	}
	if a := acc.assignment(s.Name); a != nil && a.RecordsDeletionOf(streamID(s)) {
		return nil // the reconciler removes it
	}
	return s.Resubscribe()
}

// serveWithheldWhenCurrent serves the withheld streams when the meta group is current, or after returnTimeout.
func (ce *clusterEngine) serveWithheldWhenCurrent() {
	for deadline := time.Now().Add(returnTimeout); !ce.isMetaCurrent() && time.Now().Before(deadline); {
		select {
		case <-time.After(returnPollInterval):
		case <-ce.stop:
			return
		}
	}
	ce.returning.withholdsStreams.Store(false)
	for _, acc := range ce.engine.accountList() {
		acc.serveWithheldStreams()
	}
	ce.returning.inProgress.Store(false)
	ce.retryPendingStreams()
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
			acc.takeOffline(s.Name, errors.Join(err, acc.closeStream(s)))
		}
	}
	acc.withheldStreams = nil
}

// outlivesDeletion reports whether an unreplicated stream has messages on disk that it stored after its deletion.
// It returns false for a mirror, which has no messages of its own, and after an account purge, which must leave
// nothing behind.
func (p *reconcilePass) outlivesDeletion(s *stream.Stream, want *meta.Assignment) bool {
	id := streamID(s)
	if want == nil || !want.RecordsDeletionOf(id) || s.Dir == "" || s.Config().Mirror != nil || p.assignments.PurgedSince(p.accountName, s.Created) {
		return false
	}
	st := s.Messages.State()
	return st.Messages > 0 && st.LastTime.After(want.DeletionTime(id))
}

// quarantineDeletedStream quarantines a stream that has outlived its deletion. It gets a new identity first, or its
// directory would be removed as the remains of a deleted stream. The caller holds changeMu.
func (acc *account) quarantineDeletedStream(s *stream.Stream) error {
	acc.engine.log.Warnf("JetStream stream '%s > %s' was deleted while this server was away, and has stored messages since: its files are kept", acc.name, s.Name)
	if err := acc.closeStream(s); err != nil {
		acc.engine.log.Warnf("JetStream close '%s > %s': %v", acc.name, s.Name, err)
	}
	err := stream.New(acc.streamEnv, s.Config(), s.Created.Add(time.Nanosecond), s.Dir).Save(s.Config())
	if err == nil {
		err = acc.quarantineDir(path.Base(s.Dir))
	}
	acc.reopenLater(s, err)
	return err
}

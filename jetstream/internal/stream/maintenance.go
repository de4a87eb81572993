package stream

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// maintenanceState is the state of a stream's background work. It is owned by the goroutine that calls RunMaintenance.
// The exceptions are the pace and erasures fields, which any goroutine may use.
type maintenanceState struct {
	pace            maintenanceSchedule
	scrub           scrubber
	numLostReported int       // number of lost messages already reported
	lossSeenAt      time.Time // when unreported lost messages were first noticed; repairTimeout counts from then
	erasures        erasureState
	requestedIDsSeq uint64 // the last sequence when a save of the message ids was last requested
	scratchBytes    int64  // see ScratchBytes

	// Any goroutine may use these.
	areIDsDue    atomic.Bool // the message ids are to be saved soon
	isCompacting atomic.Bool // see compactInBackground
}

// RunMaintenance does the stream's background work for one maintenance tick, if any is due. It reads up to about
// scrubBytes bytes of messages to check for damage, and returns the number of bytes read.
func (s *Stream) RunMaintenance(tick, scrubBytes int) (read int) {
	c := &s.maintenance
	if !c.pace.advance(tick) {
		return 0
	}
	s.MaintainStore()
	s.continueErasureSweep()
	if f := s.FileStore(); f != nil {
		c.scratchBytes = f.ScratchBytes()
	}
	s.writeReservation()
	if s.Dir != "" && s.Memory == nil && s.readOnlyErr.Load() == nil {
		var err error
		read, err = c.scrub.scrubNextMessages(s.Messages, scrubBytes)
		if read > 0 {
			c.pace.markActive()
		}
		s.handleMaintenanceError(err)
	}
	s.logLostMessages()
	return read
}

// ScratchBytes returns what file.Store.ScratchBytes has returned in the last maintenance. Only the goroutine that calls
// RunMaintenance may call it.
func (s *Stream) ScratchBytes() int64 { return s.maintenance.scratchBytes }

// repairTimeout is how long a replica waits for its damaged messages to be repaired from other replicas before it
// reports them as lost.
const repairTimeout = 10 * time.Second

// logLostMessages logs the messages that were found to be damaged since the last call.
func (s *Stream) logLostMessages() {
	lost, c := s.Messages.State().Lost, &s.maintenance
	if s.Replicated && lost.Count > 0 {
		// Keep the stream active, so that maintenance runs on every tick. The store counts those runs to decide when to
		// retry the repair.
		c.pace.markActive()
	}
	if int(lost.Count) <= c.numLostReported {
		c.numLostReported, c.lossSeenAt = int(lost.Count), time.Time{}
		return
	}
	if c.lossSeenAt.IsZero() {
		c.lossSeenAt = time.Now()
	}
	if s.Replicated && time.Since(c.lossSeenAt) < repairTimeout {
		return
	}
	c.numLostReported = int(lost.Count)
	s.Env.Log.Errorf("JetStream stream '%s > %s' has lost %d messages to damage on disk: %v", s.Env.Account.Name(), s.Name, lost.Count, lost.Seqs)
	s.inbox.push(inboxItem{kind: itemCall, call: func() {
		s.PublishAdvisory(events.AdvisoryPrefix+"STREAM.MESSAGES_LOST."+s.Name, "advisory.v1.stream_messages_lost", func(ev events.Advisory) any {
			return &events.MessagesLostAdvisory{Advisory: ev, Stream: s.Name, Lost: &api.Lost{Msgs: lost.Seqs, Bytes: lost.Bytes}}
		})
	}})
}

// maxCompactBytesPerTick is how much one stream may compact per maintenance tick.
const maxCompactBytesPerTick = 4 << 20

// Sync syncs all acknowledged changes to disk.
func (s *Stream) Sync() { s.handleMaintenanceError(s.Messages.Sync()) }

// MaintainStore frees unused memory and runs the store's background work, such as compaction.
func (s *Stream) MaintainStore() {
	s.releaseIdleMemory()
	s.requests.Expire()
	if !s.maintenance.isCompacting.Load() && s.stepStoreMaintenance() {
		s.maintenance.pace.markActive()
		if s.Memory != nil {
			s.compactInBackground()
		}
	}
	s.maintainMsgIDs()
}

// stepStoreMaintenance does some of the store's background work, and reports whether more is due.
func (s *Stream) stepStoreMaintenance() (more bool) {
	more, err := s.Messages.Maintain(maxCompactBytesPerTick)
	s.handleMaintenanceError(err)
	return more
}

// compactIfOutgrown is called after each turn. A file store in memory cannot wait for the next tick, because a second's
// removed messages may be more than the container holds.
func (s *Stream) compactIfOutgrown() {
	if f := s.FileStore(); s.Memory != nil && f != nil && f.HasOutgrownMaintenance() {
		s.compactInBackground()
	}
}

// compactInBackground starts to do all of the store's background work, unless that is under way.
func (s *Stream) compactInBackground() {
	isCompacting := &s.maintenance.isCompacting
	if isCompacting.Swap(true) {
		return
	}
	s.Env.Broker.Go("compact memory", func() {
		defer isCompacting.Store(false)
		for more := true; more && !s.stopping.Load(); {
			more = s.stepStoreMaintenance()
		}
	})
}

// handleMaintenanceError makes the stream read only if background work has failed with err. It ignores a full disk and
// a lack of file descriptors, because both may be temporary. [J-70]
func (s *Stream) handleMaintenanceError(err error) {
	if err == nil || errors.Is(err, store.ErrClosed) {
		return
	}
	mayBeTemporary := errors.Is(err, store.ErrFull) || vfs.IsShortage(err)
	if !mayBeTemporary && !s.stopping.Load() {
		s.makeReadOnly(err)
	}
}

// logFailure logs err, if it is not nil, at debug level. It is for errors that cannot be returned to a caller.
func (s *Stream) logFailure(err error) {
	if err != nil {
		s.Env.Log.Debugf("JetStream stream '%s > %s': %v", s.Env.Account.Name(), s.Name, err)
	}
}

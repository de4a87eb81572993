package stream

import (
	"fmt"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/protocol"
)

// A stream is restored from a backup before its goroutine starts, while no other code can reach it. Its limits are
// disabled during the restore.

// restoreCommitBytes is how many bytes of messages a restore stores between two commits.
const restoreCommitBytes = 16 << 20

// BeginRestore prepares the stream for a restore by disabling its limits.
func (s *Stream) BeginRestore() error {
	s.clock.UpdateTimelines()
	return s.storeForWrite().SetLimits(store.Limits{})
}

// addedHeaderBytes is the allowance for headers that a server adds to a message after checking its size, such as the
// header that names the origin of a sourced message.
const addedHeaderBytes = 4 << 10

// memoryHost is an optional interface that a Host implements if it watches the memory of the process.
type memoryHost interface {
	// LacksMemory reports whether the stream must refuse messages for lack of memory.
	LacksMemory(c *api.StreamConfig) bool
}

// CheckRestoredSize returns an error if a message of a backup is too large to have been published, or if the server has
// no memory for it.
func (s *Stream) CheckRestoredSize(rec *store.Record) error {
	if host, ok := s.Env.Host.(memoryHost); ok && host.LacksMemory(s.Config()) {
		return fmt.Errorf("%w: the container's memory is nearly full", api.ErrInsufficientResources)
	}
	p, c := incomingMessage{subject: rec.Subject, header: rec.Header, payload: rec.Payload}, s.Config()
	// The other replicas get the message in a snapshot, so the limit of a log entry does not apply.
	if err := s.ingester.checkRecordSize(&p, false); err != nil {
		return err
	}
	// The header that names a sourced message's origin has three subjects.
	origin := min(len(protocol.HeaderValue(p.header, "Nats-Stream-Source")), 3*s.Env.Broker.MaxSubjectLen())
	p.header = p.header[min(len(p.header), addedHeaderBytes+origin):]
	size, limit := int64(len(p.header)+len(p.payload)), s.Env.MaxPayload
	if account := s.Env.Account.Limits().PayloadBytes; account > 0 && (limit <= 0 || account < limit) {
		limit = account
	}
	if limit > 0 && size > limit {
		return fmt.Errorf("%w: raise max_payload, which is %d", api.ErrStreamMessageExceedsMaximum, limit)
	}
	switch why := s.ingester.checkSize(&p, c); {
	case why == nil:
		return nil
	case exceedsMaxMsgSize(&p, c):
		return fmt.Errorf("%w: raise max_msg_size in the configuration that is restored", why.err)
	case c.Mirror != nil || len(c.Sources) > 0: // they take headers of any size from their origins
		return nil
	default:
		return why.err
	}
}

// StoreRestoredMessage stores a message from a backup under its original sequence, and adds its size to the account's
// usage.
func (s *Stream) StoreRestoredMessage(rec store.Record) error {
	if err := s.startSegmentAfterGap(rec.Seq); err != nil {
		return err
	}
	recs := []store.Record{rec}
	_, err := s.storeForWrite().Append(recs, false)
	if err == nil {
		err = recs[0].Err
	}
	if err != nil {
		return fmt.Errorf("message %d: %w", rec.Seq, err)
	}
	s.updateUsage()
	s.restoredBytes += store.FileMsgBytes(len(rec.Subject), len(rec.Header), len(rec.Payload))
	if s.restoredBytes < uint64(memlimit.Cap(restoreCommitBytes, 64)) {
		return nil
	}
	s.restoredBytes = 0
	if err := s.commitChanges(); err != nil {
		return err
	}
	// Background maintenance does not run during a restore. Run it here, so that messages which the backup marks as
	// deleted do not fill the disk.
	for more := true; more && err == nil; {
		more, err = s.Messages.Maintain(0)
	}
	return err
}

// startSegmentAfterGap starts a new segment at nextSeq if nextSeq is far beyond the stream's last sequence. A backup
// may contain arbitrarily large gaps, and a gap within a segment takes memory.
func (s *Stream) startSegmentAfterGap(nextSeq uint64) error {
	f := s.FileStore()
	if f == nil || nextSeq <= f.State().LastSeq+file.MaxGap {
		return nil
	}
	if err := s.storeForWrite().Skip(nextSeq); err != nil {
		return err
	}
	if err := s.commitChanges(); err != nil {
		return err
	}
	return f.EndSegment()
}

// RemoveRestoredMessage removes a restored message that the backup marks as deleted.
func (s *Stream) RemoveRestoredMessage(seq uint64) error {
	_, err := s.storeForWrite().Remove(seq, false)
	s.updateUsage()
	return err
}

// EndRestore finishes restoring the messages. It advances the stream to lastSeq, the last sequence of the stream that
// was backed up, and enables the limits again.
func (s *Stream) EndRestore(lastSeq uint64) error {
	if err := s.startSegmentAfterGap(lastSeq + 1); err != nil {
		return err
	}
	if lastSeq > s.Messages.State().LastSeq {
		if err := s.storeForWrite().Skip(lastSeq + 1); err != nil {
			return err
		}
	}
	if err := s.storeForWrite().SetLimits(layout.LimitsOf(s.Config())); err != nil {
		return err
	}
	s.remover.forgetRemovals()
	s.lastSeq = s.Messages.State().LastSeq
	s.tracedUpTo = s.lastSeq
	s.lastCommittedSeq = s.lastSeq
	s.consumerEnv.ForgetPredecessors(s.lastSeq)
	return nil
}

// RestoreConsumer adds a consumer with a saved state.
func (s *Stream) RestoreConsumer(meta *layout.ConsumerMeta, st store.ConsumerState) error {
	st.Clamp(max(s.lastSeq, meta.Start-min(meta.Start, 1)))
	c, err := consumer.Restore(s, &s.consumerEnv, meta, st)
	if err != nil {
		return err
	}
	return s.registerConsumer(c)
}

// CommitRestore makes the restored messages and consumers durable.
func (s *Stream) CommitRestore() error {
	if err := s.commitChanges(); err != nil {
		return err
	}
	s.updateUsage()
	return s.recoverMsgIDs(s.clock.Now())
}

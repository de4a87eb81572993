package stream

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file is on the hot path of message handling.

var errSubjectTooLong = errors.New("subject is too long")

// publishRefusal is the reason why a message is not stored. If err is nil, the message is a duplicate.
type publishRefusal struct {
	err       *api.Error
	traceText string // error text for the message's trace; if empty, the text of err is used
	seq       uint64 // for a duplicate, the sequence of the original message
}

// checkMessage runs all checks that are possible before a message is stored, in the same order as nats-server.
// [J-22]
func (s *Stream) checkMessage(p *incomingMessage) *publishRefusal {
	if why := s.checkWriteOrder(p); why != nil {
		return why
	}
	c := s.Config()
	p.subject = s.transformSubject(p.subject)
	if why := s.checkRecordSize(p, s.isReplicated()); why != nil {
		return why
	}
	if c.Sealed {
		return &publishRefusal{err: api.ErrStreamSealed}
	}
	if len(p.header) > 0 || c.AllowMsgCounter {
		if why := s.checkHeaders(p, c); why != nil {
			return why
		}
	}
	if why := s.checkSize(p, c); why != nil && !s.ignoresUnwanted(p) {
		return why
	}
	if s.readOnlyErr.Load() != nil {
		return &publishRefusal{err: api.ErrInsufficientResources}
	}
	return nil
}

// checkRecordSize refuses a message that is too large for the store or for the log of a replicated stream, or whose
// subject is too long for a protocol control line.
func (s *Stream) checkRecordSize(p *incomingMessage, replicated bool) *publishRefusal {
	if n := len(p.subject) + len(p.header) + len(p.payload); n > store.MaxRecordBytes || (n > maxMessageBytes && replicated) {
		return &publishRefusal{err: api.ErrStreamStoreFailed.With(store.ErrTooLarge)}
	}
	if len(p.subject) > s.Env.Broker.MaxSubjectLen() {
		return &publishRefusal{err: api.ErrStreamStoreFailed.With(errSubjectTooLong)}
	}
	return nil
}

// checkSize refuses a message or a header that is larger than the stream allows.
func (s *Stream) checkSize(p *incomingMessage, c *api.StreamConfig) *publishRefusal {
	if exceedsMaxMsgSize(p, c) {
		return &publishRefusal{err: api.ErrStreamMessageExceedsMaximum, traceText: "maximum payload exceeded"}
	}
	if len(p.header) > maxHeaderBytes && !s.storesMQTTProperties() {
		return &publishRefusal{err: api.ErrStreamHeaderExceedsMaximum}
	}
	return nil
}

// exceedsMaxMsgSize reports whether a message is larger than the stream allows.
func exceedsMaxMsgSize(p *incomingMessage, c *api.StreamConfig) bool {
	return c.MaxMsgSize >= 0 && len(p.header)+len(p.payload) > int(c.MaxMsgSize)
}

// transformSubject returns the subject under which the stream stores a message. [J-90]
func (s *Stream) transformSubject(subj []byte) []byte {
	if s.transform != nil {
		if to, ok := s.transform.Apply(string(subj)); ok {
			return []byte(to)
		}
	}
	return subj
}

// checkStorable runs the checks that apply only to a message that will take up storage. An interest stream
// skips them for a message that no consumer wants.
func (s *Stream) checkStorable(p *incomingMessage) *publishRefusal {
	if err := s.checkSpace(p); err != nil {
		return &publishRefusal{err: err}
	}
	if p.headers.TTL != nil {
		ttl, ok := s.parseTTL(p.headers.TTL)
		if !ok {
			return &publishRefusal{err: api.ErrMessageTTLInvalid}
		}
		p.ttl = ttl
	}
	return nil
}

// claimMargin limits a stream's claims to one part in claimMargin of the space that remains. A claim overstates the
// growth of a stream that discards old messages. Without the margin, such claims could make other streams refuse
// messages that fit.
const claimMargin = 16

// maxClaimAheadBytes is the most that a busy stream claims for messages that it has not seen yet. A claim writes to counters
// that all streams share, which is too slow to do for every small message.
const maxClaimAheadBytes = 64 << 10

// checkSpace returns an error if storing a message would exceed a server or account limit. Otherwise it claims the
// message's size, so that the checks of later messages, in any stream, include it. [J-25]
func (s *Stream) checkSpace(p *incomingMessage) *api.Error {
	size := int64(store.FileMsgBytes(len(p.subject), len(p.header), len(p.payload)))
	if s.batchStaging != nil {
		return s.claimStorageAfterRollups(size) // an atomic batch is appended as a whole, and checkBatch has just updated the usage
	}
	if size <= s.unusedClaimBytes {
		s.unusedClaimBytes -= size
		return nil
	}
	claimed := s.uncountedBytes.Load()
	if ahead := min(claimed, maxClaimAheadBytes); s.claimStorage(size+ahead, claimMargin*(claimed+ahead)) == nil {
		s.unusedClaimBytes += ahead
		return nil
	}
	// Space is short. Find out how much the accepted messages really take, and check again before refusing.
	s.appendAcceptedMessages()
	s.updateUsage() // the append may have evicted messages
	why := s.claimStorageAfterRollups(size)
	if why != nil && s.isNeededToFreeMQTTStorage(p) {
		why = s.claimStorage(size, -mqttHeadroomBytes)
	}
	return why
}

// checkHeaders validates a message's JetStream headers and checks the conditions that they state, such as an expected
// last sequence.
func (s *Stream) checkHeaders(p *incomingMessage, c *api.StreamConfig) *publishRefusal {
	h := &p.headers
	if err := h.CheckIncrement(c, p.payload); err != nil {
		return &publishRefusal{err: err}
	}
	if h.ExpectedStream != nil && string(h.ExpectedStream) != s.Name {
		return &publishRefusal{err: api.ErrStreamNotMatch, traceText: "expected stream does not match"}
	}
	if h.TTL != nil && !c.AllowMsgTTL {
		if ttl, ok := headers.ParseTTL(h.TTL); ok && ttl != 0 {
			return &publishRefusal{err: api.ErrMessageTTLDisabled}
		}
	}
	if why := s.checkExpectedHeaders(p); why != nil {
		return why
	}
	if h.HasScheduleHeaders() {
		if err := s.checkSchedule(p, c); err != nil {
			return &publishRefusal{err: err}
		}
	}
	if h.Source != nil {
		return &publishRefusal{err: api.ErrMessageSourceHdrNotAllowed}
	}
	if h.MsgID != nil {
		// A message that is too large gets the size error, even if its id is a duplicate.
		if seq, ok := s.findDuplicate(h.MsgID); ok && !exceedsMaxMsgSize(p, c) {
			return &publishRefusal{seq: seq, traceText: "msgid is duplicate"}
		}
	}
	if h.ExpectedLastID != nil {
		// First append the accepted messages to the store. The store may refuse the last of them, and that would change the
		// stream's last message ID.
		s.appendAcceptedMessages()
		if last := s.dedupe.lastID; string(h.ExpectedLastID) != last {
			return &publishRefusal{err: api.ErrStreamWrongLastMsgID.With(last), traceText: fmt.Sprintf("last msgid mismatch: %q vs %q", h.ExpectedLastID, last)}
		}
	}
	if why := checkRollup(p, c); why != nil {
		return why
	}
	if c.AllowMsgCounter {
		return s.applyCounterIncrement(p)
	}
	return nil
}

// checkExpectedHeaders checks the headers in which a publisher states the expected last sequence of the stream or of a
// subject. [J-24]
func (s *Stream) checkExpectedHeaders(p *incomingMessage) *publishRefusal {
	h := &p.headers
	if h.ExpectedLastSubjectSeq != nil {
		s.appendAcceptedMessages()
		subj := p.subject
		if h.ExpectedLastSubjectSeqSubject != nil {
			subj = h.ExpectedLastSubjectSeqSubject
		}
		if s.batchStaging != nil && s.batchStaging.subjects[string(subj)] {
			return &publishRefusal{err: api.ErrStreamWrongLastSequenceConstant}
		}
		want, last := parseExpectedSeq(h.ExpectedLastSubjectSeq), s.lastSeqFor(subj)
		if want != last {
			return &publishRefusal{err: api.ErrStreamWrongLastSequence.With(last), traceText: fmt.Sprintf("last sequence by subject mismatch: %d vs %d", want, last)}
		}
	} else if h.ExpectedLastSubjectSeqSubject != nil {
		return &publishRefusal{err: api.ErrStreamExpectedLastSeqPerSubjectInvalid}
	}
	if h.ExpectedLastSeq == nil {
		return nil
	}
	s.appendAcceptedMessages()
	last := s.lastSeq
	if s.batchStaging != nil {
		last += s.batchStaging.numMessages
	}
	if want := parseExpectedSeq(h.ExpectedLastSeq); want != last {
		return &publishRefusal{err: api.ErrStreamWrongLastSequence.With(last), traceText: fmt.Sprintf("last sequence mismatch: %d vs %d", want, last)}
	}
	return nil
}

// parseExpectedSeq parses the value of an expected-sequence header. A malformed value yields MaxUint64, which matches no
// sequence and is the number that nats-server shows in traces.
func parseExpectedSeq(value []byte) uint64 {
	n, err := strconv.ParseUint(string(value), 10, 64)
	if err != nil {
		return math.MaxUint64
	}
	return n
}

// lastSeqFor returns the sequence of the last message on subj, which may contain wildcards, or 0 if there is no such
// message.
func (s *Stream) lastSeqFor(subj []byte) uint64 {
	text := string(subj)
	s.settleLastMessage(text)
	if !subject.HasWildcard(text) {
		return s.Messages.SubjectState(text).Last
	}
	switch err := s.Messages.LastFor(text, 0, &s.scratch); {
	case err == nil:
		return s.scratch.Seq
	case store.ReadFailure(err) == nil:
		return 0
	}
	last := uint64(0)
	// The last message could not be read, so take its sequence from the subject states. That is slower, but reads no
	// messages.
	for sub := range s.Messages.Subjects(store.NewFilter(text)) {
		last = max(last, sub.Last)
	}
	return last
}

// formatErrorForTrace formats an API error for a message trace. [T-41]
func formatErrorForTrace(e *api.Error) string {
	return fmt.Sprintf("%s (%d)", e.Description, e.ErrCode)
}

// parseTTL parses the TTL of a message that is being stored now. It rejects a TTL for which the expiry time would
// overflow.
func (s *Stream) parseTTL(v []byte) (time.Duration, bool) {
	d, ok := headers.ParseTTL(v)
	return d, ok && int64(d) <= math.MaxInt64-s.clock.Now()
}

package stream

import (
	"bytes"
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

// Hot path.

var errSubjectTooLong = errors.New("subject is too long")

// refusal is why a message is not stored. A nil err means that it is a duplicate.
type refusal struct {
	err   *api.Error
	trace string // for its trace; "" is the error's own text
	seq   uint64 // of the message that it is a duplicate of
}

// check runs all checks that are possible before a message is stored, in the same order as nats-server.
// [J-22]
func (s *Stream) check(p *publication) *refusal {
	c := s.Config()
	p.subject = s.transformSubject(p.subject)
	if why := s.checkRecordSize(p, s.isReplicated()); why != nil {
		return why
	}
	if c.Sealed {
		return &refusal{err: api.ErrStreamSealed}
	}
	if len(p.header) > 0 || c.AllowMsgCounter {
		if why := s.checkHeaders(p, c); why != nil {
			return why
		}
	}
	if why := checkSize(p, c); why != nil {
		return why
	}
	if s.failed.Load() != nil {
		return &refusal{err: api.ErrInsufficientResources}
	}
	return nil
}

// checkRecordSize refuses a message that the store, the log of a replicated stream or a control
// line cannot hold.
func (s *Stream) checkRecordSize(p *publication, replicated bool) *refusal {
	if n := len(p.subject) + len(p.header) + len(p.payload); n > store.MaxRecordBytes || n > maxMessageBytes && replicated {
		return &refusal{err: api.ErrStreamStoreFailed.With(store.ErrTooLarge)}
	}
	if len(p.subject) > s.Env.Broker.MaxSubject() {
		return &refusal{err: api.ErrStreamStoreFailed.With(errSubjectTooLong)}
	}
	return nil
}

// checkSize refuses a message or a header that is larger than the stream allows.
func checkSize(p *publication, c *api.StreamConfig) *refusal {
	if tooLarge(p, c) {
		return &refusal{err: api.ErrStreamMessageExceedsMaximum, trace: "maximum payload exceeded"}
	}
	if len(p.header) > maxHeaderBytes {
		return &refusal{err: api.ErrStreamHeaderExceedsMaximum}
	}
	return nil
}

// tooLarge reports whether a message is larger than the stream allows.
func tooLarge(p *publication, c *api.StreamConfig) bool {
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

// admit runs the checks that apply only to a message that will take up storage. An interest stream
// skips them for a message that no consumer wants.
func (s *Stream) admit(p *publication) *refusal {
	if err := s.checkSpace(p); err != nil {
		return &refusal{err: err}
	}
	if p.headers.TTL != nil {
		ttl, ok := s.parseTTL(p.headers.TTL)
		if !ok {
			return &refusal{err: api.ErrMessageTTLInvalid}
		}
		p.ttl = ttl
	}
	return nil
}

// checkSpace adds a message to this turn's usage, or returns the server or account limit that it
// would exceed. [J-25]
func (s *Stream) checkSpace(p *publication) *api.Error {
	cfg, size := s.Config(), int64(store.FileMsgBytes(len(p.subject), len(p.header), len(p.payload)))
	why := s.checkLimits(cfg, s.uncounted+size)
	if why != nil && s.staged == nil { // checkBatch has just counted
		s.appendAccepted()
		s.countUsage() // the append may have evicted messages
		why = s.checkLimits(cfg, size)
	}
	if why == nil {
		s.uncounted += size
	}
	return why
}

// checkHeaders checks what the message's headers ask for.
func (s *Stream) checkHeaders(p *publication, c *api.StreamConfig) *refusal {
	h := &p.headers
	if err := h.CheckIncrement(c, p.payload); err != nil {
		return &refusal{err: err}
	}
	if h.ExpectedStream != nil && string(h.ExpectedStream) != s.Name {
		return &refusal{err: api.ErrStreamNotMatch, trace: "expected stream does not match"}
	}
	if h.TTL != nil && !c.AllowMsgTTL {
		if ttl, ok := headers.ParseTTL(h.TTL); ok && ttl != 0 {
			return &refusal{err: api.ErrMessageTTLDisabled}
		}
	}
	if why := s.checkExpected(p); why != nil {
		return why
	}
	if h.Scheduled() {
		if err := s.checkSchedule(p, c); err != nil {
			return &refusal{err: err}
		}
	}
	if h.Source != nil {
		return &refusal{err: api.ErrMessageSourceHdrNotAllowed}
	}
	if h.MsgID != nil {
		if seq, ok := s.findDuplicate(h.MsgID); ok && !tooLarge(p, c) { // a refused message is not a duplicate
			return &refusal{seq: seq, trace: "msgid is duplicate"}
		}
	}
	if h.ExpectedLastID != nil {
		s.appendAccepted() // the store may still refuse the last accepted message
		if last := s.dedupe.lastID; string(h.ExpectedLastID) != last {
			return &refusal{err: api.ErrStreamWrongLastMsgID.With(last), trace: fmt.Sprintf("last msgid mismatch: %q vs %q", h.ExpectedLastID, last)}
		}
	}
	if why := checkRollup(p, c); why != nil {
		return why
	}
	if c.AllowMsgCounter {
		return s.addIncrement(p)
	}
	return nil
}

// checkExpected checks the last sequences that the publisher expects. [J-24]
func (s *Stream) checkExpected(p *publication) *refusal {
	h := &p.headers
	if h.ExpectedLastSubject != nil {
		s.appendAccepted()
		if s.staged != nil && (s.staged.subjects[string(p.subject)] || s.staged.subjects[string(h.LastSubject)]) {
			return &refusal{err: api.ErrStreamWrongLastSequenceConstant}
		}
		want, last := parseExpected(h.ExpectedLastSubject), s.lastFor(p.subject)
		if h.LastSubject != nil {
			last = s.lastFor(h.LastSubject)
		}
		if want != last {
			return &refusal{err: api.ErrStreamWrongLastSequence.With(last), trace: fmt.Sprintf("last sequence by subject mismatch: %d vs %d", want, last)}
		}
	} else if h.LastSubject != nil {
		return &refusal{err: api.ErrStreamExpectedLastSeqPerSubjectInvalid}
	}
	if h.ExpectedLast == nil {
		return nil
	}
	s.appendAccepted()
	last := s.last
	if s.staged != nil {
		last += s.staged.n
	}
	if want := parseExpected(h.ExpectedLast); want != last {
		return &refusal{err: api.ErrStreamWrongLastSequence.With(last), trace: fmt.Sprintf("last sequence mismatch: %d vs %d", want, last)}
	}
	return nil
}

// parseExpected parses an expected sequence. A malformed one becomes MaxUint64, which never matches
// and appears in traces as it does on nats-server.
func parseExpected(value []byte) uint64 {
	n, err := strconv.ParseUint(string(value), 10, 64)
	if err != nil {
		return math.MaxUint64
	}
	return n
}

// lastFor returns the last sequence of a subject, which may be a filter, 0 for none.
func (s *Stream) lastFor(subj []byte) uint64 {
	text := string(subj)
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
	for sub := range s.Messages.Subjects(store.NewFilter(text)) { // slower, but needs no message to be readable
		last = max(last, sub.Last)
	}
	return last
}

var (
	rollupSub = []byte("sub")
	rollupAll = []byte("all")
	errRollup = errors.New("rollup not permitted")
)

// checkRollup validates the rollup header and sets p.rollup. [J-28]
func checkRollup(p *publication, c *api.StreamConfig) *refusal {
	v := p.headers.Rollup
	switch {
	case v == nil:
		return nil
	case !c.AllowRollup || c.DenyPurge:
		return &refusal{err: api.ErrStreamRollupFailed.With(errRollup), trace: errRollup.Error()}
	case bytes.EqualFold(v, rollupSub):
		p.rollup = store.RollupSubject
	case bytes.EqualFold(v, rollupAll):
		p.rollup = store.RollupAll
	default:
		err := fmt.Errorf("rollup value invalid: %q", v)
		return &refusal{err: api.ErrStreamRollupFailed.With(err), trace: err.Error()}
	}
	return nil
}

// traceError returns how a trace shows an error of the API. [T-41]
func traceError(e *api.Error) string {
	return fmt.Sprintf("%s (%d)", e.Description, e.ErrCode)
}

// parseTTL parses the TTL of a message that arrives now. It rejects one whose expiry time would
// overflow.
func (s *Stream) parseTTL(v []byte) (time.Duration, bool) {
	d, ok := headers.ParseTTL(v)
	return d, ok && int64(d) <= math.MaxInt64-s.clock.Now()
}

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
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file is on the hot path of message handling.

// maxHeaderBytes is the size of the largest header block that a client may publish. [J-25]
const maxHeaderBytes = 65535

var errSubjectTooLong = errors.New("subject is too long")

// publishRefusal is the reason why a message is not stored. If err is nil, the message is a duplicate.
type publishRefusal struct {
	err       *api.Error
	traceText string // error text for the message's trace; if empty, the text of err is used
	seq       uint64 // for a duplicate, the sequence of the original message
	isByStore bool   // the store has refused the message, which is then counted and traced already
	isFinal   bool   // the message itself is at fault, so a source must not wait and try it again
}

// checkRecordSize refuses a message that is too large for the store or for the log of a replicated stream, or whose
// subject is too long for a protocol control line.
func (in *ingester) checkRecordSize(p *incomingMessage, replicated bool) *api.Error {
	if n := len(p.subject) + len(p.header) + len(p.payload); n > store.MaxRecordBytes || (n > maxMessageBytes && replicated) {
		return api.ErrStreamStoreFailed.With(store.ErrTooLarge)
	}
	if len(p.subject) > in.stream.Env.Broker.MaxSubjectLen() && p.takes(stepValidate) {
		return api.ErrStreamStoreFailed.With(errSubjectTooLong)
	}
	return nil
}

// checkSize refuses a message or a header that is larger than the stream allows.
func (in *ingester) checkSize(p *incomingMessage, c *api.StreamConfig) *publishRefusal {
	if exceedsMaxMsgSize(p, c) && p.takes(stepLimits) {
		return &publishRefusal{err: api.ErrStreamMessageExceedsMaximum, traceText: "maximum payload exceeded"}
	}
	if len(p.header) > maxHeaderBytes && p.takes(stepValidate) && !in.stream.storesMQTTProperties() {
		return &publishRefusal{err: api.ErrStreamHeaderExceedsMaximum}
	}
	return nil
}

// exceedsMaxMsgSize reports whether a message is larger than the stream allows.
func exceedsMaxMsgSize(p *incomingMessage, c *api.StreamConfig) bool {
	return c.MaxMsgSize >= 0 && len(p.header)+len(p.payload) > int(c.MaxMsgSize)
}

// transformSubject returns the subject under which the stream stores a message. [J-90]
func (in *ingester) transformSubject(subj []byte) []byte {
	if in.stream.transform != nil {
		if to, ok := in.stream.transform.Apply(string(subj)); ok {
			return []byte(to)
		}
	}
	return subj
}

// applyTransform transforms the subject of a message. If that makes it too long, only a publisher can be told. Other
// messages keep their subject, so that they are not lost and hold up no others.
func (in *ingester) applyTransform(p *incomingMessage) {
	to := in.transformSubject(p.subject)
	if p.takes(stepValidate) || !in.stream.Env.Broker.SubjectGrewTooLong(p.subject, to) {
		p.subject = to
	}
}

// checkTTL sets p.ttl from the message's header. Without validation, a TTL that the stream cannot use is ignored.
// [J-97]
func (in *ingester) checkTTL(p *incomingMessage, c *api.StreamConfig) *publishRefusal {
	if _, ok := in.parseTTL(p.headers.TTL); ok {
		p.ttl = headers.StoredTTL(p.headers.TTL, c.AllowMsgTTL)
	} else if p.takes(stepValidate) {
		return &publishRefusal{err: api.ErrMessageTTLInvalid}
	}
	return nil
}

// claimMargin limits a stream's claims to one part in claimMargin of the space that remains. A claim overstates the
// growth of a stream that discards old messages. Without the margin, such claims could make other streams refuse
// messages that fit.
const claimMargin = 16

// maxClaimAheadBytes is the most that a busy stream claims for messages that it has not seen yet. A claim writes to
// counters that all streams share, which is too slow to do for every small message.
const maxClaimAheadBytes = 64 << 10

// checkSpace returns an error if storing a message would exceed a server or account limit. Otherwise it claims the
// message's size, so that the checks of later messages, in any stream, include it. [J-25]
func (in *ingester) checkSpace(p *incomingMessage) *api.Error {
	s := in.stream
	size := int64(store.FileMsgBytes(len(p.subject), len(p.header), len(p.payload)))
	if in.staging != nil {
		return in.claimStorageAfterRollups(size) // an atomic batch is appended as a whole, and checkBatch has just updated the usage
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
	in.appendAccepted()
	s.updateUsage() // the append may have evicted messages
	why := in.claimStorageAfterRollups(size)
	if why != nil && in.isNeededToFreeMQTTStorage(p) {
		why = s.claimStorage(size, -mqttHeadroomBytes)
	}
	return why
}

// checkExpectedHeaders checks the headers in which a publisher states the expected last sequence of the stream or of a
// subject. [J-24]
func (in *ingester) checkExpectedHeaders(p *incomingMessage) *publishRefusal {
	h := &p.headers
	if h.ExpectedLastSubjectSeq != nil {
		in.appendAccepted()
		subj := p.subject
		if h.ExpectedLastSubjectSeqSubject != nil {
			subj = h.ExpectedLastSubjectSeqSubject
		}
		if in.staging != nil && in.staging.subjects[string(subj)] {
			return &publishRefusal{err: api.ErrStreamWrongLastSequenceConstant}
		}
		want, last := parseExpectedSeq(h.ExpectedLastSubjectSeq), in.lastSeqFor(subj)
		if want != last {
			return &publishRefusal{
				err: api.ErrStreamWrongLastSequence.With(last), traceText: fmt.Sprintf("last sequence by subject mismatch: %d vs %d", want, last),
			}
		}
	} else if h.ExpectedLastSubjectSeqSubject != nil {
		return &publishRefusal{err: api.ErrStreamExpectedLastSeqPerSubjectInvalid}
	}
	if h.ExpectedLastSeq == nil {
		return nil
	}
	in.appendAccepted()
	last := in.stream.lastSeq
	if in.staging != nil {
		last += in.staging.numMessages
	}
	if want := parseExpectedSeq(h.ExpectedLastSeq); want != last {
		return &publishRefusal{err: api.ErrStreamWrongLastSequence.With(last), traceText: fmt.Sprintf("last sequence mismatch: %d vs %d", want, last)}
	}
	return nil
}

// checkExpectedLastID checks the value of a Nats-Expected-Last-Msg-Id header. [J-24]
func (in *ingester) checkExpectedLastID(want []byte) *publishRefusal {
	in.appendAccepted() // the store may refuse the last of them, which changes the last id
	last := in.stream.dedupe.Last()
	if bytes.Equal(last, want) || bytes.Equal(last, msgid.AppendDigest(nil, want)) {
		return nil
	}
	if msgid.IsDigest(last) {
		last = nil
	}
	text := fmt.Sprintf("last msgid mismatch: %q vs %q", want, last)
	return &publishRefusal{err: api.ErrStreamWrongLastMsgID.With(string(last)), traceText: text}
}

// parseExpectedSeq parses the value of an expected-sequence header. A malformed value yields MaxUint64, which matches
// no sequence and is the number that nats-server shows in traces.
func parseExpectedSeq(value []byte) uint64 {
	n, err := strconv.ParseUint(string(value), 10, 64)
	if err != nil {
		return math.MaxUint64
	}
	return n
}

// lastSeqFor returns the sequence of the last message on subj, which may contain wildcards, or 0 if there is no such
// message.
func (in *ingester) lastSeqFor(subj []byte) uint64 {
	s := in.stream
	text := string(subj)
	s.remover.settleLastMessage(text)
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

// parseTTL parses the TTL of a message that is being stored now. It rejects a TTL for which the expiry time would
// overflow.
func (in *ingester) parseTTL(v []byte) (time.Duration, bool) {
	d, ok := headers.ParseTTL(v)
	return d, ok && int64(d) <= math.MaxInt64-in.stream.clock.Now()
}

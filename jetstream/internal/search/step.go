package search

import (
	"cmp"
	"encoding/hex"
	"errors"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

const (
	// maxFoundMessages limits the messages of one step.
	maxFoundMessages = 256
	// maxShownIDBytes and maxStreamIDBytes limit what a match keeps of a message's headers.
	maxShownIDBytes  = 4096
	maxStreamIDBytes = 64
	// maxStreamNameBytes limits a name from a header.
	maxStreamNameBytes = 255
	// clockCheckBytes is how much a scan reads between two looks at the clock. Each read counts as at least
	// readCostBytes.
	clockCheckBytes = 256 << 10
	readCostBytes   = 512
)

// Limits restrict one step of a search.
type Limits struct {
	Asker    disclosure.Asker
	Duration time.Duration // of the scan
	MaxBytes int           // of the response's messages, as JSON
}

// Step is one step of a search.
type Step struct {
	*selector
	stream   Target
	limits   Limits
	response *api.FindResponse
	matches  []match // the newest first
}

// match is a message that a search has selected.
type match struct {
	api.FoundMessage
	subject  []byte // also without a permit; nil if unknown
	searched uint64 // the messages that the step has read up to this one
}

// NewStep returns the step that puts its answer to q into resp. An error says what is wrong with q.
func NewStep(stream Target, q *api.FindRequest, limits Limits, resp *api.FindResponse) (*Step, error) {
	x, err := newSelector(q, stream.Config())
	if err != nil {
		return nil, err
	}
	return &Step{selector: x, stream: stream, limits: limits, response: resp}, nil
}

// Run fills in the response. Do not call it on the stream's goroutine.
func (x *Step) Run() error {
	x.response.Redacted = !x.limits.Asker.SeesContent()
	if x.response.Redacted && x.readsContent() {
		x.response.Refused = true
		return nil
	}
	s := x.stream
	var upTo, committed uint64
	isCommitted, err := s.AskLeader(func(l Leader) {
		upTo, committed = s.Messages.State().LastSeq, l.LastCommittedSeq()
		x.response.Now = clock.UnixTime(l.Now())
	})
	if err != nil {
		return err
	}
	if !isCommitted {
		upTo = committed // a stream whose disk fails can still be read
	}
	if before := x.request.Before; before != 0 {
		upTo = min(upTo, before-1)
	}
	installs := s.SnapshotInstallCount()
	if x.seqs != nil {
		err = x.lookUp(upTo)
	} else {
		err = x.scan(upTo)
	}
	if err == nil && x.response.Next == 0 {
		err = x.lookUpDuplicateWindow()
	}
	if err == nil {
		x.lookUpTraceID(upTo)
	}
	if x.request.TraceID != "" {
		x.response.RemovedUpTo = x.boundRemovals()
	}
	switch {
	case installs != s.SnapshotInstallCount():
		return api.ErrLeaderLost
	case err != nil, len(x.matches) == 0:
		return err
	}
	if _, err := s.AskLeader(x.describeMatches); err != nil {
		return err
	}
	x.fillResponse()
	return nil
}

// boundRemovals returns the value for api.FindResponse.RemovedUpTo.
func (x *Step) boundRemovals() time.Time {
	switch state := x.stream.Messages.State(); {
	case state.Deleted == 0 && state.FirstSeq <= max(x.stream.Config().FirstSeq, 1):
		return time.Time{}
	case state.Deleted == 0 && state.Messages > 0:
		return state.FirstTime
	default:
		return cmp.Or(state.LastTime, x.response.Now)
	}
}

// lookUp reads the selected sequences up to upTo.
func (x *Step) lookUp(upTo uint64) error {
	var rec store.Record
	s, deadline := x.stream, time.Now().Add(x.limits.Duration)
	for i, seq := range slices.Backward(x.seqs) {
		if seq > upTo || seq < max(s.Config().FirstSeq, 1) {
			continue
		}
		switch err := s.Messages.Load(seq, &rec); {
		case err == nil:
			x.countRead(&rec)
			if x.selects(&rec) {
				x.addRecord(&rec)
			}
		case errors.Is(err, store.ErrNotFound):
		case !errors.Is(err, store.ErrDeleted) && !errors.Is(err, store.ErrLost):
			return err
		case x.request.ID == "" && !x.needsMoreThanID() && x.mayMatchSubject:
			x.addUnread(seq, 0, err)
		}
		if i > 0 && (x.isFull() || time.Now().After(deadline)) {
			x.response.Next = seq
			break
		}
	}
	return nil
}

// lookUpDuplicateWindow adds the message with the selected id if it is gone, but the id is still in the duplicate
// window. It runs after the scan, because the message may be removed during the search.
func (x *Step) lookUpDuplicateWindow() error {
	s, q := x.stream, x.request
	if q.ID == "" || x.needsMoreThanID() || !x.mayMatchSubject {
		return nil
	}
	var seq uint64
	var at int64 // 0 if unknown
	if _, err := s.AskLeader(func(l Leader) { seq, at = l.FindMsgID(x.id) }); err != nil {
		return err
	}
	isExcluded := (q.Seq != 0 && q.Seq != seq) || (at != 0 && !x.matchesTime(at))
	if seq == 0 || isExcluded || slices.ContainsFunc(x.matches, func(m match) bool { return m.Seq == seq }) {
		return nil
	}
	if err := s.Messages.Load(seq, new(store.Record)); errors.Is(err, store.ErrDeleted) || errors.Is(err, store.ErrLost) {
		x.addUnread(seq, at, err).setID([]byte(q.ID))
	}
	return nil
}

// lookUpTraceID adds the messages with the selected trace id that are gone, but still in the duplicate window. It
// covers the sequences that the step has read, and ends the step earlier if they have too many matches.
func (x *Step) lookUpTraceID(upTo uint64) {
	s, q := x.stream, x.request
	resp := x.response
	var traceID trace.TraceID
	_, _ = hex.Decode(traceID[:], x.traceID) // newSelector has checked it
	if traceID == (trace.TraceID{}) || q.Header != nil || q.CopiesOf != nil || !x.mayMatchSubject {
		return
	}
	first := resp.Next
	if q.Seq != 0 {
		first, upTo = q.Seq, min(upTo, q.Seq)
	}
	list := s.ListByTraceID(traceID, first, upTo, maxFoundMessages)
	for _, r := range list {
		isListed := slices.ContainsFunc(x.matches, func(m match) bool { return m.Seq == r.Seq })
		if isListed || !x.matchesTime(r.At) || (q.ID != "" && q.ID != r.ID) {
			continue
		}
		if err := s.Messages.Load(r.Seq, new(store.Record)); errors.Is(err, store.ErrDeleted) || errors.Is(err, store.ErrLost) {
			x.addUnread(r.Seq, r.At, err).setID([]byte(r.ID))
		}
	}
	slices.SortFunc(x.matches, func(a, b match) int { return cmp.Compare(b.Seq, a.Seq) })
	if len(list) == maxFoundMessages {
		resp.Next = list[len(list)-1].Seq
	}
	if limit := min(cmp.Or(q.Limit, maxFoundMessages), maxFoundMessages); len(x.matches) > limit {
		resp.Next = max(resp.Next, x.matches[limit-1].Seq)
	}
	x.matches = slices.DeleteFunc(x.matches, func(m match) bool { return m.Seq < resp.Next })
}

// scan reads the messages from upTo backwards, until it reaches a limit of the step.
func (x *Step) scan(upTo uint64) error {
	messages, began := x.stream.Messages, time.Now()
	state := messages.State()
	first := max(state.FirstSeq, 1)
	if !x.request.Since.IsZero() {
		first = max(first, messages.SeqByTime(x.since))
	}
	if x.until < math.MaxInt64 {
		upTo = min(upTo, max(messages.SeqAfterTime(x.until+1), 1)-1)
	}
	var filter *store.Filter
	if x.request.Subject != "" {
		filter = store.NewFilter(x.request.Subject)
	}
	reader := messages.NewReverseReader(filter)
	// Each step finds the filter's subjects again. If there are millions, a fixed duration would leave no time for
	// messages.
	deadline := time.Now().Add(max(x.limits.Duration, time.Since(began)))
	next, err := x.readBackwards(reader, first, upTo, deadline)
	x.response.Next = next
	for _, seq := range state.Lost.Seqs {
		isInRange := seq <= upTo && seq >= next && (seq >= first || x.request.Since.IsZero())
		if isInRange && !x.stream.IsReplicated {
			x.response.Damaged++ // the reader no longer sees these
		}
	}
	return err
}

// readBackwards tests the messages from upTo down to first. It returns the sequence below which to go on, or 0 at the
// end. It allocates only for matches.
func (x *Step) readBackwards(reader store.ReverseReader, first, upTo uint64, deadline time.Time) (next uint64, err error) {
	var rec store.Record
	for unchecked := 0; upTo >= first; {
		seq, err := reader.Previous(upTo, &rec)
		switch {
		case err == nil && seq >= first:
			unchecked += readCostBytes + len(rec.Header) + len(rec.Payload)
			x.countRead(&rec)
			if x.selects(&rec) {
				x.addRecord(&rec)
			}
		case err == nil, errors.Is(err, store.ErrNotFound):
			return 0, nil
		case errors.Is(err, store.ErrLost):
			x.response.Damaged++
			fallthrough
		case errors.Is(err, store.ErrDeleted):
			unchecked = clockCheckBytes
		default:
			return 0, err
		}
		if seq <= first {
			break
		}
		isLate := false
		if unchecked >= clockCheckBytes {
			unchecked, isLate = 0, !time.Now().Before(deadline)
		}
		if isLate || x.isFull() {
			return seq, nil
		}
		upTo = seq - 1
	}
	return 0, nil
}

func (x *Step) countRead(rec *store.Record) {
	x.response.Searched++
	x.response.BackTo = clock.UnixTime(rec.Time)
}

func (x *Step) isFull() bool {
	n, limit := len(x.matches), x.request.Limit
	return n >= maxFoundMessages || (limit > 0 && n >= limit)
}

// addSeq adds a match of which only the sequence is known.
func (x *Step) addSeq(seq uint64) *match {
	m := match{FoundMessage: api.FoundMessage{Stream: x.stream.Name, Seq: seq}, searched: x.response.Searched}
	if origin := x.stream.Config().Mirror; origin != nil {
		m.CopyOf = &api.CopyOrigin{Stream: origin.Name, Seq: seq, Mirror: true, External: !origin.IsInDomain(x.stream.Domain)}
	}
	x.matches = append(x.matches, m)
	return &x.matches[len(x.matches)-1]
}

// addUnread adds a match whose read has failed with store.ErrDeleted or store.ErrLost. storedAt is in Unix nanoseconds,
// or 0 if it is unknown.
func (x *Step) addUnread(seq uint64, storedAt int64, err error) *match {
	m, q := x.addSeq(seq), x.request
	if storedAt != 0 {
		m.Time = clock.UnixTime(storedAt)
	}
	selectsByTime := q.CopiesOf == nil && !(q.Since.IsZero() && q.Until.IsZero()) // for copies, the time only shortens the search
	m.Unverified = !x.mustMatchSubject || (selectsByTime && storedAt == 0)
	m.State, m.Damaged = api.MessageRemoved, errors.Is(err, store.ErrLost)
	if m.Damaged {
		m.State = api.MessageStored
	}
	return m
}

func (m *match) setID(id []byte) {
	m.ID, m.Truncated = string(id[:min(len(id), maxShownIDBytes)]), len(id) > maxShownIDBytes
}

func (x *Step) addRecord(rec *store.Record) {
	m := x.addSeq(rec.Seq)
	m.State = api.MessageStored
	m.Time = clock.UnixTime(rec.Time)
	m.subject = slices.Clone(rec.Subject)
	if !x.limits.Asker.SeesContent() {
		return
	}
	m.Subject = string(rec.Subject)
	m.Size = len(rec.Header) + len(rec.Payload)
	m.setID(headers.MsgID(rec.Header))
	m.Traceparent = headers.Traceparent(rec.Header)
	m.Schedule = x.stream.Config().AllowMsgSchedules && len(protocol.HeaderValue(rec.Header, "Nats-Schedule")) > 0
	if name := string(protocol.HeaderValue(rec.Header, "Nats-Stream")); api.ValidName(name) && len(name) <= maxStreamNameBytes {
		if seq, err := strconv.ParseUint(string(protocol.HeaderValue(rec.Header, "Nats-Sequence")), 10, 64); err == nil {
			m.RepublishOf = &api.CopyOrigin{Stream: name, Seq: seq}
		}
	}
	o, ok := headers.ParseOrigin(rec.Header)
	for _, src := range x.stream.Config().Sources {
		hasExternalOrigin := m.CopyOf != nil && m.CopyOf.External
		if ok && namesSource(&o, src) && !hasExternalOrigin {
			isExternal := !src.IsInDomain(x.stream.Domain)
			m.CopyOf = &api.CopyOrigin{
				Stream: src.Name, Seq: o.Seq, StreamID: string(o.StreamID[:min(len(o.StreamID), maxStreamIDBytes)]), External: isExternal,
			}
		}
	}
}

// namesSource reports whether a message may have come from src. Not all servers qualify the name of an external source.
func namesSource(o *headers.Origin, src *api.StreamSource) bool {
	return string(o.Stream) == src.Name || (o.IsStream(src.Name) && string(o.Stream) == headers.QualifyName(src))
}

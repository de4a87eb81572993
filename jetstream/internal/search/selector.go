package search

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/trace"
)

// maxOriginSeqs limits api.FindOrigin.Seqs.
const maxOriginSeqs = 1000

// selector decides which messages match an api.FindRequest.
type selector struct {
	request                 *api.FindRequest
	id, traceID             []byte
	headerName, headerValue []byte
	since, until            int64 // in Unix nanoseconds

	// seqs lists the only sequences that can match, in ascending order. It is nil if the stream must be scanned.
	seqs []uint64
	// originSeqs lists the sequences in the origin of which a source's copies are wanted, in ascending order, or is
	// nil.
	originSeqs []uint64

	// For a message that cannot be read, only the stream's subjects are known. mayMatchSubject is set if the request's
	// subject overlaps them, and mustMatchSubject if it covers them.
	mayMatchSubject, mustMatchSubject bool
	isInFilteredMirror                bool
}

// newSelector checks a request to a stream with the given configuration.
func newSelector(q *api.FindRequest, cfg *api.StreamConfig) (*selector, error) {
	x := &selector{request: q, id: []byte(q.ID), traceID: []byte(q.TraceID), until: store.Nanos(q.Until), since: store.Nanos(q.Since)}
	if q.Until.IsZero() {
		x.until = 1<<63 - 1
	}
	if q.Header != nil {
		x.headerName, x.headerValue = []byte(q.Header.Name), []byte(q.Header.Value)
	}
	if q.Seq != 0 {
		x.seqs = []uint64{q.Seq}
	}
	if o := q.CopiesOf; o != nil {
		if len(o.Seqs) == 0 || len(o.Seqs) > maxOriginSeqs || q.Seq != 0 {
			return nil, fmt.Errorf("copies_of needs 1 to %d sequences, and excludes seq", maxOriginSeqs)
		}
		seqs := slices.Compact(slices.Sorted(slices.Values(o.Seqs)))
		if cfg.Mirror != nil && cfg.Mirror.Name == o.Stream {
			x.seqs, x.isInFilteredMirror = seqs, cfg.Mirror.FilterSubject != "" || len(cfg.Mirror.SubjectTransforms) > 0
		} else if slices.ContainsFunc(cfg.Sources, func(src *api.StreamSource) bool { return src.Name == o.Stream }) {
			x.originSeqs = seqs
		} else {
			x.seqs = []uint64{}
		}
	}
	switch _, hexErr := hex.DecodeString(q.TraceID); {
	case q.TraceID != "" && q.TraceID != api.AnyTraceID && (len(q.TraceID) != 32 || hexErr != nil):
		return nil, errors.New("trace_id must be 32 hex digits")
	case q.Header != nil && q.Header.Name == "":
		return nil, errors.New("header has no name")
	case q.Subject != "" && !subject.Valid(q.Subject):
		return nil, errors.New("subject is not valid")
	case q.Limit < 0 || q.MaxBytes < 0:
		return nil, errors.New("limit and max_bytes must not be negative")
	case x.seqs == nil && !x.readsContent():
		return nil, errors.New("one of seq, id, trace_id, header, subject and copies_of is required")
	}
	filter, stored := cmp.Or(q.Subject, ">"), consumer.StoredSubjects(cfg)
	x.mayMatchSubject = slices.ContainsFunc(stored, func(s string) bool { return subject.Overlaps(s, filter) })
	x.mustMatchSubject = !slices.ContainsFunc(stored, func(s string) bool { return !subject.IsSubset(s, filter) })
	return x, nil
}

// readsContent reports whether a match tells something about a message's subject or headers. [I-3]
func (x *selector) readsContent() bool {
	return x.request.ID != "" || x.needsMoreThanID() || x.request.Subject != "" || x.isInFilteredMirror
}

// needsMoreThanID reports whether a match depends on a header other than Nats-Msg-Id.
func (x *selector) needsMoreThanID() bool {
	return x.request.TraceID != "" || x.request.Header != nil || x.originSeqs != nil
}

func (x *selector) matchesTime(unixNano int64) bool {
	return x.since <= unixNano && unixNano <= x.until
}

// isRemovedBeforeSince reports whether a message was already gone when the selected time began.
func (x *selector) isRemovedBeforeSince(r *api.Removal) bool {
	return !r.RemovedAt.IsZero() && r.RemovedAt.Before(x.request.Since)
}

// selects reports whether a message is selected, apart from its sequence. It does not allocate for one that is not.
func (x *selector) selects(rec *store.Record) bool {
	switch hdr := rec.Header; {
	case len(x.id) > 0 && !(bytes.Contains(hdr, x.id) && bytes.Equal(headers.MsgID(hdr), x.id)):
		return false
	case len(x.traceID) > 0 && !x.hasTraceID(hdr):
		return false
	case x.headerName != nil && !x.hasVisibleHeader(hdr):
		return false
	case x.originSeqs != nil && !x.isWantedCopy(hdr):
		return false
	}
	return x.matchesTime(rec.Time) && (x.request.Subject == "" || subject.Matches(rec.Subject, x.request.Subject))
}

func (x *selector) hasTraceID(hdr []byte) bool {
	if x.request.TraceID == api.AnyTraceID {
		return headers.TraceID(hdr) != trace.TraceID{}
	}
	return headers.HasTraceID(hdr, x.traceID)
}

// hasVisibleHeader reports whether a message has the wanted header, and clients may see it.
func (x *selector) hasVisibleHeader(hdr []byte) bool {
	return headers.Has(hdr, x.headerName, x.headerValue) && headers.Has(events.StripLifecycleHeaders(hdr), x.headerName, x.headerValue)
}

func (x *selector) isWantedCopy(hdr []byte) bool {
	o, ok := headers.ParseOrigin(hdr)
	want := x.request.CopiesOf
	if !ok || !o.IsStream(want.Stream) {
		return false
	}
	if len(o.StreamID) > 0 && string(o.StreamID) != want.StreamID {
		return false
	}
	_, isWanted := slices.BinarySearch(x.originSeqs, o.Seq)
	return isWanted
}

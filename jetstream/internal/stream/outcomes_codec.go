package stream

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file encodes the removals and the refused publishes; see outcomes.go.

// maxRemovalLogBytes limits the encoded removals of one cause. Only long names reach it, and are then left out.
const maxRemovalLogBytes = 64 << 10

// The flags of an encoded removedRange.
const (
	rangeIsIncomplete = 1 << iota
	rangeHasSameRequester
	rangeHasNewRequester
	rangeHasForeignRequester
)

func (h *removalHistory) isEmpty() bool { return h.logs == [store.NumRemovalCauses]*removalLog{} }

// appendTo appends each log after the name of its cause, and then an empty name. A log that would exceed
// maxRemovalLogBytes is written without the names of its consumers and requesters.
func (h *removalHistory) appendTo(b []byte) []byte {
	for cause, l := range h.logs {
		if l == nil {
			continue
		}
		b = store.AppendText(b, string(apiRemovalCauses[cause]))
		c := event.Codec{Output: b}
		l.transfer(&c)
		if len(c.Output)-len(b) > maxRemovalLogBytes {
			bare := removalLog{ranges: slices.Clone(l.ranges)}
			bare.forgetNames()
			c.Output = b
			bare.transfer(&c)
		}
		b = c.Output
	}
	return store.AppendText(b, "")
}

// parseRemovalHistory reads what removalHistory.appendTo has written. The result is valid unless c.Bad is set.
func parseRemovalHistory(c *event.Codec) (h removalHistory) {
	for name := c.Text(); name != "" && !c.Bad; name = c.Text() {
		l := new(removalLog)
		l.transfer(c)
		l.keepLatest(len(l.ranges))
		if cause := slices.Index(apiRemovalCauses[:], api.RemovalCause(name)); cause >= 0 {
			h.logs[cause] = l
		}
	}
	return h
}

func (l *removalLog) transfer(c *event.Codec) {
	sets := &l.unhandled
	c.Fields(&sets.numWritten)
	if c.IsReading {
		sets.ring = make([]unhandledEntry, min(sets.numWritten, maxUnhandledEntries))
	}
	for i := range sets.ring {
		e := &sets.ring[i]
		c.Fields(&e.Name, (*string)(&e.State), &e.First, &e.Last)
	}
	previous := new(removedRange)
	event.List(c, &l.ranges, maxRemovedRanges, func(r *removedRange) {
		r.transfer(c, previous)
		previous = r
		c.Bad = c.Bad || r.unhandled.start > sets.numWritten || uint64(r.unhandled.count) > sets.numWritten-r.unhandled.start
	})
}

func (r *removedRange) transfer(c *event.Codec, previous *removedRange) {
	spread, flags := time.Duration(r.latest-r.earliest), 0
	switch by := r.requester; {
	case by == nil:
	case by == previous.requester:
		flags = rangeHasSameRequester
	case by.OtherAccount:
		flags = rangeHasForeignRequester
	default:
		flags = rangeHasNewRequester
	}
	if r.unhandled.isIncomplete {
		flags |= rangeIsIncomplete
	}
	c.Fields(&r.SeqSpan)
	c.Offset(&r.earliest, previous.earliest)
	c.Fields(&spread, &r.bySeq, &r.unhandled.start)
	event.Number(c, &r.unhandled.count)
	c.Fields(&flags)
	r.latest, r.unhandled.isIncomplete = r.earliest+int64(spread), flags&rangeIsIncomplete != 0
	if flags&rangeHasSameRequester != 0 {
		r.requester = previous.requester
	} else if c.IsReading && flags > rangeIsIncomplete {
		r.requester = &api.RemovalRequester{OtherAccount: flags&rangeHasForeignRequester != 0}
	}
	if flags&^rangeIsIncomplete == rangeHasNewRequester {
		c.Fields(&r.requester.Kind, &r.requester.Name, &r.requester.User)
	}
}

// transferRefusals reads or writes a list of refusals. [I-12]
func transferRefusals(c *event.Codec, list *[]diagnosis.PublishRefusal) {
	event.List(c, list, maxRefusalKinds, func(p *diagnosis.PublishRefusal) {
		r, reason := *p, p.Reason.String()
		err, from := *cmp.Or(r.Error, new(api.Error)), *cmp.Or(r.Example.From, new(drops.Party))
		r.LastLost = cmp.Or(r.LastLost, r.First)
		for _, t := range [...]*time.Time{&r.First, &r.Last, &r.LastLost} {
			nanos := t.UnixNano()
			c.Offset(&nanos, 0)
			*t = clock.UnixTime(nanos)
		}
		c.Fields(&r.Count, &r.Lost, &r.LastSeq, &err.Code)
		event.Number(c, &err.ErrCode)
		c.Fields(&err.Description, &reason, &r.Example.Detail, &from.Kind, &from.Name, &from.User)
		example := drops.Entry{Reason: reason, Record: r.Example}
		example.ReadOldDetail() // the file has the format of 0.6.0
		r.Example = example.Record
		r.Reason, r.Example.From = drops.ParseReason(reason), &from
		if err != (api.Error{}) {
			r.Error = &err
		}
		if c.IsReading {
			*p = r
		}
	})
}

package watch

import (
	"container/list"
	"slices"
	"time"

	"github.com/midge-nats/midge/trace"
)

// Limits of Lives. [D-41]
const (
	// FeedTimeout is the silence after which a stream's events count as lost.
	FeedTimeout = 3 * trace.FollowHeartbeat
	// maxLifeEvents is for all messages together. Beyond it, the oldest messages are forgotten.
	maxLifeEvents = 1 << 17
	// maxEventsOfMessage ends the life of a message that is redelivered again and again.
	maxEventsOfMessage = 2048
	maxFeeds           = 1 << 14
)

// Lives collects the lifecycle events of followed messages by their FollowID, which is empty for a message that its
// publisher follows. It adds a LifeEnd event where a stream could not send one, so that no message seems to be waiting
// when nobody reports on it any more. The zero value is ready for use. It is not safe for concurrent use. [D-43]
type Lives struct {
	byID      map[string]*life
	order     list.List // of *life, the oldest first
	feeds     map[string]*feed
	numEvents int
}

// life has the events of one message, in all streams that have stored it.
type life struct {
	id      string
	events  []trace.Life
	open    map[string]trace.Life // for each feed that still follows the message, its LifeStored event
	element *list.Element
}

// feed is the state of one trace.Life.Feed.
type feed struct {
	lastSeq  uint64
	lastTime time.Time // of the last event, by the stream's clock
	heardAt  time.Time
	open     map[*life]struct{}
}

// Add adds an event that has arrived at the time now, and returns the ids of the messages whose events have changed.
func (ls *Lives) Add(e trace.Life, now time.Time) (changed []string) {
	if ls.byID == nil {
		ls.byID, ls.feeds = make(map[string]*life), make(map[string]*feed)
	}
	if e.Feed == "" { // from a server with trace { jetstream: lifecycle }
		ls.append(ls.ensureLife(e.FollowID), e)
		return []string{e.FollowID}
	}
	f := ls.feeds[e.Feed]
	if f == nil {
		if len(ls.feeds) >= maxFeeds {
			return nil
		}
		f = &feed{open: make(map[*life]struct{})}
		ls.feeds[e.Feed] = f
	}
	if e.FeedSeq != f.lastSeq+1 {
		changed = ls.endFeed(e.Feed, trace.FollowLost, f.lastTime)
	}
	f.lastSeq = e.FeedSeq
	f.lastTime = e.Time
	f.heardAt = now
	if e.Type == trace.LifeStored {
		l := ls.ensureLife(e.FollowID)
		if len(l.events) >= maxEventsOfMessage {
			return changed
		}
		l.open[e.Feed], f.open[l] = e, struct{}{}
	}
	l := ls.byID[e.FollowID]
	if _, isOpen := f.open[l]; !isOpen || e.Type == trace.LifeHeartbeat {
		return changed
	}
	ls.append(l, e)
	switch {
	case e.Type == trace.LifeEnd:
		delete(l.open, e.Feed)
		delete(f.open, l)
	case len(l.events) >= maxEventsOfMessage:
		ls.end(l, e.Feed, trace.FollowMessageLimit, e.Time)
	}
	return append(changed, l.id)
}

func (ls *Lives) ensureLife(id string) *life {
	l := ls.byID[id]
	if l == nil {
		l = &life{id: id, open: make(map[string]trace.Life)}
		l.element, ls.byID[id] = ls.order.PushBack(l), l
	}
	return l
}

func (ls *Lives) append(l *life, e trace.Life) {
	if e.Feed == "" && len(l.events) >= maxEventsOfMessage {
		return
	}
	l.events = append(l.events, e)
	ls.numEvents += weigh(&e)
	for ls.numEvents > maxLifeEvents && ls.order.Front() != l.element {
		ls.Forget(ls.order.Front().Value.(*life).id)
	}
}

// weigh returns for how many events e counts, by its memory.
func weigh(e *trace.Life) int {
	const consumersPerEvent = 4
	if e.Matches == nil {
		return 1
	}
	return 1 + len(e.Matches.Consumers)/consumersPerEvent
}

// end adds the LifeEnd event that a feed has not sent.
func (ls *Lives) end(l *life, feedID, reason string, at time.Time) {
	e, isOpen := l.open[feedID]
	if !isOpen {
		return
	}
	delete(l.open, feedID)
	delete(ls.feeds[feedID].open, l)
	e.Type = trace.LifeEnd
	e.Time = at
	e.Reason = reason
	e.Matches = nil
	l.events = append(l.events, e)
	ls.numEvents++
}

func (ls *Lives) endFeed(feedID, reason string, at time.Time) (changed []string) {
	for l := range ls.feeds[feedID].open {
		ls.end(l, feedID, reason, at)
		changed = append(changed, l.id)
	}
	return changed
}

// End stops following a message. It adds a last event with the reason for each stream that still follows it, and keeps
// the events collected so far.
func (ls *Lives) End(id, reason string) {
	l := ls.byID[id]
	if l == nil {
		return
	}
	for feedID := range l.open {
		ls.end(l, feedID, reason, ls.feeds[feedID].lastTime)
	}
}

// Expire ends the messages whose streams have fallen silent, and returns their ids. Call it about once a second.
func (ls *Lives) Expire(now time.Time) (changed []string) { return ls.expire(now, FeedTimeout) }

// ExpireOverdue is like Expire for a reader that stops now, and so cannot wait for a heartbeat that is overdue.
func (ls *Lives) ExpireOverdue(now time.Time) { ls.expire(now, trace.FollowHeartbeat*3/2) }

// KnownUntil returns the time up to which the events of a message are known to have arrived: when the streams that
// still follow it were last heard, or else now.
func (ls *Lives) KnownUntil(id string, now time.Time) time.Time {
	l := ls.byID[id]
	if l == nil {
		return now
	}
	until := now
	for feedID := range l.open {
		if heardAt := ls.feeds[feedID].heardAt; heardAt.Before(until) {
			until = heardAt
		}
	}
	return until
}

func (ls *Lives) expire(now time.Time, timeout time.Duration) (changed []string) {
	for id, f := range ls.feeds {
		if now.Sub(f.heardAt) > timeout {
			changed = append(changed, ls.endFeed(id, trace.FollowLost, f.lastTime)...)
			delete(ls.feeds, id)
		}
	}
	return changed
}

// Events returns the events of a message in their order, without heartbeats. The caller must not modify them.
func (ls *Lives) Events(id string) []trace.Life {
	if l := ls.byID[id]; l != nil {
		return slices.Clip(l.events)
	}
	return nil
}

// IsOpen reports whether a stream still follows the message.
func (ls *Lives) IsOpen(id string) bool {
	l := ls.byID[id]
	return l != nil && len(l.open) > 0
}

// Forget forgets a message. Its later events are ignored.
func (ls *Lives) Forget(id string) {
	l := ls.byID[id]
	if l == nil {
		return
	}
	for feedID := range l.open {
		delete(ls.feeds[feedID].open, l)
	}
	for i := range l.events {
		ls.numEvents -= weigh(&l.events[i])
	}
	ls.order.Remove(l.element)
	delete(ls.byID, id)
}

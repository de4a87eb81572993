package livepage

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// This file follows the sampled messages through their streams. [D-45]

const (
	// maxQueuedEventBytes limits the lifecycle events that are decoded for one view. A message that loses one is shown
	// as unknown.
	maxQueuedEventBytes = 2 << 20
	// maxUnclaimedTime is how long the events of a message that is not in the list are kept. Its result may come after
	// them.
	maxUnclaimedTime = 30 * time.Second
	// eventMemory is about the size of a decoded event.
	eventMemory = 512
)

// followedMessages has the lifecycle events of the sampled messages. traceStore.mu guards it.
type followedMessages struct {
	queue      []rawBody
	queueBytes int
	lives      watch.Lives
	heardAt    map[string]time.Time // when the first event of each follow id in lives arrived
}

// rawBody is a lifecycle event or the result of a watch, not yet decoded.
type rawBody struct {
	body    []byte
	arrival time.Time
}

// isLifeEvent tells a lifecycle event from a watch's result without decoding it.
func isLifeEvent(body []byte) bool { return bytes.HasPrefix(body, []byte(`{"server":{`)) }

func (f *followedMessages) receive(body []byte) {
	if f.queueBytes+len(body) <= maxQueuedEventBytes {
		f.queue = append(f.queue, rawBody{bytes.Clone(body), time.Now()})
		f.queueBytes += len(body)
	}
}

// decodeQueued takes in the queued events, and returns the follow ids whose events have changed.
func (f *followedMessages) decodeQueued(now time.Time) map[string]bool {
	if f.heardAt == nil {
		f.heardAt = make(map[string]time.Time)
	}
	changed := make(map[string]bool)
	for _, raw := range f.queue {
		e, ok := trace.ParseLife(raw.body)
		if !ok {
			continue
		}
		for _, id := range f.lives.Add(e, raw.arrival) {
			changed[id] = true
			f.heardAt[id] = cmp.Or(f.heardAt[id], raw.arrival)
		}
	}
	f.queue, f.queueBytes = nil, 0
	for _, id := range f.lives.Expire(now) {
		changed[id] = true
	}
	return changed
}

// updateLives gives the messages their new events, and renews the entries of all whose picture has changed.
func (t *traceStore) updateLives(now time.Time) {
	changed := t.followed.decodeQueued(now)
	isListed := make(map[string]bool)
	changedTraces := make(map[trace.TraceID]bool)
	for _, m := range t.messages {
		isListed[m.followID] = true
		isChanged := m.view != nil && m.view.Revision == 0
		events := t.followed.lives.Events(m.followID)
		hasEvents := m.followID != "" && events != nil
		if hasEvents && (isChanged || changed[m.followID]) {
			m.bytes += (len(events) - len(m.events)) * eventMemory
			m.events, isChanged = events, true
		}
		m.isStale = isChanged
		if context, ok := m.context(); ok && isChanged {
			changedTraces[context.TraceID] = true
		}
	}
	for _, m := range t.messages {
		if context, _ := m.context(); m.view != nil && (m.isStale || changedTraces[context.TraceID]) {
			_, own := t.buildTimeline(m, now)
			revision := m.view.Revision
			m.view = m.summarize(own)
			m.view.Revision = revision + 1
		}
	}
	for id, at := range t.followed.heardAt {
		if !isListed[id] && now.Sub(at) > maxUnclaimedTime {
			t.followed.lives.Forget(id)
			delete(t.followed.heardAt, id)
		}
	}
}

func (m *tracedMessage) context() (trace.SpanContext, bool) {
	return trace.ParseTraceparent(m.traceparent)
}

// buildTimeline returns the picture of m and the other messages with its trace id, and m's place in it.
func (t *traceStore) buildTimeline(m *tracedMessage, now time.Time) (picture []*timeline.Message, own *timeline.Message) {
	own = m.buildMessage(now)
	picture = []*timeline.Message{own}
	for _, other := range t.findRelatives(m) {
		picture = append(picture, other.buildMessage(now))
	}
	return timeline.Join(picture), own
}

func (m *tracedMessage) buildMessage(now time.Time) *timeline.Message {
	built := timeline.Build(m.root(), m.events, now.Sub(m.arrival))
	built.Age += built.Took // its trace has come after that
	built.ID = m.msgID
	built.Context, _ = m.context()
	return built
}

// findRelatives returns the other listed messages with the trace id of m. If there are too many, it returns the nearest
// in the list.
func (t *traceStore) findRelatives(m *tracedMessage) []*tracedMessage {
	context, ok := m.context()
	if !ok {
		return nil
	}
	var all []*tracedMessage
	for _, other := range t.messages {
		if c, _ := other.context(); c.TraceID == context.TraceID && other.view != nil && other != m {
			all = append(all, other)
		}
	}
	distance := func(other *tracedMessage) int64 { return max(other.id-m.id, m.id-other.id) }
	slices.SortStableFunc(all, func(a, b *tracedMessage) int { return cmp.Compare(distance(a), distance(b)) })
	chosen := []*tracedMessage{m}
	for _, other := range all {
		// Both a watch and the account's destination may have reported a message. Only the watch follows it.
		switch i := slices.IndexFunc(chosen, other.isSameMessage); {
		case i > 0 && other.sample != nil:
			chosen[i] = other
		case i < 0 && len(chosen) < timeline.MaxMessages:
			chosen = append(chosen, other)
		}
	}
	return chosen[1:]
}

func (m *tracedMessage) isSameMessage(other *tracedMessage) bool {
	return m.view.Time.Equal(other.view.Time) && m.view.Subject == other.view.Subject && m.view.Server == other.view.Server
}

package watch

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/trace"
)

// maxFollowed limits the results that wait for their events. [D-41]
const maxFollowed = 8192

// Followed keeps what its user knows about each watched message until streams have stopped following the message. It is
// not safe for concurrent use. [D-42]
type Followed[T any] struct {
	// Finish is called once for each message that was added. events is empty if no stream has followed it.
	Finish func(message T, events []trace.Life)

	lives    Lives
	waiting  map[string]*waitingMessage[T] // by Result.FollowID
	numAdded uint64
}

type waitingMessage[T any] struct {
	message    T
	numStreams int
	added      time.Time
	number     uint64
}

// Add adds the message of a result, which numStreams streams have stored.
func (f *Followed[T]) Add(id string, message T, numStreams int, now time.Time) {
	if id == "" || numStreams == 0 || f.waiting[id] != nil {
		return
	}
	if f.waiting == nil {
		f.waiting = make(map[string]*waitingMessage[T])
	}
	f.numAdded++
	f.waiting[id] = &waitingMessage[T]{message, numStreams, now, f.numAdded}
	if len(f.waiting) > maxFollowed {
		f.lives.End(id, trace.FollowMessageLimit)
		f.finish(id)
	}
	f.finishIfEnded(id, now)
}

// AddEvent adds an event, which may come before its result.
func (f *Followed[T]) AddEvent(e trace.Life, now time.Time) {
	for _, id := range f.lives.Add(e, now) {
		f.finishIfEnded(id, now)
	}
}

// Expire finishes the messages whose streams are silent. Call it about once a second.
func (f *Followed[T]) Expire(now time.Time) {
	f.lives.Expire(now)
	for _, id := range f.sortedIDs() {
		f.finishIfEnded(id, now)
	}
}

// IsWaiting reports whether a message has yet to be finished.
func (f *Followed[T]) IsWaiting() bool { return len(f.waiting) > 0 }

// Each calls visit for the messages that are still followed, the oldest first.
func (f *Followed[T]) Each(visit func(message T, events []trace.Life)) {
	for _, id := range f.sortedIDs() {
		visit(f.waiting[id].message, f.lives.Events(id))
	}
}

// FinishAll finishes all messages with the events that they have so far.
func (f *Followed[T]) FinishAll() {
	for _, id := range f.sortedIDs() {
		f.finish(id)
	}
}

func (f *Followed[T]) sortedIDs() []string {
	return slices.SortedFunc(maps.Keys(f.waiting), func(a, b string) int { return cmp.Compare(f.waiting[a].number, f.waiting[b].number) })
}

func (f *Followed[T]) finishIfEnded(id string, now time.Time) {
	w := f.waiting[id]
	if w == nil || f.lives.IsOpen(id) {
		return
	}
	numEnded := 0
	for _, e := range f.lives.Events(id) {
		if e.Type == trace.LifeEnd {
			numEnded++
		}
	}
	// A nats-server follows nothing.
	if numEnded >= w.numStreams || now.Sub(w.added) > FeedTimeout {
		f.finish(id)
	}
}

func (f *Followed[T]) finish(id string) {
	f.Finish(f.waiting[id].message, f.lives.Events(id))
	delete(f.waiting, id)
	f.lives.Forget(id)
}

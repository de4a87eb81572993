package watch

import (
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/trace"
)

// A message never seems to wait when its stream has crashed, or when events are missing. [D-43]
func TestFollowedNoticesMissingEvents(t *testing.T) {
	start := time.Now()
	event := func(typ trace.LifeType, n uint64) trace.Life {
		return trace.Life{Type: typ, Feed: "f", FeedSeq: n, FollowID: "m", Reason: map[trace.LifeType]string{trace.LifeEnd: trace.FollowDone}[typ]}
	}
	stored := event(trace.LifeStored, 1)
	for name, c := range map[string]struct {
		events []trace.Life // one every second
		want   []string
	}{
		"done":         {[]trace.Life{stored, event(trace.LifeAck, 2), event(trace.LifeEnd, 3)}, []string{"stored", "ack", "enddone"}},
		"gap":          {[]trace.Life{stored, event(trace.LifeEnd, 3)}, []string{"stored", "endlost"}},
		"silence":      {[]trace.Life{stored}, []string{"stored", "endlost"}},
		"heartbeats":   {[]trace.Life{stored, event(trace.LifeHeartbeat, 2), event(trace.LifeHeartbeat, 3)}, nil},
		"not followed": {nil, []string{}},
	} {
		var got []string
		f := Followed[int]{Finish: func(_ int, events []trace.Life) {
			got = []string{}
			for _, e := range events {
				got = append(got, string(e.Type)+e.Reason)
			}
		}}
		for i, e := range c.events {
			f.AddEvent(e, start.Add(time.Duration(i)*time.Second))
		}
		f.Add("m", 0, 1, start)
		f.Expire(start.Add(FeedTimeout + time.Second))
		if !slices.Equal(got, c.want) || (got == nil) != (c.want == nil) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func FuzzLives(f *testing.F) {
	f.Add([]byte(`{"js":{"type":"stored","feed":"f","feed_seq":1,"matches":{"consumers":[{"name":"c"}]}}}`), []byte(`{"js":{"type":"ack","feed":"f"}}`))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		var ls Lives
		now := time.Now()
		for _, body := range [][]byte{first, second, first} {
			if e, ok := trace.ParseLife(body); ok {
				ls.Add(e, now)
			}
		}
		ls.Expire(now.Add(time.Hour))
		for id := range ls.byID {
			if ls.IsOpen(id) {
				t.Errorf("%q is still open", id)
			}
			ls.Forget(id)
		}
		if ls.numEvents != 0 {
			t.Errorf("%d events are left", ls.numEvents)
		}
	})
}

// Nothing is claimed about the time since a stream was last heard. [D-43]
func TestLivesOverAStalledLink(t *testing.T) {
	var ls Lives
	heardAt := time.Now()
	ls.Add(trace.Life{Type: trace.LifeStored, Feed: "f", FeedSeq: 1}, heardAt)
	now := heardAt.Add(trace.FollowHeartbeat)
	ls.ExpireOverdue(now)
	if until := ls.KnownUntil("", now); !ls.IsOpen("") || !until.Equal(heardAt) {
		t.Errorf("open: %v, known for %v", ls.IsOpen(""), until.Sub(heardAt))
	}
	ls.ExpireOverdue(now.Add(trace.FollowHeartbeat))
	if events := ls.Events(""); events[len(events)-1].Reason != trace.FollowLost {
		t.Errorf("the events are %+v", events)
	}
}

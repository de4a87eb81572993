package stream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
)

// A storm of duplicates reads a bounded number of originals, and of bytes.
func TestComparisonsAreLimited(t *testing.T) {
	for size, want := range map[int]int{1: maxComparisonsPerSecond, 512 << 10: 16} {
		synctest.Test(t, func(t *testing.T) {
			b := newRemovalBench(t, api.StreamConfig{})
			m := &event.Drop{Subject: []byte("s.a"), Payload: []byte(strings.Repeat("x", size)), Seq: 1}
			b.run(func() { b.publish("s.a", "", "", string(m.Payload)) })
			for range 2 {
				got := map[drops.Comparison]int{}
				for range 1000 {
					got[b.stream.compareWithOriginal(m)]++
				}
				if got[drops.DuplicateSame] != want || got[drops.DuplicateNotCompared] != 1000-want {
					t.Errorf("%d bytes: %v, want %d comparisons", size, got, want)
				}
				b.passTime(2 * time.Second)
			}
		})
	}
}

// The original may be uncommitted, and a counter stores another payload than it gets.
func TestCompareWithUncommittedCounter(t *testing.T) {
	b := newBench(t, &api.StreamConfig{
		Name: "S", Subjects: []string{"a"}, Storage: api.FileStorage, MaxMsgs: -1, MaxBytes: -1, MaxMsgSize: -1, MaxMsgsPerSubject: -1, AllowMsgCounter: true,
	})
	defer b.stop()
	header := func(n string) []byte { return []byte("NATS/1.0\r\nNats-Incr: " + n + "\r\n\r\n") }
	b.stream.ingester.processPublish(&inboxItem{subject: []byte("a"), header: header("5")})
	b.stream.ingester.appendAccepted()
	for n, want := range map[string]drops.Comparison{"5": drops.DuplicateSame, "6": drops.DuplicateOtherPayload} {
		if got := b.stream.compareWithOriginal(&event.Drop{Subject: []byte("a"), Header: header(n), Seq: 1}); got != want {
			t.Errorf("an increment of %s: %s", n, got)
		}
	}
}

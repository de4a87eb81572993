package storetest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

func msgWithTTL(subj string, at int64, ttl time.Duration) store.Record {
	r := msg(subj, "x", at)
	r.TTL = ttl
	return r
}

// testExpiredInSteps checks that no call of Expired passes over the TTLs of all removed messages, and that the calls
// together find the messages behind them. [J-97]
func testExpiredInSteps(t *testing.T, o Options) {
	const n, now = 20_000, 200
	s := o.Open(t, "steps", store.Limits{MaxAge: 150}, 1)
	defer closeStore(t, s)
	mustAppend(t, s, slices.Repeat([]store.Record{msgWithTTL("a", 10, 50)}, n)...)
	mustAppend(t, s, msg("b", "x", 10), msgWithTTL("c", 10, 100))
	if err := s.SetLimits(store.Limits{MaxAge: 150, MaxMsgs: 2}); err != nil {
		t.Fatal(err)
	}
	numCalls := 1
	due, next := s.Expired(now, 10, nil)
	for ; len(due) == 0 && next > 0 && next <= now && numCalls < n; numCalls++ {
		due, next = s.Expired(now, 10, nil)
	}
	if !slices.Equal(due, []uint64{n + 2, n + 1}) || next != 0 || numCalls < 4 {
		t.Errorf("after %d calls: due %v, next %d", numCalls, due, next)
	}
}

// testReplacedTTLs checks that a store does not keep the TTL of every message that it has replaced, and that the
// remaining messages still expire. [J-97]
func testReplacedTTLs(t *testing.T, o Options) {
	const numKeys, numRounds = 100, 200
	s := o.Open(t, "replaced", store.Limits{MaxMsgsPerSubject: 1}, 1)
	defer closeStore(t, s)
	mustAppend(t, s, msgWithTTL("unchanged", 1, 1000))
	for round := range int64(numRounds) {
		var recs []store.Record
		for key := range numKeys {
			recs = append(recs, msgWithTTL(fmt.Sprint("key", key), 2+round, 1000))
		}
		mustAppend(t, s, recs...)
	}
	if n := len(s.ListTTLs()); n > 2000 {
		t.Errorf("%d messages have %d TTLs", s.State().Messages, n)
	}
	want := []uint64{1}
	for key := range uint64(numKeys) {
		want = append(want, 2+numKeys*(numRounds-1)+key)
	}
	if due, _ := s.Expired(2000, 1000, nil); !slices.Equal(due, want) {
		t.Errorf("due %v, want %v", due, want)
	}
}

package store

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

func TestHeapSorts(t *testing.T) {
	seed := testutil.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	var h ExpiryHeap
	var want []int64
	for i := range 1000 {
		e := int64(rng.IntN(300))
		h.Add(e, uint64(i))
		want = append(want, e)
	}
	slices.Sort(want)
	last := Expiry{}
	for i, w := range want {
		got := h.Pop()
		if got.Expires != w || (i > 0 && got.Expires == last.Expires && got.Seq < last.Seq) {
			t.Fatalf("entry %d is %+v after %+v, want expiry %d", i, got, last, w)
		}
		last = got
	}
}

// Expired messages are returned until they are removed, at most limit at a time.
func TestDue(t *testing.T) {
	var h ExpiryHeap
	for seq, expires := range []int64{50, 10, 30, 20, 40} {
		h.Add(expires, uint64(seq))
	}
	removed := uint64(3) // expires at 20
	exists := func(seq uint64) bool { return seq != removed }
	for _, c := range []struct {
		now   int64
		limit int
		due   []uint64
		next  int64
	}{
		{5, 10, nil, 10},
		{30, 10, []uint64{1, 2}, 40},
		{30, 1, []uint64{1}, 30},
		{50, 10, []uint64{1, 2, 4, 0}, 0},
	} {
		if due, next := h.AppendExpired(c.now, c.limit, exists, nil); !slices.Equal(due, c.due) || next != c.next {
			t.Errorf("at %d, limit %d: %d are due and the next at %d, want %d and %d", c.now, c.limit, due, next, c.due, c.next)
		}
	}
}

// Dropping the entries of removed messages keeps all others, in order.
func TestDropSomeRemoved(t *testing.T) {
	seed := testutil.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	const n, step = 50_000, 100
	exists := func(seq uint64) bool { return seq%step == 0 }
	var h ExpiryHeap
	for seq := range uint64(n) {
		h.Add(1+rng.Int64N(1000), seq)
		h.DropSomeRemoved(1, seq/step+1, exists)
	}
	if len(h) > 2*n/step+1100 {
		t.Errorf("%d messages have %d entries", n/step, len(h))
	}
	numFound := 0
	for last := int64(0); len(h) > 0; {
		e := h.Pop()
		if e.Expires < last {
			t.Fatalf("%+v comes after %d", e, last)
		}
		last = e.Expires
		if exists(e.Seq) {
			numFound++
		}
	}
	if numFound != n/step {
		t.Errorf("%d of %d messages are left", numFound, n/step)
	}
}

// While TTLs are overdue, the search by max_age does not read through their messages at each call.
func TestMaxAgeWaitsForOverdueTTLs(t *testing.T) {
	numReads, from := 0, uint64(1)
	read := func(seq uint64) (MessageExpiryInfo, bool) {
		numReads++
		return MessageExpiryInfo{Seq: seq, Time: 1, TTL: 5}, seq < 100_000
	}
	if _, next := AppendExpiredByMaxAge(10, 100, &from, read, 2, []uint64{1, 2}, 6); next != 6 || numReads > 0 {
		t.Errorf("next %d, after %d reads", next, numReads)
	}
}

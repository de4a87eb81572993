package storetest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
)

// describeMessage returns all that a backup keeps of a message.
func describeMessage(r *store.Record) string {
	return fmt.Sprintf("%d %d %q %q %q", r.Seq, r.Time, r.Subject, r.Header, r.Payload)
}

// erasureRecorder is a store that notes which messages are erased.
type erasureRecorder struct {
	store.TimedStream
	erased map[uint64]bool
}

// Remove implements store.Stream.
func (s erasureRecorder) Remove(seq uint64, secure bool) (bool, error) {
	s.erased[seq] = s.erased[seq] || secure
	return s.TimedStream.Remove(seq, secure)
}

// viewCheck is a view, and the messages that it has yet to return.
type viewCheck struct {
	view store.View
	seqs []uint64
	want map[uint64]string
}

func newViewCheck(s store.Stream) *viewCheck {
	c := &viewCheck{view: s.(store.Viewer).OpenView(1 << 30), want: map[uint64]string{}}
	var rec store.Record
	for seq, err := s.Next(nil, 1, &rec); err == nil; seq, err = s.Next(nil, seq+1, &rec) {
		c.seqs, c.want[seq] = append(c.seqs, seq), describeMessage(&rec)
	}
	return c
}

// read checks the view's next message, and reports whether the view has ended. Only erased messages may be missing.
func (c *viewCheck) read(erased map[uint64]bool) (done bool, err error) {
	rec, err := c.view.Next()
	done = errors.Is(err, store.ErrNotFound)
	if err != nil && !done {
		return false, err
	}
	for ; len(c.seqs) > 0 && (done || c.seqs[0] < rec.Seq); c.seqs = c.seqs[1:] {
		if !erased[c.seqs[0]] {
			return false, fmt.Errorf("the view lacks %s", c.want[c.seqs[0]])
		}
	}
	if done {
		return true, nil
	}
	if len(c.seqs) == 0 || describeMessage(rec) != c.want[c.seqs[0]] {
		return false, fmt.Errorf("the view has %s, but only %v are left", describeMessage(rec), c.seqs)
	}
	c.seqs = c.seqs[1:]
	return false, nil
}

// testViews reads views slowly, beside random operations and maintenance. [J-120]
func testViews(t *testing.T, o Options) {
	for seed := range uint64(3) {
		s := o.Open(t, fmt.Sprint("views", seed), store.Limits{}, 1)
		erased := map[uint64]bool{}
		r := NewRunner(seed, erasureRecorder{s, erased}, NewModel(1, o.Size))
		var checks [2]*viewCheck
		for step := range 400 {
			err := errors.Join(r.Step(), r.Commit())
			if err == nil && r.Rand.IntN(5) == 0 {
				_, err = s.Maintain(0)
			}
			i, done := r.Rand.IntN(len(checks)), false
			if checks[i] == nil {
				checks[i] = newViewCheck(s)
			}
			for n := r.Rand.IntN(2 + 6*i); n > 0 && err == nil && !done; n-- {
				done, err = checks[i].read(erased)
			}
			if err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
			if done {
				checks[i].view.Close()
				checks[i] = nil
			}
		}
		for _, c := range checks {
			if c != nil {
				c.view.Close()
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

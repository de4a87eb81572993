package core

import "testing"

// worker runs a function when the publisher calls its Work method.
type worker struct{ work func() }

func (w *worker) Work() { w.work() }

// Work that is deferred while a client's message is handled runs once, after all messages of the batch have been sent.
// The publisher of a link (such as a route) refuses deferred work, so that it never runs on the link's goroutine.
func TestDeferredWorkRunsAfterBatch(t *testing.T) {
	b := newBench(t)
	c, listener, link := b.join(KindClient, ""), b.join(KindClient, ""), b.join(KindRoute, "")
	listener.sub("out 1")
	calls := 0
	w := &worker{func() {
		calls++
		listener.expectReceived("1 out first", "1 out second")
	}}
	taken := 0
	_, err := c.Account().Handle("in", "", func(p *Publisher, _ *Subscription, _ *Msg) bool {
		if p.DeferClientWork(w) {
			taken++
		}
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, payload := range []string{"first", "second"} {
		c.pubInBatch("in", "", "")
		c.pubInBatch("out", "", payload)
	}
	if c.Publisher().EndBatch(); calls != 1 || taken != 2 {
		t.Errorf("called %d times after the batch, want once; taken %d times, want 2", calls, taken)
	}
	if c.Publisher().EndBatch(); calls != 1 {
		t.Error("called again after a batch that asked for nothing")
	}
	if link.pub("in", ""); taken != 2 {
		t.Error("a link was given work")
	}
}

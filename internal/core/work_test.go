package core

import "testing"

// worker runs a function when the publisher calls its Work method.
type worker struct {
	work     func(p *Publisher)
	notified int
}

func (w *worker) Work(p *Publisher) { w.work(p) }
func (w *worker) Notify()           { w.notified++ }

// Work that is deferred while a client's message is handled runs once, after all messages of the batch have been sent.
// The publisher of a link (such as a route) wakes the worker, so that the work never runs on the link's goroutine.
func TestDeferredWorkRunsAfterBatch(t *testing.T) {
	b := newBench(t)
	c := b.join(KindClient, "")
	listener := b.join(KindClient, "")
	link := b.join(KindRoute, "")
	listener.sub("out 1")
	calls := 0
	w := &worker{work: func(*Publisher) {
		calls++
		listener.expectReceived("1 out first", "1 out second")
	}}
	taken := 0
	_, err := c.Account().AddHandler("in", "", func(p *Publisher, _ *Subscription, _ *Msg) bool {
		if p.DeferWorkForClient(w) {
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
	c.Publisher().EndBatch()
	if calls != 1 || taken != 2 {
		t.Errorf("called %d times after the batch, want once; taken %d times, want 2", calls, taken)
	}
	c.Publisher().EndBatch()
	if calls != 1 {
		t.Error("called again after a batch that asked for nothing")
	}
	link.pub("in", "")
	if calls != 1 || w.notified != 1 {
		t.Errorf("after a message from a link: %d calls and %d wake-ups, want 1 of each", calls, w.notified)
	}
}

// Workers that delegate their flush have their output sent by the end of the batch, in order.
func TestWorkersShareAFlush(t *testing.T) {
	b := newBench(t)
	listener := b.join(KindClient, "")
	listener.sub("out 1")
	var workers []DeferredWorker
	for _, payload := range []string{"first", "second"} {
		workers = append(workers, &worker{work: func(p *Publisher) {
			own := b.broker.BorrowPublisher()
			own.DelegateFlush(p)
			own.PublishToUserSubject(listener.Account(), []byte("out"), nil, nil, nil, []byte(payload))
			b.broker.ReturnPublisher(own)
			if listener.Stats().Pending == 0 {
				t.Errorf("%s was written before the end of the batch", payload)
			}
		}})
	}
	b.broker.NewPublisher(KindJetStream).RunWorkers(workers)
	listener.expectReceived("1 out first", "1 out second")
}

// A worker that keeps deferring itself cannot hold up a connection's next read.
func TestDeferredWorkIsBounded(t *testing.T) {
	calls, w := 0, new(worker)
	w.work = func(p *Publisher) {
		calls++
		p.DeferWork(w)
	}
	newBench(t).broker.NewPublisher(KindJetStream).RunWorkers([]DeferredWorker{w})
	if calls != 2*maxDeferredWork {
		t.Errorf("%d calls, want %d", calls, 2*maxDeferredWork)
	}
}

// A link goes on reading while the work of its clients is blocked.
func TestLinkDoesNotWaitForClientWork(t *testing.T) {
	link, ran := newBench(t).join(KindRoute, ""), make(chan struct{})
	link.pubInBatch("in", "", "")
	for range 2 {
		link.Publisher().DeferWorkForClient(&worker{work: func(*Publisher) { ran <- struct{}{} }})
	}
	link.Publisher().EndBatch()
	<-ran
	<-ran
}

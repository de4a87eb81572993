package core

import (
	"net"
	"runtime"
	"sync"
	"testing"
	"time"
)

// countYields returns how many of n batches yield, if each yield has the given outcome.
func countYields(b *yieldBackoff, n int, wasJoined bool, took time.Duration) (yields int) {
	for range n {
		if b.takeTurn() {
			yields++
			b.record(wasJoined, took)
		}
	}
	return yields
}

func TestReadLoopYieldsOnlyWhileThatPays(t *testing.T) {
	const batches = 100_000
	var b yieldBackoff
	if n := countYields(&b, batches, false, 0); n > batches/500 {
		t.Errorf("%d yields on an idle server", n)
	}
	if n := countYields(&b, batches, true, 0); n < batches-1<<maxYieldBackoff {
		t.Errorf("only %d yields once others join", n)
	}
	if n := countYields(&b, batches, true, maxPaidYieldTime); n > batches/500 {
		t.Errorf("%d yields beside goroutines that run for long", n)
	}
}

// countedWorker has the input of many clients, as a replicated stream does. Each turn with input is a Raft entry.
type countedWorker struct {
	mu                  sync.Mutex
	queued, done, turns int
}

func (w *countedWorker) Notify() { panic("the clients' goroutines do the work") }

func (w *countedWorker) Work(*Publisher) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.turns += min(w.queued, 1)
	w.done += w.queued
	w.queued = 0
}

type anyStreams struct{ StreamLocator }

// Clients whose input is there at the same time share a turn, but only in a cluster, and only after small reads.
func TestReadLoopsShareWork(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const clients = 32
	for name, tc := range map[string]struct {
		isClustered, wantsShared bool
		readBytes                int
	}{
		"cluster":    {isClustered: true, readBytes: 100, wantsShared: true},
		"large read": {isClustered: true, readBytes: maxYieldingReadBytes + 1},
		"one server": {readBytes: 100},
	} {
		b, w := newBench(t), new(countedWorker)
		var publishers []*Publisher
		for range clients {
			p := b.join(KindClient, "").Publisher()
			p.initPublishState()
			publishers = append(publishers, p)
		}
		if tc.isClustered {
			b.broker.streams.Store(new(StreamLocator(anyStreams{})))
		}
		var loops sync.WaitGroup
		for _, p := range publishers {
			loops.Go(func() {
				w.mu.Lock()
				w.queued++
				w.mu.Unlock()
				p.DeferWork(w)
				p.yieldToReadLoops(tc.readBytes)
				p.EndBatch()
			})
		}
		loops.Wait()
		b.broker.streams.Store(nil)
		if isShared := w.turns <= clients/2; w.done != clients || isShared != tc.wantsShared {
			t.Errorf("%s: %d messages in %d turns", name, w.done, w.turns)
		}
	}
}

// While a read loop yields, the next one to end its batch writes the output of both.
func TestYieldingReadLoopSharesWriteToLink(t *testing.T) {
	b := newBench(t)
	link := b.addRouteWithInterest("A", "remote", false)
	first, second := b.join(KindClient, "A"), b.join(KindClient, "A")
	second.sub("local 1")
	first.pubInBatch("local", "", "")
	if first.Publisher().isBatchShareable() {
		t.Error("a batch for local clients would yield")
	}
	first.pubInBatch("remote", "", "one")
	first.Publisher().yieldToReadLoops(100)
	second.pub("remote", "two")
	b.awaitWrites()
	if got, want := string(link.sock.take()), "RMSG A remote 3\r\none\r\nRMSG A remote 3\r\ntwo\r\n"; got != want {
		t.Errorf("the link has got %q, want %q", got, want)
	}
	first.Publisher().EndBatch()
	second.expectReceived("1 local ")
}

// forwardingPeer publishes whatever it reads to the subject "remote".
type forwardingPeer struct {
	fakePeer
	client benchConn
}

func (p *forwardingPeer) Process(buf []byte) (used, need int, err error) {
	p.client.pubInBatch("remote", "", string(buf))
	return len(buf), 0, nil
}

func TestReadLoopOffersToShareBatchForLink(t *testing.T) {
	b, peer := newBench(t), new(forwardingPeer)
	b.addRouteWithInterest("A", "remote", false)
	server, client := net.Pipe()
	peer.client = benchConn{bench: b, Conn: b.broker.NewConn(server, KindClient, peer)}
	if err := peer.client.Admit(b.grant("A")); err != nil {
		t.Fatal(err)
	}
	b.group.Go("client", func() {
		_, _ = client.Write([]byte("one")) // a failure shows in the count
		_ = client.Close()
	})
	peer.client.Serve()
	if n := b.broker.numShareableBatches.Load(); n != 1 {
		t.Errorf("%d batches were offered, want 1", n)
	}
}

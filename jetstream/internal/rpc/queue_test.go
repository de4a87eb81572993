package rpc

import (
	"slices"
	"sync"
	"testing"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

// Requests of one caller are handled in order, those of different callers concurrently. [J-7]
func TestRequestQueueKeepsCallerOrder(t *testing.T) {
	q := NewQueue(100, func(int) int { return 0 })
	slow, quick := Caller{inbox: "slow"}, Caller{inbox: "quick"}
	begun := make(chan struct{})
	release := make(chan struct{})
	passed := make(chan struct{})
	for i := 1; i <= 3; i++ {
		if !q.Push(slow, i) {
			t.Fatalf("no space for request %d", i)
		}
	}
	var mu sync.Mutex
	var done []int
	var workers sync.WaitGroup
	for range 2 {
		workers.Go(func() {
			q.RunWorker(func(request int) {
				if request == 1 {
					close(begun)
					<-release
				}
				mu.Lock()
				defer mu.Unlock()
				done = append(done, request)
				if request == 100 {
					close(passed)
				}
			}, func() {})
		})
	}
	<-begun
	q.Push(quick, 100)
	<-passed // while the other caller's first request is being handled
	for i := 4; i <= 8; i++ {
		q.Push(slow, i)
	}
	close(release)
	q.Close()
	workers.Wait()
	if len(done) != 9 || done[0] != 100 {
		t.Fatalf("done: %v", done)
	}
	for i, request := range done[1:] {
		if request != i+1 {
			t.Fatalf("done: %v", done)
		}
	}
	if len(q.backlog) != 0 {
		t.Errorf("%d callers are kept", len(q.backlog))
	}
}

func TestRequestQueueIsBounded(t *testing.T) {
	q := NewQueue(2, func(int) int { return 0 })
	one, other := Caller{inbox: "one"}, Caller{inbox: "other"}
	if !q.Push(one, 1) || !q.Push(one, 2) || q.Push(one, 3) || q.Push(other, 4) {
		t.Fatal("the queue does not hold exactly two requests")
	}
	q.Close()
	q.RunWorker(func(int) {}, func() {})
	if q.count != 0 {
		t.Errorf("%d requests are counted when all are done", q.count)
	}
}

// Dropping some requests frees their space, and keeps the other requests of each caller in order. [J-128]
func TestRequestQueueDropsUnwantedRequests(t *testing.T) {
	q := NewQueue(7, func(int) int { return 0 })
	push := func(inbox string, requests ...int) {
		t.Helper()
		for _, request := range requests {
			if !q.Push(Caller{inbox: inbox}, request) {
				t.Fatalf("no space for request %d", request)
			}
		}
	}
	push("loses its first", -1, 1, -2, 2)
	push("loses all", -3, -4)
	push("loses none", 3)
	if n := q.Drop(func(request int) bool { return request < 0 }); n != 4 || q.Len() != 3 {
		t.Fatalf("%d requests are dropped and %d are left, want 4 and 3", n, q.Len())
	}
	push("loses all", 4, 5, 6, 7)
	q.Close()
	var done []int
	q.RunWorker(func(request int) { done = append(done, request) }, func() {})
	if !slices.Equal(done, []int{1, 2, 3, 4, 5, 6, 7}) || q.Len() != 0 {
		t.Errorf("done: %v, and %d requests are left", done, q.Len())
	}
}

func TestLargeRequestsAreLimitedByMemory(t *testing.T) {
	memlimit.SizeBuffers(40 << 20)
	defer memlimit.SizeBuffers(memlimit.None)
	q := NewQueue(1000, func(size int) int { return size })
	for q.Push(CallerNamed("a caller"), 1_000_000) {
	}
	if q.RetrySignal() == nil {
		t.Error("the senders are not asked to wait")
	}
	if q.Len() != 13 || !q.Push(CallerNamed("another caller"), 100) {
		t.Errorf("%d large requests are queued, or a small one is refused", q.Len())
	}
	q.Drop(func(size int) bool { return size == 100 })
	q.Close()
	q.RunWorker(func(int) {}, func() {})
	if n := q.bytes.Used(); n != 0 || q.RetrySignal() != nil {
		t.Errorf("%d bytes are not given back, or the senders still wait", n)
	}
}

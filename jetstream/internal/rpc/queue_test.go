package rpc

import (
	"sync"
	"testing"
)

// Calls of one caller are done in their order, those of others at the same time. [J-7]
func TestLanes(t *testing.T) {
	l := NewQueue[int](100)
	slow, quick := Caller{inbox: "slow"}, Caller{inbox: "quick"}
	begun, release, passed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	for i := 1; i <= 3; i++ {
		if !l.Push(slow, i) {
			t.Fatalf("no room for call %d", i)
		}
	}
	var mu sync.Mutex
	var done []int
	var workers sync.WaitGroup
	for range 2 {
		workers.Go(func() {
			l.Work(func(call int) {
				if call == 1 {
					close(begun)
					<-release
				}
				mu.Lock()
				defer mu.Unlock()
				done = append(done, call)
				if call == 100 {
					close(passed)
				}
			})
		})
	}
	<-begun
	l.Push(quick, 100)
	<-passed // while the first one of the other caller is being done
	for i := 4; i <= 8; i++ {
		l.Push(slow, i)
	}
	close(release)
	l.Close()
	workers.Wait()
	if len(done) != 9 || done[0] != 100 {
		t.Fatalf("done: %v", done)
	}
	for i, call := range done[1:] {
		if call != i+1 {
			t.Fatalf("done: %v", done)
		}
	}
	if len(l.behind) != 0 {
		t.Errorf("%d callers are kept", len(l.behind))
	}
}

func TestLanesAreBounded(t *testing.T) {
	l := NewQueue[int](2)
	one, other := Caller{inbox: "one"}, Caller{inbox: "other"}
	if !l.Push(one, 1) || !l.Push(one, 2) || l.Push(one, 3) || l.Push(other, 4) {
		t.Fatal("there is room for two calls")
	}
	l.Close()
	l.Work(func(int) {})
	if l.count != 0 {
		t.Errorf("%d calls are counted when all are done", l.count)
	}
}

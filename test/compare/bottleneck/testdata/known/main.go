// Known spends known shares of its CPU time under locks and on goroutines. It prints the address of its profiling port,
// and runs until its input ends.
//
// Of each 20 units of work, 6 are under one shared lock, 8 are under one of 16 other locks, and 6 are on one goroutine.
// The first 14 are spread over 16 goroutines with the same entry function.
package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	_ "net/http/pprof"
	"os"
	"sync"
	"sync/atomic"
)

const workers = 16

type journal struct{ mu sync.Mutex }

type stream struct {
	id int
	mu sync.RWMutex
}

var (
	shared  journal
	streams [workers]stream
	sink    atomic.Uint64
)

//go:noinline
func work(units int) {
	x := uint64(1)
	for range units * 10_000 {
		x = x*x + 1
	}
	sink.Store(x)
}

func (j *journal) write() {
	j.mu.Lock()
	defer j.mu.Unlock()
	work(6)
}

// store takes a lock that its callee releases.
func (s *stream) store() {
	s.mu.Lock()
	work(4)
	s.finishAndUnlock()
	shared.write()
}

func (s *stream) finishAndUnlock() {
	work(4)
	s.mu.Unlock()
}

func runWorker(turns <-chan int, done chan<- int) {
	for i := range turns {
		streams[i%workers].store()
		done <- i
	}
}

func runCollector(turns []chan int, done <-chan int) {
	for i := 0; ; i++ {
		turns[i%workers] <- i
		<-done
		work(6)
	}
}

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	go http.Serve(listener, nil)
	turns, done := make([]chan int, workers), make(chan int)
	for i := range turns {
		turns[i] = make(chan int)
		go runWorker(turns[i], done)
	}
	go runCollector(turns, done)
	fmt.Println(listener.Addr())
	io.Copy(io.Discard, os.Stdin)
}

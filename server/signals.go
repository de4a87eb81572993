package server

import (
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/midge-nats/midge/internal/base/group"
)

// signalled counts the servers of the process that handle its signals. After a signal the
// last one to stop ends the process, so that all can finish their shutdown.
var signalled struct {
	mu      sync.Mutex
	servers int
	ending  bool // a signal ends the process
}

// startSignalHandling makes the server handle the signals of the process until it has
// stopped, unless the program does so itself. A server without a port is part of something
// else, such as a testing/synctest bubble, and handles none. [E-1]
func (s *Server) startSignalHandling(opts *Options) {
	if opts.NoSigs || opts.DontListen {
		return
	}
	signalled.mu.Lock()
	signalled.servers++
	signalled.mu.Unlock()
	signals := make(chan os.Signal, 8) // buffers several that arrive at once
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	for sig := range moreSignals {
		signal.Notify(signals, sig)
	}
	s.mu.Lock()
	s.signals = signals
	s.mu.Unlock()
	// Not one of the server's goroutines: Shutdown waits for those, and is called here.
	new(group.Group).Go("signals", func() {
		for sig := range signals {
			s.log.Noticef("Trapped %q signal", sig)
			s.handleSignal(sig)
		}
		releaseSignals()
	})
}

// stopSignalHandling stops handling signals when the server has stopped. They have their usual
// effect on the process again.
func (s *Server) stopSignalHandling() {
	s.mu.Lock()
	signals := s.signals
	s.signals = nil
	s.mu.Unlock()
	if signals != nil {
		signal.Stop(signals)
		close(signals) // nothing is sent any more
	}
}

// handleSignal acts on a signal. It does not wait for a shutdown.
func (s *Server) handleSignal(sig os.Signal) {
	if more := moreSignals[sig]; more != nil {
		more(s)
		return
	}
	if s.isLameDuck() && sig == syscall.SIGTERM {
		return // a process manager sends it after SIGUSR2: lame duck mode continues
	}
	s.endProcess("shutdown", s.Shutdown)
}

// endProcess stops the server, and the process with the last server that handles signals.
func (s *Server) endProcess(name string, stop func()) {
	signalled.mu.Lock()
	signalled.ending = true
	signalled.mu.Unlock()
	new(group.Group).Go(name, stop)
}

// releaseSignals is called when a server has stopped.
func releaseSignals() {
	signalled.mu.Lock()
	defer signalled.mu.Unlock()
	signalled.servers--
	if signalled.ending && signalled.servers == 0 {
		os.Exit(0)
	}
}

package server

import (
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/midge-nats/midge/internal/base/group"
)

// signalState tracks the servers in this process that handle signals. After a terminating signal, the last of these
// servers to stop exits the process, so that all of them can finish shutting down.
var signalState struct {
	mu          sync.Mutex
	servers     int  // number of servers that currently handle signals
	terminating bool // a terminating signal was received
}

// startSignalHandling makes the server handle the process's signals until it has stopped. It does nothing if NoSigs is
// set, which means that the program handles signals itself. It also does nothing if DontListen is set, since such a
// server runs inside another program or a testing/synctest bubble. [E-1]
func (s *Server) startSignalHandling(opts *Options) {
	if opts.NoSigs || opts.DontListen {
		return
	}
	signalState.mu.Lock()
	signalState.servers++
	signalState.mu.Unlock()
	signals := make(chan os.Signal, 8) // buffered, since several signals may arrive at once
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	for sig := range extraSignalHandlers {
		signal.Notify(signals, sig)
	}
	s.mu.Lock()
	s.signals = signals
	s.mu.Unlock()
	// This goroutine is not in s.goroutines: Shutdown waits for that group, and this goroutine runs until the end of
	// Shutdown.
	new(group.Group).Go("signals", func() {
		for sig := range signals {
			s.log.Noticef("Trapped %q signal", sig)
			s.handleSignal(sig)
		}
		exitIfSignaledAndLastServer()
	})
}

// stopSignalHandling unregisters the server's signal handler at the end of Shutdown, so that signals have their usual
// effect on the process again.
func (s *Server) stopSignalHandling() {
	s.mu.Lock()
	signals := s.signals
	s.signals = nil
	s.mu.Unlock()
	if signals != nil {
		signal.Stop(signals)
		close(signals) // safe: nothing is sent on the channel after signal.Stop
	}
}

// handleSignal acts on a signal. If the signal starts a shutdown, handleSignal returns without waiting for it.
func (s *Server) handleSignal(sig os.Signal) {
	if more := extraSignalHandlers[sig]; more != nil {
		more(s)
		return
	}
	if s.isLameDuck() && sig == syscall.SIGTERM {
		// A process manager may send SIGTERM after SIGUSR2. Ignore it, so that lame duck mode can finish.
		return
	}
	s.stopAndExit("shutdown", s.DrainAndShutdown)
}

// stopAndExit calls the stop function on a new goroutine with the given name. It also arranges for the process to exit
// once all servers that handle signals have stopped.
func (s *Server) stopAndExit(name string, stop func()) {
	signalState.mu.Lock()
	signalState.terminating = true
	signalState.mu.Unlock()
	new(group.Group).Go(name, stop)
}

// exitIfSignaledAndLastServer is called when a server that handles signals has stopped. It exits the process if this
// was the last such server and a terminating signal was received.
func exitIfSignaledAndLastServer() {
	signalState.mu.Lock()
	defer signalState.mu.Unlock()
	signalState.servers--
	if signalState.terminating && signalState.servers == 0 {
		os.Exit(0)
	}
}

package inflow

import (
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
)

const (
	// idleTimeout is how long a connection may deliver no bytes before it stops explaining the sender's silence.
	idleTimeout = time.Second
	// PollInterval is how often a busy connection should be checked again.
	PollInterval = 100 * time.Millisecond
)

// Watch watches the connection of one sender. The zero value knows no connection, and is never busy. Any goroutine may
// call RecordArrival; the other methods belong to one goroutine.
type Watch struct {
	conn  atomic.Pointer[core.Conn]      // the connection on which the sender was last heard, or nil
	pongs map[*core.Conn]<-chan struct{} // for the PINGs that were sent during the current silence, or nil
}

// RecordArrival records the connection on which a message of the sender has arrived. c may be nil.
func (w *Watch) RecordArrival(c *core.Conn) {
	if w.conn.Load() != c {
		w.conn.Store(c)
	}
}

// EndSilence makes the next call of PollBusy the first of a new silence.
func (w *Watch) EndSilence() { w.pongs = nil }

// PollBusy reports whether the connection is still delivering bytes that were sent before the silence was noticed. A
// PONG marks the end of those bytes. All routes to a server count, because API responses and messages use different
// ones.
func (w *Watch) PollBusy() (isBusy bool) {
	if w.pongs == nil {
		w.pongs = make(map[*core.Conn]<-chan struct{})
		for _, c := range w.conn.Load().ParallelLinks() {
			if isReceiving(c) {
				w.pongs[c] = c.Probe()
			}
		}
	}
	for c, pong := range w.pongs {
		select {
		case <-pong:
		default:
			isBusy = isBusy || isReceiving(c)
		}
	}
	if !isBusy {
		w.EndSilence()
	}
	return isBusy
}

func isReceiving(c *core.Conn) bool { return mono.Since(c.LastRead()) < idleTimeout }

package sandbox

import (
	"net"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// Valves can stall the connections of one server.
type Valves struct {
	broker    *core.Broker
	isAborted atomic.Bool
}

// NewValves gives each connection of b a valve. b must have no connections yet.
func NewValves(b *core.Broker) *Valves {
	vs := &Valves{broker: b}
	b.SetValveFunc(func(c *core.Conn) core.Valve { return &valve{valves: vs, conn: c} })
	return vs
}

// AbortAll closes all connections without sending anything more, as if the process had crashed. It stalls all
// connections before it closes the first, because the loss of one is announced on the others.
func (vs *Valves) AbortAll() {
	vs.isAborted.Store(true)
	vs.broker.EachConn(func(c *core.Conn) bool {
		valveOf(c).stall()
		return true
	})
	vs.broker.CloseAll(protocol.ServerShutdown)
}

// valve stalls one connection: it stops the input and output, as a frozen network would. Output is queued meanwhile, up
// to max_pending. If the server closes a stalled connection, the peer gets nothing more.
type valve struct {
	valves  *Valves
	conn    *core.Conn
	current atomic.Pointer[stall] // nil while the connection runs
}

// stall is one period in which a connection neither reads nor writes.
type stall struct {
	ended chan struct{}
}

// abandoned is the permanent stall of a connection that was closed while it was stalled.
var abandoned = new(stall)

// valveOf returns the valve of a connection of a server that has Valves.
func valveOf(c *core.Conn) *valve { return c.Valve().(*valve) }

// stall stalls the connection, and reports whether it was running.
func (v *valve) stall() bool {
	if !v.current.CompareAndSwap(nil, &stall{ended: make(chan struct{})}) {
		return false
	}
	if _, closed := v.conn.Closed(); closed { // the close may have missed the stall
		v.Closing()
	}
	return true
}

// resume ends a stall, and reports whether there was one.
func (v *valve) resume() bool { return v.replaceStall(nil) }

func (v *valve) isStalled() bool { return v.current.Load() != nil }

// replaceStall ends the current stall and puts next in its place. It returns false if there is no stall that can end.
func (v *valve) replaceStall(next *stall) bool {
	s := v.current.Load()
	if s == nil || s == abandoned || !v.current.CompareAndSwap(s, next) {
		return false
	}
	close(s.ended)
	return true
}

// Opened implements core.Valve.
func (v *valve) Opened() {
	if v.valves.isAborted.Load() {
		v.stall()
		netx.Innermost(v.conn.Transport()).Close() // a handshake writes to the socket directly
	}
}

// Closing implements core.Valve. It closes the socket of a stalled connection, below any TLS or WebSocket layer that
// would say goodbye.
func (v *valve) Closing() {
	if v.replaceStall(abandoned) {
		netx.Innermost(v.conn.Transport()).Close()
	}
}

// Wait implements core.Valve.
func (v *valve) Wait() error {
	for s := v.current.Load(); s != nil; s = v.current.Load() {
		if s == abandoned {
			return net.ErrClosed
		}
		<-s.ended
	}
	return nil
}

// WrapWriter implements core.Valve.
func (v *valve) WrapWriter(w netx.TryWriter) netx.TryWriter { return stallableWriter{w, v} }

// stallableWriter is the non-blocking writer of a connection. During a stall it acts like a full socket.
type stallableWriter struct {
	netx.TryWriter
	valve *valve
}

// TryWrite implements netx.TryWriter.
func (w stallableWriter) TryWrite(b []byte) (int, error) {
	if w.valve.isStalled() {
		return 0, nil
	}
	return w.TryWriter.TryWrite(b)
}

package server

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// maxLameDuckPause is the longest pause between closing one client and the next in lame duck mode.
const maxLameDuckPause = time.Second

// LameDuckShutdown stops the server gracefully. The server stops accepting clients, and tells the connected clients
// to reconnect elsewhere. After the grace period it closes them one by one in random order, so that they do not all
// reconnect to the other servers at once. LameDuckShutdown returns when the server has stopped. [C-16]
func (s *Server) LameDuckShutdown() {
	s.mu.Lock()
	if s.state != stateRunning {
		s.mu.Unlock()
		return
	}
	s.state = stateLameDuck
	listeners := s.clientListenersLocked()
	s.mu.Unlock()
	opts := s.getOpts()
	s.log.Noticef("Entering lame duck mode, stop accepting new clients")
	if s.system != nil {
		s.system.PublishLameDuck()
	}
	s.closeListeners(listeners)
	if len(s.connsToCloseInLameDuck()) > 0 {
		if e := s.jetstream.Load(); e != nil {
			e.EnterLameDuck()
		}
		s.sendInfoToClients()
		if s.routes != nil {
			s.routes.AnnounceLameDuck()
		}
		if s.sleepUnlessStopped(opts.LameDuckGracePeriod) {
			s.log.Noticef("Closing existing clients")
			s.closeGradually(s.connsToCloseInLameDuck(), opts.LameDuckDuration-opts.LameDuckGracePeriod)
		}
	}
	s.Shutdown()
}

// isLameDuck reports whether the server is in lame duck mode.
func (s *Server) isLameDuck() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state == stateLameDuck
}

// connsToCloseInLameDuck lists the connections that lame duck mode closes: those of clients, and those of leafnode spokes for
// which this server is the hub. Unlike clients, spokes are not notified beforehand. [leafnode.md 11]
func (s *Server) connsToCloseInLameDuck() []*core.Conn {
	var list []*core.Conn
	s.broker.EachConn(func(c *core.Conn) bool {
		if c.Kind().IsClient() || (c.Kind().IsLeafnode() && !c.Kind().IsSpoke()) {
			list = append(list, c)
		}
		return true
	})
	return list
}

// closeGradually closes the connections in random order, spread out over at most the duration d.
func (s *Server) closeGradually(conns []*core.Conn, d time.Duration) {
	rand.Shuffle(len(conns), func(i, j int) { conns[i], conns[j] = conns[j], conns[i] })
	gap := min(d/time.Duration(max(len(conns), 1)), maxLameDuckPause)
	// With thousands of clients the pauses would be too short for a timer. In that case, close several clients between
	// pauses.
	each := 1
	if gap < time.Millisecond {
		each = max(1, int(time.Millisecond/max(gap, time.Microsecond)))
		gap = time.Millisecond
	}
	for i, c := range conns {
		c.Close(protocol.ServerShutdown)
		if (i+1)%each == 0 && i+1 < len(conns) && !s.sleepUnlessStopped(gap) {
			return
		}
	}
}

// sleepUnlessStopped waits for d. It returns false at once if the server is stopped meanwhile.
func (s *Server) sleepUnlessStopped(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-s.stopping:
		return false
	}
}

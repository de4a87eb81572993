package server

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/drain"
)

// stopTimeout is the time within which DrainAndShutdown stops the server. Docker kills it after as long. [C-29]
const stopTimeout = 10 * time.Second

// exitTime is how long before its time is up a stop counts as overdue.
const exitTime = 500 * time.Millisecond

// The steps of a stop end when these percentages of its time have passed. Most of the rest is for closing the streams.
const (
	handOverPercent     = 20
	clientsPercent      = 60
	lastHandOverPercent = 50
	linksPercent        = 75
	reconnectsPercent   = 80
	sessionsPercent     = 85 // of MQTT
	waitsPercent        = 90
	// flushPercent is the time that peers have to read their last data, from when their connections are closed.
	flushPercent = 10
)

// stopSchedule is the time that a server has left.
type stopSchedule struct {
	began    time.Time
	duration time.Duration
}

func (t stopSchedule) share(percent time.Duration) time.Duration { return t.duration / 100 * percent }

func (t stopSchedule) at(percent time.Duration) time.Time { return t.began.Add(t.share(percent)) }

// limit returns the timeout, or the time that is left for waiting if that is less.
func (t stopSchedule) limit(timeout time.Duration) time.Duration {
	return min(timeout, max(time.Until(t.at(waitsPercent)), t.share(1)))
}

func (s *Server) newDrainer() *drain.Drainer {
	opt := drain.Options{Broker: s.broker, StayingServers: func() []string { return nil }, FlushEvents: s.flushEvents}
	if s.routes != nil {
		opt.StayingServers, opt.RoutesFor = s.routes.StayingServers, s.routes.RoutesFor
	}
	if s.gateways != nil {
		opt.Gateways = s.gateways
	}
	return drain.New(opt)
}

func (s *Server) flushEvents() <-chan struct{} {
	sent := make(chan struct{})
	if s.system == nil || !s.system.AfterQueuedEvents(func() { close(sent) }) {
		close(sent)
	}
	return sent
}

// DrainAndShutdown stops the server as SIGTERM does, within ten seconds. The server transfers what it leads to other
// servers, and closes each client once its requests are answered, so that the client can continue on another server.
// Without another server it stops at once. DrainAndShutdown cuts lame duck mode short. It returns when the server has
// stopped. [C-26]
func (s *Server) DrainAndShutdown() {
	schedule := stopSchedule{time.Now(), stopTimeout}
	switch {
	case s.hurryIfDraining():
		<-s.stopped
	case s.isReady() && s.drainer.HasPeer() && s.stopAccepting(stateDraining):
		s.log.Noticef("Stop accepting new clients, and move the existing ones to other servers")
		defer s.reportOverdueAt(schedule.at(100)).Stop()
		s.handOver(schedule.at(handOverPercent))
		s.finishDraining(schedule)
	case s.hurryIfDraining(): // another call has come first
		<-s.stopped
	default:
		s.shutDown(schedule, schedule.duration/2)
	}
}

// StopOverdue returns a channel that is closed if DrainAndShutdown or LameDuckShutdown is about to exceed its time, on
// a server that had a peer. That takes a very slow disk or machine. The process may then exit: nothing is lost, and the
// next start repairs the streams that were still open, as after a crash. [C-29]
func (s *Server) StopOverdue() <-chan struct{} { return s.overdue }

// reportOverdueAt must be called at most once.
func (s *Server) reportOverdueAt(end time.Time) *time.Timer {
	return time.AfterFunc(time.Until(end)-exitTime, func() { close(s.overdue) })
}

// stopAccepting puts a running server into the given state, and closes the clients' listeners. It reports whether the
// server was running.
func (s *Server) stopAccepting(state lifecycleState) bool {
	s.mu.Lock()
	if s.state != stateRunning {
		s.mu.Unlock()
		return false
	}
	s.state = state
	listeners := s.clientListenersLocked()
	s.mu.Unlock()
	s.closeListeners(listeners)
	return true
}

// isDraining reports whether the server is in lame duck mode or in DrainAndShutdown.
func (s *Server) isDraining() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isDrainingLocked()
}

func (s *Server) isDrainingLocked() bool { return s.state == stateLameDuck || s.state == stateDraining }

// hurryIfDraining is like isDraining, and ends the pauses of lame duck mode.
func (s *Server) hurryIfDraining() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isDrainingLocked() {
		return false
	}
	select {
	case <-s.hurried:
	default:
		close(s.hurried)
	}
	return true
}

// handOver tells the other servers that this one stops, and transfers its leaderships to them. [JC-92]
func (s *Server) handOver(deadline time.Time) {
	if s.routes != nil {
		s.routes.AnnounceLameDuck()
	}
	s.drainer.ProbeLinks()
	s.transferLeaderships(deadline)
}

func (s *Server) transferLeaderships(deadline time.Time) {
	if e := s.jetstream.Load(); e != nil {
		e.HandOver(deadline)
	}
}

// finishDraining releases the remaining connections, and stops the server.
func (s *Server) finishDraining(t stopSchedule) {
	clients, _ := s.listConnsToRelease()
	s.release(clients, t.at(reconnectsPercent))
	// The clients are closed by then. The wait for those that are slow to reconnect goes on beside the next steps.
	s.drainer.Wait(t.at(clientsPercent))
	// This server may have won an election meanwhile, or may have had too many streams to transfer.
	s.transferLeaderships(t.at(lastHandOverPercent))
	// Links come last, because the requests of clients may depend on them.
	s.drainer.WithdrawServices(t.at(linksPercent))
	s.moveLinks(t.at(linksPercent))
	if e := s.jetstream.Load(); e != nil {
		s.drainer.AwaitServices(t.at(linksPercent), e.HasOpenRequests)
	}
	_, spokes := s.listConnsToRelease()
	s.release(spokes, t.at(reconnectsPercent))
	s.drainer.Wait(t.at(reconnectsPercent))
	s.drainer.AwaitLinks(t.at(reconnectsPercent))
	s.shutDown(t, t.share(flushPercent))
}

// moveLinks has the spokes and the gateways of other clusters connect to another server of this cluster. [L-39] [G-43]
func (s *Server) moveLinks(deadline time.Time) {
	if !s.drainer.HasClusterPeer() {
		return
	}
	moving := s.leafnodes.AskSpokesToMove()
	if s.gateways != nil {
		moving = append(moving, s.gateways.AskDialersToMove()...)
	}
	s.drainer.AwaitMoves(moving, deadline)
}

func (s *Server) release(conns []*core.Conn, deadline time.Time) {
	for _, c := range conns {
		s.drainer.Release(c, deadline)
	}
}

// listConnsToRelease returns the connections of clients, and those of the leafnode spokes for which this server is the
// hub.
func (s *Server) listConnsToRelease() (clients, spokes []*core.Conn) {
	s.broker.EachConn(func(c *core.Conn) bool {
		switch kind := c.Kind(); {
		case kind.IsClient():
			clients = append(clients, c)
		case kind.IsLeafnode() && !kind.IsSpoke():
			spokes = append(spokes, c)
		}
		return true
	})
	return clients, spokes
}

package server

import (
	"math/rand/v2"
	"time"
)

// maxLameDuckPause is the longest pause between closing one client and the next in lame duck mode.
const maxLameDuckPause = time.Second

// LameDuckShutdown is like DrainAndShutdown, but takes up to the lame duck duration. The server tells its clients to
// reconnect elsewhere. After the grace period it closes them one by one in random order, so that they do not all
// reconnect to the other servers at once. LameDuckShutdown returns when the server has stopped. [C-16]
func (s *Server) LameDuckShutdown() {
	if !s.stopAccepting(stateLameDuck) {
		return
	}
	opts, began := s.getOpts(), time.Now()
	end := began.Add(opts.LameDuckDuration)
	// The last part of the duration is for what DrainAndShutdown would do.
	last := stopSchedule{duration: min(stopTimeout, opts.LameDuckDuration/3)}
	last.began = end.Add(-last.duration)
	if s.drainer.HasPeer() {
		defer s.reportOverdueAt(end).Stop()
	}
	s.log.Noticef("Entering lame duck mode, stop accepting new clients")
	if s.system != nil {
		s.system.PublishLameDuck()
	}
	s.handOver(began.Add(last.share(handOverPercent)))
	if clients, spokes := s.listConnsToRelease(); len(clients)+len(spokes) > 0 {
		s.sendInfoToClients()
		if s.pauseLameDuck(min(opts.LameDuckGracePeriod, time.Until(last.began))) {
			s.log.Noticef("Closing existing clients")
			s.releaseGradually(last)
		}
	}
	s.finishDraining(stopSchedule{time.Now(), min(stopTimeout, max(time.Until(end), last.duration/2))})
}

// isLameDuck reports whether the server is in lame duck mode.
func (s *Server) isLameDuck() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state == stateLameDuck
}

// releaseGradually releases the clients in random order, until the last part of lame duck mode begins.
func (s *Server) releaseGradually(last stopSchedule) {
	clients, _ := s.listConnsToRelease()
	rand.Shuffle(len(clients), func(i, j int) { clients[i], clients[j] = clients[j], clients[i] })
	gap, next := min(time.Until(last.began)/time.Duration(max(len(clients), 1)), maxLameDuckPause), time.Now()
	for _, c := range clients {
		if !s.pauseLameDuck(time.Until(next)) {
			return
		}
		s.drainer.Release(c, last.at(reconnectsPercent))
		next = next.Add(gap)
	}
}

// pauseLameDuck waits for d. It returns false at once if lame duck mode is cut short.
func (s *Server) pauseLameDuck(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-s.hurried:
	case <-s.stopping:
	}
	return false
}

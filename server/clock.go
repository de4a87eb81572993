package server

import (
	"time"

	"github.com/midge-nats/midge/internal/base/wall"
)

// handleClockJump logs j, and has everything that depends on the date look at the clock again. [K-2] [K-3]
func (s *Server) handleClockJump(j wall.Jump) {
	if j.Pause > 0 {
		s.log.Warnf("The server did not run for %v: its process was stopped, or the machine was suspended", j.Pause.Round(time.Second))
	}
	switch step := j.Step.Round(time.Second); {
	case step > 0:
		s.log.Warnf("The wall clock was stepped forward by %v, or the machine was suspended for that long", step)
	case step < 0:
		s.log.Warnf("The wall clock was stepped back by %v", -step)
	default:
		return
	}
	s.broker.WallTimers().Reschedule()
	s.revocation.RenewStaples()
	if s.operators != nil {
		s.operators.manager.RecheckActivations()
	}
}

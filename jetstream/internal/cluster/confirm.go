package cluster

import (
	"slices"
	"time"
)

// confirmTimeout bounds ConfirmLead. A leader without a majority steps down sooner.
const confirmTimeout = 3 * time.Second

// confirmation is a call of ConfirmLead that waits.
type confirmation struct {
	question uint64
	result   chan error
}

// ConfirmLead returns nil if this server leads the meta group, and a majority still agrees: it has
// then applied everything that was committed before the call.
func (s *Site) ConfirmLead() error {
	result := make(chan error, 1)
	if err := s.driver.call(func() { s.askMajority(result) }); err != nil {
		return err
	}
	select {
	case err := <-result:
		return err
	case <-time.After(confirmTimeout):
		return ErrNoLeader
	case <-s.driver.stop:
		return errStopped
	}
}

func (s *Site) askMajority(result chan error) {
	if s.group == nil || !s.self.Usable {
		result <- ErrNoLeader
		return
	}
	switch question, err := s.group.ConfirmLead(); {
	case err != nil:
		result <- ErrNoLeader
	case question == 0: // an earlier version cannot be asked
		result <- nil
	default:
		s.list.confirming = append(s.list.confirming, confirmation{question, result})
	}
}

// Confirm implements quorum.Confirmer.
func (l *listMachine) Confirm(question uint64) { l.finishConfirming(question, nil) }

// finishConfirming ends the calls of ConfirmLead up to a question.
func (l *listMachine) finishConfirming(question uint64, err error) {
	l.confirming = slices.DeleteFunc(l.confirming, func(c confirmation) bool {
		if c.question <= question {
			c.result <- err
		}
		return c.question <= question
	})
}

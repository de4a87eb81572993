package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Copies that have applied the same entries have the same content. If a bug or a memory fault changed
// one of them, nobody would notice until it led. So a leader writes its totals into the log, when it
// begins to lead and then each minute, and each copy compares them with its own at that entry. The
// majority is right: a copy that differs from it is set aside and replaced by a new one.

// difference is how a copy differs from the one that led.
type difference struct {
	stream.Difference
	leader  string    // the server
	until   time.Time // when others have had time to compare
	settled bool      // the verdict is final and logged
}

// comparePatience is how long the other copies get to reach the same entry.
const comparePatience = 5 * time.Second

// noteDifference records err if it is an entry.Difference, and returns any other error.
func (m *Member) noteDifference(err error) error {
	var d *stream.Difference
	if !errors.As(err, &d) {
		return err
	}
	leader := m.Leadership().Leader
	m.differs.Store(&difference{Difference: *d, leader: leader, until: time.Now().Add(comparePatience)})
	m.warn("the copy here differs from that of %s, which leads: it has %v, and the other %v", leader, d.Own, d.Leader)
	return nil
}

// answerComparison answers with what this copy had when it was compared with its leader's.
func (m *Member) answerComparison(q *catchup.Question) *catchup.Answer {
	if q.Wrong {
		m.wrong.Store(true)
		return &catchup.Answer{}
	}
	if d := m.differs.Load(); d != nil && d.Index == q.Compared {
		return &catchup.Answer{Compared: true, Differs: &d.Own}
	}
	return &catchup.Answer{Compared: m.Stream.Messages.State().Applied >= q.Compared}
}

// IsWrong reports whether this copy differs from the majority. The server stays a member of the
// group, whose log is not at fault.
func (m *Member) IsWrong() bool { return m.wrong.Load() }

// settleDifference arranges for a copy that differs from the majority to be replaced. One goroutine
// calls it periodically.
func (m *Member) settleDifference() {
	if d := m.differs.Load(); d != nil && !d.settled && time.Now().After(d.until) {
		m.judgeDifference(d)
	}
	switch {
	case !m.wrong.Load() || m.leftOut.Load():
	case m.Leadership().Leads:
		m.Resign()
	default:
		m.leftOut.Store(true)
		m.ended.Store(true)
		m.opt.Ended()
	}
}

// judgeDifference asks the other voters to find out which is wrong, this copy or its leader's.
func (m *Member) judgeDifference(d *difference) {
	voters, asLeader, asThis, silent := 2, 1, 1, 0 // with the two that differ
	for _, c := range m.Copies() {
		if c.Role&raft.Voter == 0 || c.Server == d.leader {
			continue
		}
		voters++
		var a catchup.Answer
		switch err := m.opt.Ask(c.Server, &catchup.Question{Group: m.opt.Group, Compared: d.Index}, &a); {
		case err != nil || !a.Compared:
			silent++
		case a.Differs == nil:
			asLeader++
		case *a.Differs == d.Own:
			asThis++
		}
	}
	switch {
	case 2*asLeader > voters:
		m.warn("most copies are like that of %s: the one here is replaced", d.leader)
		m.wrong.Store(true)
	case 2*asThis > voters:
		m.warn("most copies are like the one here: that of %s is replaced", d.leader)
		if m.opt.Ask(d.leader, &catchup.Question{Group: m.opt.Group, Wrong: true}, new(catchup.Answer)) != nil {
			return // again the next time
		}
	case silent > 0:
		return
	default:
		m.warn("no copy is like most others, and all stay: that of %s serves", d.leader)
	}
	d.settled = true
}

func (m *Member) warn(format string, v ...any) {
	s := m.Stream
	s.Env.Log.Warnf("JetStream stream '%s > %s': %s", s.Env.Account.Name(), s.Name, fmt.Sprintf(format, v...))
}

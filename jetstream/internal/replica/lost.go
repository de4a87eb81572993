package replica

import "time"

const (
	// lostPatience is how long a stream may be without a leader before an event is published.
	lostPatience = 7 * time.Second
	// lostInterval is how often that event is repeated.
	lostInterval = 15 * time.Second
)

// ShouldReportLost reports whether to publish that the stream has had no leader for long. One goroutine
// calls it.
func (m *Member) ShouldReportLost() bool {
	who := m.Leadership()
	if who.Leader != "" || time.Since(who.Since) < lostPatience || time.Since(m.lost) < lostInterval {
		return false
	}
	m.lost = time.Now()
	return true
}

// LacksLeader reports whether this copy has known of no leader for some time.
func (m *Member) LacksLeader(d time.Duration) bool {
	who := m.Leadership()
	return who.Leader == "" && time.Since(who.Since) >= d
}

// IsBehind reports whether this copy has had no leader, or has not been current, for at least d. It
// returns false for a nil Member.
func (m *Member) IsBehind(d time.Duration) bool {
	return m != nil && (m.Leadership().Leader == "" || !m.answering.Load()) && time.Since(m.Leadership().Since) >= d
}

// IsNewlyLost reports whether ShouldReportLost has returned true for the first time since the last leader.
// The same goroutine calls it.
func (m *Member) IsNewlyLost() bool {
	return m.lost.Sub(m.Leadership().Since) < lostPatience+lostInterval
}

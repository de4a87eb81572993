package core

import "time"

// MarkServerSilent records that another server of the cluster has stopped responding, although its routes are open. Its
// members of queue groups are then chosen only as a last resort. Each route is sent a PING, and loses the mark with its
// next PONG. MarkServerSilent does not block.
func (b *Broker) MarkServerSilent(server string) {
	for key := range b.routes.Range {
		if c := key.(*Conn); c.Name() == server && !c.ping.isSilent.Swap(true) {
			c.ping.silence.Store(&silence{began: time.Now()})
			c.Probe()
		}
	}
}

// silence is a time in which a route was marked as silent. ended is zero while it still is.
type silence struct{ began, ended time.Time }

// endSilence is called for each PONG.
func (p *pinger) endSilence() {
	if s := p.silence.Load(); p.isSilent.Swap(false) && s != nil {
		p.silence.CompareAndSwap(s, &silence{s.began, time.Now()})
	}
}

// RecentSilence returns when c was marked as silent, if it still is or has been within the given time.
func (c *Conn) RecentSilence(within time.Duration) (began time.Time, ok bool) {
	s := c.ping.silence.Load()
	if s == nil || (!c.ping.isSilent.Load() && time.Since(s.ended) > within) {
		return time.Time{}, false
	}
	return s.began, true
}

// isLastResort reports whether the queue group member s is chosen only if no other member is available.
func (s *Subscription) isLastResort() bool {
	return s.IsBehindLeafnode() || (s.conn != nil && s.conn.ping.isSilent.Load())
}

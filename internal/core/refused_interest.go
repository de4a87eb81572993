package core

// RefusedInterest holds the subscriptions that the other server of a link has announced, and that the link's
// permissions refuse. That server announces a subscription only once, so a later permission finds it here. The zero
// value is empty. It is not safe for concurrent use.
type RefusedInterest struct{ byKey map[string]*Subscription }

// Add records a refused subscription. The arguments are those of [Conn.AddInterest].
func (r *RefusedInterest) Add(acc *Account, subject, queue, origin, key []byte, weight int) {
	s := newSubscription(acc, nil, subject, queue, key, 0)
	s.origin = newOriginName(string(origin))
	s.weight.Store(int32(max(weight, 1)))
	r.put(s)
}

func (r *RefusedInterest) put(s *Subscription) {
	if r.byKey == nil {
		r.byKey = make(map[string]*Subscription)
	}
	r.byKey[s.sid] = s
}

// Remove forgets the subscription with the given key, if there is one.
func (r *RefusedInterest) Remove(key []byte) { delete(r.byKey, string(key)) }

// Len returns the number of refused subscriptions.
func (r *RefusedInterest) Len() int { return len(r.byKey) }

// FilterInterest applies new permissions to the subscriptions that the other server of a link has announced. It moves
// those that permits refuses to r, and takes those that it allows from r, until the link has limit subscriptions. A
// negative limit is none. The other subscriptions are not touched. The caller keeps the read loop from adding or
// removing interest meanwhile.
func (c *Conn) FilterInterest(r *RefusedInterest, permits func(subject, queue string) bool, limit int) {
	for _, s := range c.Subscriptions() {
		if !permits(s.subject, s.queue) {
			c.Unsubscribe(s)
			r.put(s)
		}
	}
	for key, s := range r.byKey {
		if limit >= 0 && c.SubscriptionCount() >= limit {
			return
		}
		if !permits(s.subject, s.queue) {
			continue
		}
		delete(r.byKey, key)
		err := c.AddInterest(s.acc, []byte(s.subject), []byte(s.queue), []byte(s.origin.String()), []byte(key), int(s.Weight()))
		if err != nil {
			c.broker.log.Debugf("%s - Interest in %q: %v", c, s.subject, err)
		}
	}
}

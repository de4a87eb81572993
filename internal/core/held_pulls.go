package core

// This file has the methods with which the PullKeeper holds pulls, and releases them.

import (
	"bytes"
	"slices"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
)

// HoldPulls holds the client's open pulls whose subjects are selected, and returns them. A pull that is held already is
// left out, and its holder will renew it once more. The caller's function must not use the connection.
func (c *Conn) HoldPulls(selects func(subject []byte) bool) (held []*Pull) {
	c.eachPull(func(p *Pull) {
		if !p.isOpenLocked(mono.Now()) || !selects(p.subject) {
			return
		}
		p.isLostAgain = p.isHeld
		if p.holdLocked() {
			held = append(held, p)
		}
	})
	return held
}

// ListPullSubjects returns the subjects of the client's recent pulls.
func (c *Conn) ListPullSubjects() (subjects []string) {
	if c.Kind().IsClient() {
		c.eachPull(func(p *Pull) { subjects = append(subjects, string(p.subject)) })
	}
	return subjects
}

// HoldPullsForGood holds all pulls of a client that is about to be closed, including its later ones. Release has no
// effect on them.
func (c *Conn) HoldPullsForGood() {
	r := &c.ensureOpenRequests().pulls
	c.outbound.mu.Lock()
	r.isLeaving = true
	c.outbound.mu.Unlock()
	var earlier []*Pull
	c.eachPull(func(p *Pull) {
		p.isHeld = true
		earlier = append(earlier, p)
	})
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	isListed := make(map[*Pull]bool) // the read loop has added those since isLeaving was set
	for _, p := range r.leaving {
		isListed[p] = true
	}
	r.leaving = append(r.leaving, slices.DeleteFunc(earlier, func(p *Pull) bool { return isListed[p] })...)
}

// ListPullsHeldForGood returns the open pulls among those of HoldPullsForGood.
func (c *Conn) ListPullsHeldForGood() []*Pull {
	r, now := &c.ensureOpenRequests().pulls, mono.Now()
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.leaving), func(p *Pull) bool { return !p.isOpenLocked(now) })
}

// eachPull calls f with Outbound.mu held.
func (c *Conn) eachPull(f func(*Pull)) {
	inboxes := slices.DeleteFunc(c.Subscriptions(), func(s *Subscription) bool { return !s.HasPulls() })
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	for _, s := range inboxes {
		for p := s.pulls; p != nil; p = p.next {
			f(p)
		}
	}
}

// PullState describes a held pull.
type PullState struct{ IsOpen, Expires, IsInherited bool }

// State returns the present state of a held pull.
func (p *Pull) State() PullState {
	o := &p.inbox.conn.outbound
	o.mu.Lock()
	defer o.mu.Unlock()
	return PullState{IsOpen: p.isOpenLocked(mono.Now()), Expires: p.expiresAt != 0, IsInherited: p.isInherited}
}

// Release ends the hold. It returns the rest of the pull, or nil, and the caller sends that in the client's name. The
// caller must first have taken the pull back from the consumer.
//
// If another loss was reported meanwhile, the pull stays held and isLostAgain is true. The caller must then take it
// back again.
func (p *Pull) Release() (rest *pullmsg.Rest, isLostAgain bool) {
	c := p.inbox.conn
	r := &c.ensureOpenRequests().pulls
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	switch {
	case r.isLeaving:
		return nil, false
	case p.isLostAgain:
		p.isLostAgain = false
		return nil, true
	}
	p.isHeld, p.isRefused = false, false
	if p.left.Bytes > 0 { // a byte limit cannot be divided, so the rest must fit into one request
		p.left = pullmsg.Size{Msgs: min(p.left.Msgs, p.window.Msgs), Bytes: min(p.left.Bytes, p.window.Bytes)}
	}
	p.latest = p.left
	return p.restLocked(), false
}

// TakeRest ends a pull that is held for good, and returns what was left of it, or nil.
func (p *Pull) TakeRest() *pullmsg.Rest {
	o := &p.inbox.conn.outbound
	o.mu.Lock()
	defer o.mu.Unlock()
	rest := p.restLocked()
	p.left = pullmsg.Size{}
	return rest
}

func (p *Pull) restLocked() *pullmsg.Rest {
	now := mono.Now()
	if !p.isOpenLocked(now) {
		return nil
	}
	rest := &pullmsg.Rest{Subject: string(p.subject), Inbox: p.inbox.subject, Reply: bytes.Clone(p.reply), Window: p.window}
	r := &rest.Request
	*r, _, _ = pullmsg.Decode(p.body) // the consumer has refused an invalid one
	r.Batch, r.MaxBytes = p.left.Msgs, p.left.Bytes
	if p.expiresAt != 0 {
		r.Expires = max(p.expiresAt.Sub(now), 1)
	}
	if r.PinID == "" {
		r.PinID = string(p.pinID)
	}
	return rest
}

package simnet

import (
	"maps"
	"slices"
	"time"
)

// direction identifies the link from one host to another.
type direction struct{ from, to string }

// link carries the bytes of all connections from one host to another.
type link struct {
	direction
	net       *Network
	stalls    int       // the number of stalls in force
	shapes    []*Shape  // all are in force: their delays add up, and the lowest rate applies
	busyUntil time.Time // when the bytes written so far will have left
}

// Shape limits the speed of a link.
type Shape struct {
	Delay          time.Duration // one way
	BytesPerSecond int           // shared by the link's connections; 0 means unlimited
}

func (n *Network) linkLocked(from, to string) *link {
	d := direction{from, to}
	if n.links[d] == nil {
		n.links[d] = &link{direction: d, net: n}
	}
	return n.links[d]
}

// isSilentLocked reports whether nothing arrives over the link for now.
func (l *link) isSilentLocked() bool {
	n := l.net
	return l.stalls > 0 || n.frozen[l.from] > 0 || n.frozen[l.to] > 0 || n.cuts[PairOf(l.from, l.to)] == Silent
}

// sendLocked occupies the link with a packet, and returns when the packet arrives.
func (l *link) sendLocked(bytes int) time.Time {
	var delay, transmission time.Duration
	for _, s := range l.shapes {
		delay += s.Delay
		if s.BytesPerSecond > 0 {
			transmission = max(transmission, time.Duration(bytes)*time.Second/time.Duration(s.BytesPerSecond))
		}
	}
	if now := time.Now(); l.busyUntil.Before(now) {
		l.busyUntil = now
	}
	l.busyUntil = l.busyUntil.Add(transmission)
	return l.busyUntil.Add(delay)
}

// Stall holds back the bytes from one host to another until end is called, and then delivers them. The connections stay
// open, as with TCP over a link that drops all packets for a while.
func (n *Network) Stall(from, to string) (end func()) {
	n.change(func() { n.linkLocked(from, to).stalls++ })
	return func() { n.change(func() { n.linkLocked(from, to).stalls-- }) }
}

// Limit applies a shape to the bytes that one host writes to another, until end is called.
func (n *Network) Limit(from, to string, shape Shape) (end func()) {
	var l *link
	n.change(func() {
		l = n.linkLocked(from, to)
		l.shapes = append(l.shapes, &shape)
	})
	return func() {
		n.change(func() { l.shapes = slices.DeleteFunc(l.shapes, func(s *Shape) bool { return s == &shape }) })
	}
}

// Freeze stalls all links from and to a host until end is called.
func (n *Network) Freeze(ip string) (end func()) {
	n.change(func() { n.frozen[ip]++ })
	return func() { n.change(func() { n.frozen[ip]-- }) }
}

// ResetConns ends all connections between two hosts. The bytes that are under way are lost.
func (n *Network) ResetConns(p Pair) { n.change(func() { n.resetConnsLocked(p) }) }

func (n *Network) resetConnsLocked(p Pair) {
	for _, c := range n.conns {
		if PairOf(c.out.link.from, c.out.link.to) == p {
			c.resetLocked()
		}
	}
}

// Pair is two hosts, in either order.
type Pair struct{ A, B string }

// PairOf returns the pair of two hosts.
func PairOf(a, b string) Pair { return Pair{min(a, b), max(a, b)} }

// CutKind is how two hosts are partitioned.
type CutKind int

// The kinds of cuts.
const (
	Reset  CutKind = iota + 1 // connections end, dials are refused
	Silent                    // packets are lost, and arrive when they are sent again after the cut
)

// Cut partitions two hosts.
func (n *Network) Cut(p Pair, kind CutKind) {
	n.change(func() {
		n.cuts[p] = kind
		if kind == Reset {
			n.resetConnsLocked(p)
		}
	})
}

// Heal ends a cut. What was sent meanwhile arrives.
func (n *Network) Heal(p Pair) { n.change(func() { delete(n.cuts, p) }) }

// IsCut reports whether two hosts are partitioned.
func (n *Network) IsCut(a, b string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cuts[PairOf(a, b)] != 0
}

// Cuts returns the pairs of hosts that are partitioned, in no particular order.
func (n *Network) Cuts() []Pair {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(n.cuts))
}

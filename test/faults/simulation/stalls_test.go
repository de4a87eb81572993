package simulation

import (
	"math/rand/v2"
	"time"
)

// The stalls of all links of one server. Whether its leaders are replaced depends on how long they last.
const (
	stallServer   faultKind = "stall all links"
	stallInbound  faultKind = "stall all inbound links"
	stallOutbound faultKind = "stall all outbound links"
)

// withStalls adds stalls of 1 to 10 s. It has random numbers of its own, so the rest of a seed's plan is the same
// without it.
func (p *plan) withStalls() *plan {
	r := rand.New(rand.NewPCG(p.seed, 3))
	for i := range p.rounds {
		round := &p.rounds[i]
		for range 1 + r.IntN(2) {
			lasts := time.Second + time.Duration(r.Int64N(int64(9*time.Second)))
			kind := pick(r, stallServer, stallInbound, stallOutbound, freeze)
			round.faults = append(round.faults, fault{at: anyTime(r), lasts: lasts, kind: kind, server: r.IntN(p.servers)})
		}
	}
	return p
}

// stallLinks applies one of the faults above.
func (w *world) stallLinks(m *machine, f fault) {
	w.story.note("%s of %s for %v", f.kind, m.name, f.lasts)
	var ends []func()
	for _, peer := range w.machines {
		if peer != m && f.kind != stallInbound {
			ends = append(ends, w.net.Stall(m.ip, peer.ip))
		}
		if peer != m && f.kind != stallOutbound {
			ends = append(ends, w.net.Stall(peer.ip, m.ip))
		}
	}
	w.keep(f, ends...)
}

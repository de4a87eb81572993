package simulation

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/testkit/simnet"
)

// idleDiskLimit is how long a kill waits for the disk operation at which it is due.
const idleDiskLimit = 2 * time.Second

// calmAfter is how long after a fault the servers may still disagree about their leaders. A dial that began during the
// fault times out after three seconds, because the simulated network does not retransmit. The next one follows a second
// later.
const calmAfter = 5 * time.Second

// faultsInForce tracks when the cluster is free of faults.
type faultsInForce struct {
	mu      sync.Mutex
	count   int
	lastEnd time.Time
}

func (f *faultsInForce) add(delta int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count, f.lastEnd = f.count+delta, time.Now()
}

// wasCalmSince reports whether there has been no fault from calmAfter before t until now.
func (f *faultsInForce) wasCalmSince(t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count == 0 && t.Sub(f.lastEnd) >= calmAfter
}

// inject applies a fault, and returns when it is over.
func (w *world) inject(f fault) {
	w.faults.add(1)
	defer w.faults.add(-1)
	m, peer := w.machines[f.server], w.machines[f.peer]
	switch f.kind {
	case stallOneWay:
		w.story.note("the link from %s to %s stalls for %v", m.name, peer.name, f.lasts)
		w.keep(f, w.net.Stall(m.ip, peer.ip))
	case stallBothWays:
		w.story.note("the link between %s and %s stalls for %v", m.name, peer.name, f.lasts)
		w.keep(f, w.net.Stall(m.ip, peer.ip), w.net.Stall(peer.ip, m.ip))
	case stallServer, stallInbound, stallOutbound:
		w.stallLinks(m, f)
	case thinLink, slowLink:
		shape := simnet.Shape{Delay: f.delay, BytesPerSecond: f.bytesPerSecond}
		w.story.note("the link between %s and %s has %+v for %v", m.name, peer.name, shape, f.lasts)
		w.keep(f, w.net.Limit(m.ip, peer.ip, shape), w.net.Limit(peer.ip, m.ip, shape))
	case resetLink:
		w.story.note("the connections between %s and %s are reset", m.name, peer.name)
		w.net.ResetConns(simnet.PairOf(m.ip, peer.ip))
	case freeze, kill, powerFailure:
		if !m.isTaken.CompareAndSwap(false, true) {
			return
		}
		defer m.isTaken.Store(false)
		if f.kind == freeze {
			w.freeze(m, f)
		} else {
			w.killAndRestart(m, f)
		}
	}
}

// keep lets a fault last for its time, and then calls the functions that end it.
func (w *world) keep(f fault, ends ...func()) {
	w.sleep(f.lasts)
	w.story.note("end of: %s, %s", f.kind, w.machines[f.server].name)
	for _, end := range ends {
		end()
	}
}

// freeze stops a server's connections and the clock of its Raft groups. Its other timers keep running, because a bubble
// has only one clock.
func (w *world) freeze(m *machine, f fault) {
	w.story.note("%s freezes for %v", m.name, f.lasts)
	pauseRaft := m.process.Load().Controls.PauseRaft
	pauseRaft(true)
	w.keep(f, w.net.Freeze(m.ip), func() { pauseRaft(false) })
}

func (w *world) killAndRestart(m *machine, f fault) {
	var power *rand.Rand
	if f.kind == powerFailure {
		power = rand.New(rand.NewPCG(f.diskSeed, 0))
	}
	p := m.process.Load()
	p.dieAtDiskOp(f.diskOps[0], power)
	for i := range f.diskOps {
		select {
		case <-p.dead:
		case <-time.After(idleDiskLimit):
			p.die("between disk operations", power)
		}
		w.keep(f)
		if power != nil {
			w.restorePower(p)
		}
		p = m.newProcess(p.diskLeft)
		if i+1 < len(f.diskOps) {
			p.dieAtDiskOp(f.diskOps[i+1], power)
		}
		p.start()
	}
}

// restorePower ends the silence of a machine whose power has failed. It answers the packets of its former connections
// with resets.
func (w *world) restorePower(p *process) {
	w.net.ResetConns(simnet.PairOf(p.ip, clientIP))
	for _, other := range w.machines {
		w.net.ResetConns(simnet.PairOf(p.ip, other.ip))
	}
	p.endSilence()
}

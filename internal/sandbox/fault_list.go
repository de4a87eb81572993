package sandbox

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/sandbox/fault"
)

// maxFaults limits the number of faults, including those that are inactive because they have reached Fault.Count.
const maxFaults = 1000

// Faults is the list of injected faults. A message is hit by at most one of them, the oldest that applies.
type Faults struct {
	seed        uint64
	lostReplies lostReplies

	mu     sync.Mutex // guards the fields below, and the hits and random numbers of each fault
	list   []*addedFault
	lastID int
}

// addedFault is a fault in the list.
type addedFault struct {
	Fault
	effect fault.Effect
	random *rand.Rand // one generator for each fault, so that unrelated traffic does not change which messages are hit
}

// Add adds a fault, which takes effect on all servers at once, and returns it with its id.
func (fs *Faults) Add(f Fault) (Fault, error) {
	if err := cmp.Or(f.validateAction(), f.validateMatchFields()); err != nil {
		return Fault{}, err
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if len(fs.list) == maxFaults {
		return Fault{}, fmt.Errorf("there are already %d faults; remove some first", maxFaults)
	}
	fs.lastID++
	f.ID, f.Hits = fs.lastID, 0
	fs.list = append(fs.list, &addedFault{Fault: f, effect: f.compile(), random: rand.New(rand.NewPCG(fs.seed, uint64(f.ID)))})
	return f, nil
}

// List returns the faults with their hit counts, oldest first. It includes those that have reached Fault.Count.
func (fs *Faults) List() []Fault {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	list := make([]Fault, len(fs.list))
	for i, f := range fs.list {
		list[i] = f.Fault
	}
	return list
}

// Remove removes a fault, and reports whether it existed. Messages that the fault has already hit stay affected.
func (fs *Faults) Remove(id int) bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	before := len(fs.list)
	fs.list = slices.DeleteFunc(fs.list, func(f *addedFault) bool { return f.ID == id })
	return len(fs.list) < before
}

// Clear removes all faults.
func (fs *Faults) Clear() {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.list = nil
}

// reset removes all faults and restarts their numbering. A fault's id seeds its random numbers, so adding the same
// faults again reproduces the same behavior.
func (fs *Faults) reset() {
	fs.lostReplies.clear()
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.list, fs.lastID = nil, 0
}

// faultCandidate describes a message or a delivery that a fault may hit.
type faultCandidate struct {
	conn       *core.Conn // the publisher, or the receiver of a delivery
	subject    string     // as published, or as the receiver sees it
	isDelivery bool
	wantsReply bool // the publisher expects a response, or an MQTT acknowledgement
	traceOnly  bool
}

// choose returns the fault that hits m, or nil if there is none. For a trace-only message, it returns the first fault
// that could hit, and neither counts a hit nor draws a random number.
func (fs *Faults) choose(m faultCandidate) *addedFault {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, f := range fs.list {
		if !f.matches(m) {
			continue
		}
		switch {
		case m.traceOnly:
			return f
		case f.Probability == 0 || f.random.Float64() < f.Probability:
			f.Hits++
			return f
		}
	}
	return nil
}

// matches reports whether the fault could hit m.
func (f *addedFault) matches(m faultCandidate) bool {
	isUsedUp := f.Count != 0 && f.Hits >= f.Count
	switch {
	case isUsedUp, f.Action.hitsDeliveries() != m.isDelivery:
		return false
	case f.Account != "" && f.Account != m.conn.Account().Name():
		return false
	case f.Client != "" && f.Client != m.conn.Name():
		return false
	case f.Action == DropReply && !m.wantsReply:
		return false
	}
	return subject.Matches(m.subject, f.Subject)
}

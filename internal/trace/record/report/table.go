package report

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/core"
)

// Table holds the messages for which an entry server awaits reports.
type Table struct {
	// Immutable after construction.
	exchange *Exchange
	timeout  time.Duration
	// maxTimeout is the limit to which the timeout is extended while reports arrive late. Zero means no extension.
	maxTimeout time.Duration
	// MaxBytes is the memory at which the table refuses new messages. It refuses reports at twice that.
	MaxBytes int

	// Guarded by mu, as are the sets.
	mu             sync.Mutex
	sets           map[uint64]*tableSet
	bytes          int
	charge         memlimit.Records
	lastLateReport time.Time // when a report last arrived that had taken more than a third of the timeout
}

// tableSet is a Set in a Table. Its reports may arrive even before the entry server's own.
type tableSet struct {
	Set
	id         uint64
	assemble   Assembler // nil until the entry server has finished with the message
	timer      *time.Timer
	opened     time.Time
	expired    bool
	overflowed bool // a report arrived, but the table had no space for it
	bytes      int
}

// addSet adds a tableSet for a message whose trace occupies size bytes. It returns nil if the table is full, if
// there is no system account in which reports could arrive, or if the server is shutting down.
func (t *Table) addSet(size int) *tableSet {
	b := t.exchange.Broker
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.bytes+size > memlimit.CapRecords(t.MaxBytes) || b.SystemAccount() == nil || b.IsClosing() {
		return nil
	}
	if t.sets == nil {
		t.sets = make(map[uint64]*tableSet)
	}
	s := &tableSet{id: rand.Uint64(), Set: Set{Reports: make([]*Report, 1, 2)}, opened: time.Now(), bytes: size}
	s.timer = time.AfterFunc(t.timeout, func() {
		p := b.NewPublisher(core.KindSystem)
		t.update(p, s.id, t.expireOrExtendLocked)
		p.EndBatch()
	})
	t.sets[s.id] = s
	t.addBytesLocked(size)
	return s
}

func (t *Table) addBytesLocked(n int) {
	t.bytes += n
	t.charge.Set(int64(t.bytes))
}

// Bytes returns the estimated memory of the messages and reports in the table.
func (t *Table) Bytes() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.bytes
}

// forgetAll forgets all sets without assembling them, and stops their timers.
func (t *Table) forgetAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.sets {
		s.timer.Stop()
	}
	t.sets = nil
	t.addBytesLocked(-t.bytes)
}

// expireOrExtendLocked handles the timeout of s. If late reports are still arriving, the servers are working through a
// backlog that probably includes the reports of s, so s gets more time.
func (t *Table) expireOrExtendLocked(s *tableSet) {
	if time.Since(t.lastLateReport) < t.timeout && time.Since(s.opened) < t.maxTimeout {
		s.timer.Reset(t.timeout)
		return
	}
	s.expired = true
}

// add adds another server's report of the given size to its set, if the table has that set.
func (t *Table) add(p *core.Publisher, r *Report, size int) {
	t.update(p, r.ID, func(s *tableSet) {
		if t.bytes+size > memlimit.CapRecords(t.MaxBytes) {
			// The table is full. Discard the large trace message, but keep the rest of the report, which has the
			// outcome.
			size, r.TraceMessage = size-len(r.TraceMessage), nil
		}
		if s.Has(r.Hop) {
			return
		}
		if t.bytes+size > 2*memlimit.CapRecords(t.MaxBytes) {
			s.overflowed = true
			return
		}
		if time.Since(s.opened) > t.timeout/3 {
			t.lastLateReport = time.Now()
		}
		s.Add(r)
		s.bytes += size
		t.addBytesLocked(size)
	})
}

// update calls change for the set with the given id, if it exists. If that completes the set, it is assembled.
func (t *Table) update(p *core.Publisher, id uint64, change func(*tableSet)) {
	t.mu.Lock()
	s := t.sets[id]
	if s != nil {
		change(s)
	}
	complete := s != nil && s.assemble != nil && (s.Outstanding == 0 || s.expired)
	if complete {
		s.timer.Stop()
		delete(t.sets, id)
		t.addBytesLocked(-s.bytes)
	}
	t.mu.Unlock()
	if complete {
		s.assemble(p, s.Reports, s.Outstanding)
	}
}

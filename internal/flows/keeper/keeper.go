package keeper

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

const (
	// maxBytes is the memory of the steps. With a memory limit they get a share of that, if it is less.
	maxBytes = 16 << 20
	// flowBytes is about the memory that an admitted flow takes outside the steps.
	flowBytes = 512
	// MaxTotals is the number of flows past which Totals counts further ones as flows.Other.
	MaxTotals = 1000
)

// Server is what a Keeper needs to know of its server.
type Server struct {
	Name string
	// Take returns what has happened since its last call.
	Take func() ([]flows.Sample, []flows.Mark)
	// HasClients reports whether there are clients that count. Whatever else counts calls Keeper.Wake.
	HasClients func() bool
	// IsConnected reports whether a connection of this server is open.
	IsConnected func(cid uint64) bool
	// EndOf returns the time up to which an account's past is to be forgotten, or the zero time.
	EndOf func(account string) time.Time
	// ListErasures is drops.History.ListErasures.
	ListErasures func(mark uint64) ([]drops.Erasure, uint64)
	// ListRules returns the paths of an account's imports and mappings.
	ListRules func(account string) []flows.Path
}

// Keeper keeps the flows of a server. It is safe for concurrent use.
type Keeper struct {
	server  Server
	started time.Time

	timerMu    sync.Mutex // guards the fields below
	openStart  time.Time  // of the step under way; zero while nothing happens
	timer      *time.Timer
	sweepTimer *time.Timer // nil unless a sweep is due
	isClosed   bool

	mu          sync.Mutex // guards the fields below
	open        map[string]*openStep
	kept        map[string]steps // by account; the server's own marks are under ""
	lastTake    time.Time
	admission   admission
	conns       map[uint64]client // the open connections that have had a flow
	numConns    map[client]int
	totals      map[flows.Key]*flows.Counts
	records     memlimit.Records
	unsaved     map[string]steps
	erasureMark uint64
	mustErase   bool // the file has steps that are to be forgotten

	fileMu sync.Mutex
	file   *File // nil if there is none; guarded by fileMu

	reportMu sync.Mutex
	work     map[string]*rate.Bucket // the time spent on each account's reports; guarded by reportMu
}

// openStep is what has happened in an account during the step under way.
type openStep struct {
	start, end time.Time
	sum        flows.Sum
}

// New returns a Keeper that has no flows.
func New(s Server) *Keeper {
	k := &Keeper{
		server: s, started: time.Now(), lastTake: time.Now(), admission: newAdmission(),
		open: make(map[string]*openStep), kept: make(map[string]steps), unsaved: make(map[string]steps),
		conns: make(map[uint64]client), numConns: make(map[client]int), totals: make(map[flows.Key]*flows.Counts),
		work: make(map[string]*rate.Bucket),
	}
	k.records.Shed = func(keepBytes int64) {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.fitLocked(int(keepBytes))
	}
	return k
}

// Wake says that there is something to take at the end of this step. It does not block.
func (k *Keeper) Wake() {
	k.timerMu.Lock()
	defer k.timerMu.Unlock()
	if k.openStart.IsZero() {
		k.beginStepLocked(time.Now())
	}
}

// beginStepLocked needs timerMu.
func (k *Keeper) beginStepLocked(now time.Time) {
	start := now.Truncate(flows.Step)
	k.openStart = start
	if k.isClosed {
		return
	}
	k.timer = time.AfterFunc(start.Add(flows.Step).Sub(now), func() {
		k.collect(start)
		k.save(false)
	})
}

// findOpenStep returns the start of the step under way, and whether that is over. If so, the next Wake begins another.
func (k *Keeper) findOpenStep(now, ended time.Time) (start time.Time, isOver bool) {
	k.timerMu.Lock()
	defer k.timerMu.Unlock()
	if k.openStart.IsZero() {
		k.beginStepLocked(now)
	}
	start = k.openStart
	isOver = k.isClosed || start.Equal(ended) || !start.Equal(now.Truncate(flows.Step))
	if isOver {
		k.openStart = time.Time{}
	}
	return start, isOver
}

// Opened implements core.ConnObserver.
func (k *Keeper) Opened(c *core.Conn) {
	if c.Kind().IsClient() {
		k.Wake()
	}
}

// LeftAccount implements core.ConnObserver. It does nothing.
func (k *Keeper) LeftAccount(*core.Account) {}

// Closed implements core.ConnObserver. The client's last counts are still to be taken.
func (k *Keeper) Closed(c *core.Conn, _ protocol.CloseReason) {
	if c.Kind().IsClient() {
		k.Wake()
	}
}

// Collect takes what has been counted.
func (k *Keeper) Collect() { k.collect(time.Time{}) }

// collect takes the start of a step whose timer has fired, or zero. Such a step ends even if the clock was stepped
// back.
func (k *Keeper) collect(ended time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	start, isOver := k.findOpenStep(now, ended)
	if k.server.HasClients() {
		k.Wake()
	}
	k.forgetEndedLocked()
	var erasures []drops.Erasure
	erasures, k.erasureMark = k.server.ListErasures(k.erasureMark) // first, so that the take has what they erase
	samples, marks := k.server.Take()
	for i := range samples {
		// What was counted before the end of an account's history cannot be told from what came after.
		if s := &samples[i]; !k.server.EndOf(s.Key.Account).After(k.lastTake) {
			marks = k.addSampleLocked(s, start, now, marks)
		}
	}
	k.lastTake = now
	for cid, c := range k.conns {
		if k.server.IsConnected(cid) {
			continue
		}
		delete(k.conns, cid)
		if decrement(k.numConns, c) {
			marks = append(marks, c.newMark(flows.MarkVanished, now))
		}
	}
	for _, m := range marks {
		m.Server, m.Time = k.server.Name, earlier(m.Time, start.Add(flows.Step-time.Millisecond))
		k.ensureOpenLocked(m.Account, start).Add(&flows.Report{Marks: []flows.Mark{m}})
	}
	if isOver || len(erasures) > 0 {
		k.finishStepLocked(now)
	}
	k.eraseLocked(erasures)
	if k.mustErase {
		k.Sweep()
	}
}

func (c client) newMark(kind string, now time.Time) flows.Mark {
	return flows.Mark{Time: now, Kind: kind, Account: c.account, Name: c.name, ByUser: c.byUser}
}

// addSampleLocked adds s to the step that begins at start. It appends a mark if the client is new.
func (k *Keeper) addSampleLocked(s *flows.Sample, start, now time.Time, marks []flows.Mark) []flows.Mark {
	key := k.admission.admit(s.Key, now)
	if s.Instance.Server == "" {
		s.Instance.Server = k.server.Name
	}
	if key.Client == flows.Other { // the name may be that of a user, which the key no longer says
		s.Instance = flows.Instance{Name: flows.Other}
	}
	f := flows.Flow{Key: key, Counts: s.Counts, Instances: []flows.InstanceCounts{{Instance: s.Instance, Counts: s.Counts}}}
	k.ensureOpenLocked(key.Account, start).AddFlow(&f)
	k.addTotalLocked(key, &s.Counts)

	cid, c := s.Instance.CID, clientOf(key)
	if _, isKnown := k.conns[cid]; isKnown || cid == 0 || c.name == "" || s.Instance.Server != k.server.Name {
		return marks
	}
	k.conns[cid] = c
	k.numConns[c]++
	if k.numConns[c] > 1 {
		return marks
	}
	return append(marks, c.newMark(flows.MarkAppeared, now))
}

func (k *Keeper) ensureOpenLocked(account string, start time.Time) *flows.Sum {
	if k.open[account] == nil {
		end := start.Add(flows.Step)
		k.open[account] = &openStep{start: earlier(later(start, k.server.EndOf(account)), end.Add(-time.Nanosecond)), end: end}
	}
	return &k.open[account].sum
}

// addTotalLocked leaves out what the monitoring port does not show.
func (k *Keeper) addTotalLocked(key flows.Key, c *flows.Counts) {
	if key.Role == flows.Send {
		key.Subject = ""
	}
	if k.totals[key] == nil && len(k.totals) >= MaxTotals {
		key = key.RestOfAccount()
	}
	if k.totals[key] == nil {
		k.totals[key] = new(flows.Counts)
	}
	k.totals[key].Add(*c)
}

// Totals returns what was counted since the Keeper was made, sorted, and without the subjects that were published to.
func (k *Keeper) Totals() []flows.Flow {
	k.Collect()
	k.mu.Lock()
	defer k.mu.Unlock()
	list := make([]flows.Flow, len(k.totals))
	for i, key := range slices.SortedFunc(maps.Keys(k.totals), flows.Key.Compare) {
		list[i].Key = key
		list[i].Counts.Add(*k.totals[key])
	}
	return list
}

// forgetEndedLocked keeps an account's past from the next tenant of its name.
func (k *Keeper) forgetEndedLocked() {
	for account, l := range k.kept {
		end := k.server.EndOf(account)
		if end.IsZero() {
			continue
		}
		if rest := l.since(end); len(rest) < len(l) {
			k.kept[account], k.mustErase = rest, true
		}
	}
	maps.DeleteFunc(k.open, func(account string, o *openStep) bool { return o.start.Before(k.server.EndOf(account)) })
	maps.DeleteFunc(k.conns, func(_ uint64, c client) bool {
		hasEnded := k.server.EndOf(c.account).After(k.lastTake)
		if hasEnded {
			delete(k.numConns, c)
		}
		return hasEnded
	})
}

func (k *Keeper) finishStepLocked(now time.Time) {
	for account, o := range k.open {
		s := newStep(o.start, o.end, &o.sum)
		k.kept[account] = append(k.kept[account], s)
		k.unsaved[account] = append(k.unsaved[account], s)
	}
	clear(k.open)
	for account, l := range k.kept {
		k.kept[account] = l.age(now)
	}
	k.admission.expire(now, k.server.EndOf)
	k.fitLocked(maxBytes)
}

// fitLocked makes the Keeper fit into room, as far as its steps can give way.
func (k *Keeper) fitLocked(room int) {
	fixed := len(k.admission.lastSeen) * flowBytes
	k.records.Set(int64(fixed + fit(k.kept, max(room-fixed, room/2), time.Now())))
}

// Accounts returns the accounts that have steps.
func (k *Keeper) Accounts() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Collect(maps.Keys(k.kept))
}

// Close ends the step under way, and saves it.
func (k *Keeper) Close() {
	k.timerMu.Lock()
	k.isClosed = true
	for _, t := range []*time.Timer{k.timer, k.sweepTimer} {
		if t != nil {
			t.Stop()
		}
	}
	k.timerMu.Unlock()
	k.Collect()
	k.save(true)
	k.SetFile(nil, false)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.records.Close()
}

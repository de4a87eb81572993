package keeper

import (
	"cmp"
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
	// expiriesPerAge is how often the steps that are too old are dropped within their longest age. Each time, the file
	// is rewritten.
	expiriesPerAge = 16
)

// Server is what a Keeper needs to know of its server.
type Server struct {
	Name string
	// Take passes to add what has been counted since its last call, and returns the marks. It also reports whether it
	// has to be called again even if nobody calls Keeper.Wake.
	Take func(add func([]flows.Sample)) (marks []flows.Mark, isPending bool)
	// MeterBytes returns the memory of what counts.
	MeterBytes func() int
	// ListPresent is core.Broker.ListPresentFlows.
	ListPresent func() map[flows.Key]bool
	// HasConsumer is core.Account.HasConsumer.
	HasConsumer func(account, stream, consumer string) bool
	// MaxAge returns how long the history is kept, or 0 if that has no limit.
	MaxAge func() time.Duration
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

	timerMu     sync.Mutex // guards the fields below
	openStart   time.Time  // of the step under way; zero while nothing happens
	timer       *time.Timer
	sweepTimer  *time.Timer // nil unless a sweep is due
	expiryTimer *time.Timer // for the oldest step; may be nil
	isClosed    bool

	mu          sync.Mutex // guards the fields below
	open        map[string]*openStep
	kept        map[string]steps // by account; the server's own marks are under ""
	lastTake    time.Time
	admission   admission
	conns       map[uint64]client // the open connections that have had a flow
	numConns    map[client]int
	totals      totals
	records     memlimit.Records
	unsaved     map[string]steps
	pasts       map[string]*pasts // what they point to is guarded by reportMu
	numPasts    map[string]int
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
		conns: make(map[uint64]client), numConns: make(map[client]int), totals: make(totals),
		work: make(map[string]*rate.Bucket), pasts: make(map[string]*pasts), numPasts: make(map[string]int),
	}
	k.records.Shed = func(keepBytes int64) {
		k.mu.Lock()
		defer k.mu.Unlock()
		clear(k.pasts)
		clear(k.numPasts)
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

// Opened implements core.ConnObserver. It does nothing.
func (k *Keeper) Opened(*core.Conn) {}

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
	k.forgetEndedLocked(now)
	var erasures []drops.Erasure
	erasures, k.erasureMark = k.server.ListErasures(k.erasureMark) // first, so that the take has what they erase
	k.totals.pruneIfFull(&k.server, now)
	var appeared []flows.Mark
	hasCounts := false
	marks, isPending := k.server.Take(func(samples []flows.Sample) {
		for i := range samples {
			hasCounts = true
			// What was counted before the end of an account's history cannot be told from what came after.
			if s := &samples[i]; !k.server.EndOf(s.Key.Account).After(k.lastTake) {
				appeared = k.addSampleLocked(s, start, now, appeared)
			}
		}
	})
	if hasCounts || isPending { // a fast client's messages are counted for a while without a call of Wake
		k.Wake()
	}
	marks = append(marks, appeared...)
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
	if s.Instance.Server == "" {
		s.Instance.Server = k.server.Name
	}
	f := s.Flow()
	k.admission.admit(f, now)
	if f.Client == flows.Other { // the name may be that of a user, which the key no longer says
		s.Instance = flows.Instance{Name: flows.Other}
		f.Instances[0].Instance = s.Instance
	}
	k.ensureOpenLocked(f.Account, start).AddFlow(f)
	k.totals.add(f, now)

	cid, c := s.Instance.CID, clientOf(f.Key)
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

// maxAge returns how long steps are kept, and how much earlier they may be dropped.
func (k *Keeper) maxAge() (age, slack time.Duration) {
	const longest = flows.Retention + flows.LongestStep
	age = min(cmp.Or(k.server.MaxAge(), longest), longest)
	return age, min(age/expiriesPerAge, flows.LongestStep)
}

// forgetEndedLocked drops the steps that are too old, and keeps an account's past from the next tenant of its name.
func (k *Keeper) forgetEndedLocked(now time.Time) {
	age, slack := k.maxAge()
	oldest := now.Add(slack - age).Truncate(slack)
	for account, l := range k.kept {
		if rest := l.since(later(oldest, k.server.EndOf(account))); len(rest) < len(l) {
			k.kept[account], k.mustErase = rest, true
			k.forgetPastsLocked(account)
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
	k.scheduleExpiryLocked(now)
}

// scheduleExpiryLocked makes a server at rest drop its oldest step in time.
func (k *Keeper) scheduleExpiryLocked(now time.Time) {
	oldest := now
	for _, l := range k.kept {
		oldest = earlier(oldest, l[0].start)
	}
	age, _ := k.maxAge()
	k.timerMu.Lock()
	defer k.timerMu.Unlock()
	if k.expiryTimer != nil {
		k.expiryTimer.Stop()
	}
	if len(k.kept) > 0 && !k.isClosed {
		k.expiryTimer = time.AfterFunc(oldest.Add(age).Sub(now), k.Sweep)
	}
}

// fitLocked makes the Keeper fit into room, as far as its steps can give way.
func (k *Keeper) fitLocked(room int) {
	fixed := len(k.admission.admitted) * flowBytes
	for _, n := range k.numPasts {
		fixed += n * pastBytes
	}
	k.records.Set(int64(k.server.MeterBytes() + fixed + fit(k.kept, max(room-fixed, room/2), time.Now())))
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
	for _, t := range []*time.Timer{k.timer, k.sweepTimer, k.expiryTimer} {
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

package failover

import (
	"maps"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

const (
	// tickInterval is how often a table looks for overdue requests and for lost servers. It is also the resolution of a
	// request's age.
	tickInterval = 250 * time.Millisecond
	// idleTimeout is how long the state of a stream is kept after its last message.
	idleTimeout = 5 * time.Second
)

// table has the held messages and the requests under way of one account. It is the account's core.ResponseObserver, and
// exists only while it is in use.
type table struct {
	// Immutable after construction.
	tracker *Tracker
	account *core.Account

	mu        sync.Mutex // guards the fields below, and the table's streams and requests
	streams   map[string]*streamState
	requests  map[uint64]*request // by the hash of the reply subject
	free      *request            // unused requests, linked by next
	numPulls  int                 // among requests
	lastID    uint64              // of a request or held message
	now       time.Time           // of the latest tick; reading the clock for each request would cost more than tracking it
	numOnline int                 // servers, at the latest tick
	isRetired bool

	recentAcks map[*core.Conn]*ackRing

	heldBytes  int64
	numHolding int // the streams that hold messages back
	// endedInboxes has the inboxes that were told of a change of leader while messages were held, each with lastID at
	// that time.
	endedInboxes map[uint64]uint64
}

// streamState is the part of a table that is about one stream.
type streamState struct {
	table       *table
	info        *core.StreamInfo
	Stream                // as of the latest use of a new info, or of the latest attempt of a check
	usedAt      time.Time // when a message last came
	first, last *request  // the requests under way, oldest first
	overtaken   uint64    // a later publish may have been stored before those up to this id

	holdState
	checkState
}

func newTable(f *Tracker, acc *core.Account) *table {
	return &table{
		tracker: f, account: acc, streams: make(map[string]*streamState), requests: make(map[uint64]*request),
		recentAcks: make(map[*core.Conn]*ackRing), endedInboxes: make(map[uint64]uint64), now: time.Now(), numOnline: f.cluster.CountOnline(),
	}
}

func (t *table) ensureStreamLocked(info *core.StreamInfo) *streamState {
	s := t.streams[info.Name]
	if s == nil {
		s = &streamState{table: t}
		t.streams[info.Name] = s
	}
	if s.info != info {
		s.info = info
		s.describeLocked()
	}
	s.usedAt = t.now
	return s
}

// describeLocked brings s.Stream up to date.
func (s *streamState) describeLocked() {
	id := s.ID
	s.Stream = s.table.tracker.cluster.Describe(s.table.account.Name(), s.info.Name)
	if s.ID != id {
		s.overtaken = s.table.lastID // a new stream does not know the message ids of the old one
	}
}

// addGatewayLocked adds the gateways to the result of findReceivers.
func (s *streamState) addGatewayLocked(to *receivers, k kind, subject []byte) {
	if to.isLive || !s.table.account.HasGatewayInterest(subject) {
		return
	}
	if k == kindPublish && s.IsInCluster {
		to.hasOthers = true
		return
	}
	to.link = nil
	to.isRemote = true
	to.isLive = true
	to.viaGateway = true
}

// run ticks until the table is unused or the tracker is closed.
func (t *table) run() {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-t.tracker.stop:
		}
		if !t.tick() {
			return
		}
	}
}

// tick looks for lost servers and overdue requests, and removes idle state. It reports whether the table is still in
// use.
func (t *table) tick() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	numOnline := t.tracker.cluster.CountOnline()
	isServerLost := numOnline < t.numOnline // one in another cluster need not have had a link to this server
	t.now, t.numOnline = time.Now(), numOnline
	if isServerLost {
		t.doubtAllLocked()
	}
	maps.DeleteFunc(t.recentAcks, func(_ *core.Conn, r *ackRing) bool { return t.now.Sub(r.usedAt) > recentAckAge })
	isBusy := false
	for name, s := range t.streams {
		s.expireRequestsLocked()
		maps.DeleteFunc(s.missing, func(_ uint64, until time.Time) bool { return t.now.After(until) })
		isIdle := t.now.Sub(s.usedAt) >= idleTimeout
		if isIdle && s.first == nil && !s.isChecking {
			delete(t.streams, name)
		}
		isBusy = isBusy || !isIdle
	}
	if !isBusy {
		t.free = nil
	}
	if len(t.streams)+len(t.recentAcks) == 0 || t.tracker.isStopping() {
		t.isRetired = true
		t.tracker.removeTable(t)
	}
	return !t.isRetired
}

func (t *table) doubtAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.doubtAllLocked()
}

func (t *table) doubtAllLocked() {
	t.doubtRecentAcksLocked()
	for _, s := range t.streams {
		s.doubtLocked()
	}
}

// doubtRequestsOver starts a check of each stream that has a request under way on the link c.
func (t *table) doubtRequestsOver(c *core.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.streams {
		for q := s.first; q != nil; q = q.next {
			if q.link == c {
				s.doubtLocked()
				break
			}
		}
	}
}

// response is a message with which this server answers in a stream's place.
type response struct{ reply, header, payload []byte }

func (t *table) send(responses []response) {
	if len(responses) == 0 {
		return
	}
	p := t.tracker.broker.BorrowPublisher()
	defer t.tracker.broker.ReturnPublisher(p)
	for _, r := range responses {
		p.PublishToUserSubject(t.account, r.reply, nil, nil, r.header, r.payload)
	}
}

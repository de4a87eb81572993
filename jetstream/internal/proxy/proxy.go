package proxy

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// Client is the side of a request that faces the client. No method may block. The first three are called with the
// proxy's lock held.
type Client interface {
	// View returns this server's view of the request's stream.
	View() View
	// GuessExecutor returns the server that is probably responsible for the request, or "".
	GuessExecutor(v *View) string
	// IsHopeless reports whether a request that no server has taken so far should fail now.
	IsHopeless(v *View, waited time.Duration) bool
	// Respond sends an executor's response to the client.
	Respond(p *core.Publisher, r *Result)
	// GiveUp responds to a request without an executor.
	GiveUp(p *core.Publisher, g *GivenUp)
	// Refuse responds to a request that was not executed, because too many are open.
	Refuse(p *core.Publisher)
}

// GivenUp is what a proxy knows about a request for which it has found no executor.
type GivenUp struct {
	ID         ID
	View       View // the latest
	MayHaveRun bool // an attempt may have taken effect
}

// Options configure a Proxy. All are required.
type Options struct {
	Server string
	Run    uint64
	Limit  int // of open requests
	// Send sends an attempt to a server, which may be this one, and reports whether there was a connection. It must not
	// block. The publisher is that of the calling goroutine, and may be nil.
	Send func(p *core.Publisher, server string, a *Attempt) bool
	// Servers returns the names of the JetStream servers, whether they are online or not. IsPresent reports whether one
	// is.
	Servers   func() []string
	IsPresent func(server string) bool
	// IsCongested reports whether a server seems silent only because its link is full.
	IsCongested func(server string) bool
	// DeadlineFor returns Attempt.Deadline for a server. It is called with the proxy's lock held.
	DeadlineFor func(server string, timeout time.Duration) int64
}

// Proxy sends requests to their executors until each has a result. It is safe for concurrent use.
type Proxy struct {
	opt Options

	mu       sync.Mutex // guards the fields below, and all lanes and calls
	lastSeq  uint64
	floor    uint64           // no request below it is open
	open     map[uint64]*call // by Seq
	lanes    map[laneKey]*lane
	contacts map[string]contact // by server name
	leaders  map[string]string  // the last executor of each replicated stream, by Raft group
	timer    *time.Timer        // calls tick; nil while no request is open
	isClosed bool

	numRefused    int       // the refused requests that Submit has yet to report
	nextClearance time.Time // when a full proxy next refuses its open requests

	// outbox holds what must be done in order, but without the lock. Only the goroutine that has set isFlushing does
	// it.
	outbox, spareOutbox []outgoing
	isFlushing          bool
}

// contact is what the results of a server have shown.
type contact struct {
	run     uint64
	heardAt time.Time
	bulkAt  time.Time // of the latest result with at least bulkBytes
}

// bulkBytes is the size from which results may delay others on a link noticeably.
const bulkBytes = 32 << 10

// outgoing is an attempt for a server, or else a call that is given up, or else one that is refused.
type outgoing struct {
	server  string
	attempt *Attempt
	client  Client
	givenUp *GivenUp
}

// laneKey identifies the requests that are kept in order.
type laneKey struct {
	caller        rpc.Caller
	owner, stream string
}

// maxKnownLeaders limits the size of Proxy.leaders.
const maxKnownLeaders = 100_000

// New returns a proxy without open requests.
func New(opt Options) *Proxy {
	return &Proxy{
		opt: opt, floor: 1, open: make(map[uint64]*call), lanes: make(map[laneKey]*lane), leaders: make(map[string]string),
		contacts: map[string]contact{opt.Server: {run: opt.Run}},
	}
}

// Submit takes charge of a request. If too many requests are open, it refuses this one and all others, except for
// changes that are under way. The result is the number of refused requests that the caller must report. [J-128]
func (x *Proxy) Submit(p *core.Publisher, q *Request, client Client) (numRefused int) {
	x.mu.Lock()
	defer x.flushAndUnlock(p)
	if x.isClosed {
		return 0
	}
	now := time.Now()
	mayClear := !now.Before(x.nextClearance)
	if len(x.open) < x.opt.Limit {
		x.openCall(q, client, now)
	} else {
		if mayClear {
			x.refuseWaiting(now)
		}
		x.refuse(client)
	}
	if mayClear {
		numRefused, x.numRefused = x.numRefused, 0
	}
	return numRefused
}

// refuseWaiting refuses the open requests that are not under way. If that makes little room, it is not due again for a
// while, so that the next requests do not each cost a search and a report.
func (x *Proxy) refuseWaiting(now time.Time) {
	for _, l := range x.lanes {
		l.refuseWaiting()
	}
	if len(x.open) > x.opt.Limit/2 {
		x.nextClearance = now.Add(checkInterval)
	}
}

func (x *Proxy) refuse(client Client) {
	x.numRefused++
	x.outbox = append(x.outbox, outgoing{client: client})
}

func (x *Proxy) openCall(q *Request, client Client, now time.Time) {
	key := laneKey{q.Caller, q.Owner, q.Stream}
	l := x.lanes[key]
	if l == nil {
		l = &lane{proxy: x, key: key}
		x.lanes[key] = l
	}
	x.lastSeq++
	c := &call{Request: *q, client: client, lane: l, id: ID{x.opt.Run, x.lastSeq}, arrivedAt: now, view: client.View()}
	x.open[c.id.Seq], l.calls = c, append(l.calls, c)
	l.advance(now)
	if x.timer == nil {
		x.timer = time.AfterFunc(tickInterval, x.tick)
	}
}

// HandleResult handles the reply to an attempt. It does not retain the header and body.
func (x *Proxy) HandleResult(p *core.Publisher, r *Result) {
	x.mu.Lock()
	now := time.Now()
	if r.Outcome == undelivered {
		delete(x.contacts, r.From)
	} else {
		x.noteContact(r, now)
	}
	c := x.open[r.Seq]
	if c == nil || r.Run != x.opt.Run {
		x.mu.Unlock()
		return
	}
	mustRespond := c.lane.handleResult(c, r, now)
	c.lane.advance(now)
	if mustRespond {
		// Respond first, because the next attempts may be executed and responded to at once.
		x.mu.Unlock()
		c.client.Respond(p, r)
		x.mu.Lock()
	}
	x.flushAndUnlock(p)
}

func (x *Proxy) noteContact(r *Result, now time.Time) {
	c := contact{run: r.FromRun, heardAt: now, bulkAt: x.contacts[r.From].bulkAt}
	if len(r.Body) >= bulkBytes {
		c.bulkAt = now
	}
	x.contacts[r.From] = c
}

// HasOpenRequests reports whether any request is waiting for its result.
func (x *Proxy) HasOpenRequests() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.open) > 0
}

// Close drops all open requests, and ignores later ones.
func (x *Proxy) Close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.isClosed = true
	clear(x.open)
	clear(x.lanes)
}

// tick is the retry loop.
func (x *Proxy) tick() {
	x.mu.Lock()
	defer x.flushAndUnlock(nil)
	now := time.Now()
	for _, l := range x.lanes {
		l.advance(now)
	}
	if len(x.lanes) == 0 {
		x.timer = nil
		return
	}
	x.timer.Reset(tickInterval)
}

// closeCall forgets a request. Its attempts become void wherever the floor passes it.
func (x *Proxy) closeCall(c *call) {
	delete(x.open, c.id.Seq)
	for x.floor <= x.lastSeq && x.open[x.floor] == nil {
		x.floor++
	}
}

// isReachable reports whether a server may be expected to reply.
func (x *Proxy) isReachable(server string, now time.Time) bool {
	return x.opt.IsPresent(server) || now.Sub(x.contacts[server].heardAt) < 2*busyCheckInterval || x.opt.IsCongested(server)
}

// isBacklogged reports whether a server's replies may be waiting behind others that are still arriving.
func (x *Proxy) isBacklogged(server string, now time.Time) bool {
	return now.Sub(x.contacts[server].bulkAt) < maxSearch || x.opt.IsCongested(server)
}

func (x *Proxy) rememberLeader(group, server string) {
	if len(x.leaders) >= maxKnownLeaders {
		clear(x.leaders)
	}
	x.leaders[group] = server
}

// flushAndUnlock empties the outbox, unless another goroutine is doing so, and releases the lock.
func (x *Proxy) flushAndUnlock(p *core.Publisher) {
	defer x.mu.Unlock()
	if x.isFlushing {
		return
	}
	x.isFlushing = true
	defer func() { x.isFlushing = false }()
	for len(x.outbox) > 0 {
		batch := x.outbox
		x.outbox, x.spareOutbox = x.spareOutbox, nil
		x.sendUnlocked(p, batch)
		clear(batch)
		x.spareOutbox = batch[:0]
	}
}

// sendUnlocked is called with the lock held, and releases it meanwhile.
func (x *Proxy) sendUnlocked(p *core.Publisher, batch []outgoing) {
	x.mu.Unlock()
	defer x.mu.Lock()
	for _, o := range batch {
		switch {
		case o.givenUp != nil:
			o.client.GiveUp(p, o.givenUp)
		case o.client != nil:
			o.client.Refuse(p)
		case !x.opt.Send(p, o.server, o.attempt):
			x.HandleResult(p, &Result{Ticket: o.attempt.Ticket, From: o.server, Outcome: undelivered})
		}
	}
}

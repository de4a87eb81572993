package mqtt

// This file sends requests without blocking, and matches the responses to them.

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
)

// inboxPrefix begins the reply subjects of the server's requests. The server's instance token, a token from chooseLane
// and the request's number follow.
const inboxPrefix = "$MQTT.inbox."

// maxRequests is the maximum number of an account's requests that await a response.
const maxRequests = 1 << 18

// timeoutCheckInterval is the precision of the requests' deadlines.
const timeoutCheckInterval = 50 * time.Millisecond

var (
	errTimeout      = errors.New("JetStream does not respond")
	errNoResponders = errors.New("JetStream is not available")
	errOverloaded   = errors.New("too many requests wait for JetStream")
	errStopped      = errors.New("the server is shutting down")
)

// request is a message to a stream or to the JetStream API.
type request struct {
	stream                   *stream       // the stream that must exist first; may be nil
	subject, header, payload []byte        // must stay valid until sendRequest returns
	deadline                 time.Time     // once the request is registered, guarded by requestTable.mu
	timeout                  time.Duration // starts again with each response to an earlier request; 0 stands for APITimeout
	leaderOf                 string        // for a direct get: the stream whose leader has to serve it
	isWrite                  bool          // the message is to be stored, so the streams of other domains may respond too
	write                    *write        // set if the request is repeated until the stream responds
	inboxShard               byte          // see chooseLane
	// isFinal is called for each response, and reports whether the response ends the request. If it is nil, the first
	// response does.
	isFinal func(m *core.Msg) bool
	// done is called exactly once, with the final response or an error. It may publish on p, and must not block.
	done func(p *core.Publisher, m *core.Msg, err error)
	// copyOf takes the place of done for a message's copy for persistent sessions, which spares each message two
	// closures.
	copyOf *pendingAck

	id uint64
}

func (r *request) finish(p *core.Publisher, m *core.Msg, err error) {
	if r.copyOf != nil {
		r.copyOf.handleCopyResponse(p, m, err)
	} else {
		r.done(p, m, err)
	}
}

// requestTable holds the requests that await a response.
type requestTable struct {
	mu       sync.Mutex
	byID     map[uint64]*request
	lastID   uint64
	checking bool // a goroutine checks the deadlines
	// oldestAnsweredID is the earliest request that has got its response since the last check, or 0.
	oldestAnsweredID uint64

	lastWrites map[writeChain]*request // the end of each chain that has unanswered writes
	keptBytes  int                     // the size of the payloads of the writes that can be repeated
}

func (t *requestTable) find(id uint64) *request {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byID[id]
}

// sendRequest sends a request. Requests for one stream are sent in order, even if they have to wait for the stream.
func (a *account) sendRequest(p *core.Publisher, r *request) {
	if !a.registerRequest(r) {
		r.finish(p, nil, errOverloaded)
		return
	}
	isReady := r.stream == nil || r.stream.ready.Load()
	if isReady && a.publishRequest(p, r) {
		return
	}
	switch {
	case r.stream == nil:
		a.finishRequest(p, r, nil, errNoResponders)
	case !r.stream.addToBacklog(r):
		a.finishRequest(p, r, nil, errOverloaded)
	}
}

// registerRequest assigns an ID to r and adds r to the table. It returns false if the table is full.
func (a *account) registerRequest(r *request) bool {
	t := &a.requests
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.byID) >= maxRequests {
		return false
	}
	if !t.checking {
		t.checking, t.byID = true, make(map[uint64]*request)
		a.server.deps.Broker.Go("mqtt timeouts", a.expireRequests)
	}
	t.lastID++
	r.id, t.byID[t.lastID] = t.lastID, r
	if r.write != nil {
		t.addWriteLocked(r)
	}
	return true
}

// publishRequest publishes r and reports whether anybody received it.
func (a *account) publishRequest(p *core.Publisher, r *request) bool {
	if r.isWrite && !a.admitCopy(r.subject) {
		a.finishRequest(p, r, nil, errCopyDenied)
		return true
	}
	header, buf := r.header, borrowScratch()
	defer buf.release()
	if r.write != nil {
		buf.bytes = a.appendAttemptHeader(buf.bytes, r)
		header = buf.bytes
	}
	m := a.pushMsg(p, r.subject, header, r.payload) // copies the header
	if m == nil {
		return false
	}
	defer p.PopFrame()
	m.SetIntent(core.IntentState)
	reply := append(append(append(buf.bytes[:0], inboxPrefix...), a.server.instance...), '.', 'a'+r.inboxShard, '.')
	buf.bytes = strconv.AppendUint(reply, r.id, 36)
	m.Reply = buf.bytes
	if r.leaderOf != "" {
		m.RequireLeader(r.leaderOf)
	}
	isReceived := p.Publish(m)
	if isReceived && r.write != nil {
		a.requests.markSent(r)
	}
	return isReceived
}

// pushMsg pushes a message of the server's own onto p. It returns nil if the message stack is full.
func (a *account) pushMsg(p *core.Publisher, subject, header, payload []byte) *core.Msg {
	m := p.PushFrame()
	if m != nil {
		m.Account = a.core
		m.From = core.KindAccount
		m.Subject = subject
		m.SetContent(header, payload)
	}
	return m
}

// publish publishes a message for other servers or for JetStream that needs no response.
func (a *account) publish(p *core.Publisher, subject, payload []byte) {
	if m := a.pushMsg(p, subject, nil, payload); m != nil {
		m.SetIntent(core.IntentState)
		p.Publish(m)
		p.PopFrame()
	}
}

func (a *account) handleResponse(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	lastToken := bytes.LastIndexByte(m.Subject, '.') + 1
	if bytes.HasSuffix(m.Subject[:lastToken], []byte("."+rollCallLane+".")) {
		a.handleRollCallAnswer(m)
		return true
	}
	id, err := strconv.ParseUint(string(m.Subject[lastToken:]), 36, 64)
	r := a.requests.find(id)
	if err == nil && r == nil && bytes.HasPrefix(m.Payload(), []byte(`{"type"`)) {
		a.noteLateResponse(id)
	}
	if err != nil || r == nil {
		return true
	}
	// Core keeps clients from responding, but a nats-server passes on what its own clients send.
	if r.isWrite && !(isPubAck(m) && a.isFromOwnDomain(m)) {
		return true
	}
	if !a.requests.repeatIfRefused(r, m) && (r.isFinal == nil || r.isFinal(m)) {
		a.finishRequest(p, r, m, nil)
	}
	return true
}

// noteLateResponse records that the API has responded to a request that had timed out, and so is slow but working.
func (a *account) noteLateResponse(id uint64) {
	a.wasLateAt.Store(mono.Now())
	a.requests.mu.Lock()
	defer a.requests.mu.Unlock()
	a.requests.noteAnsweredLocked(id)
}

func (t *requestTable) noteAnsweredLocked(id uint64) {
	t.oldestAnsweredID = min(cmp.Or(t.oldestAnsweredID, id), id)
}

// isPubAck reports whether m has the form of a stream's response to a write, or is a status without a body.
func isPubAck(m *core.Msg) bool {
	body := m.Payload()
	if len(body) == 0 {
		return bytes.HasPrefix(m.Header(), []byte("NATS/1.0 "))
	}
	return bytes.HasPrefix(body, []byte(`{"stream"`)) || bytes.HasPrefix(body, []byte(`{"error"`))
}

// finishRequest removes r from the table and calls r.finish, unless r has finished already.
func (a *account) finishRequest(p *core.Publisher, r *request, m *core.Msg, err error) {
	t := &a.requests
	t.mu.Lock()
	open := t.byID[r.id] != nil
	delete(t.byID, r.id)
	if open && m != nil {
		t.noteAnsweredLocked(r.id)
	}
	if open && r.write != nil {
		t.removeWriteLocked(r, m)
	}
	t.mu.Unlock()
	if open {
		r.finish(p, m, err)
	}
}

// expireRequests fails the requests whose deadline has passed, and has overdue writes repeated. It runs until the table
// is empty.
func (a *account) expireRequests() {
	for t, more := &a.requests, true; more; {
		running := a.server.sleepUnlessStopped(timeoutCheckInterval)
		var expired []*request
		var overdue []*stream
		now := time.Now()
		t.mu.Lock()
		for _, r := range t.byID {
			a.extendIfQueuedLocked(r, now)
			if !running || now.After(r.deadline) {
				expired = append(expired, r)
			} else if r.mayRepeatLocked(now) && now.After(r.write.repeatAt) && !slices.Contains(overdue, r.stream) {
				overdue = append(overdue, r.stream)
			}
		}
		t.oldestAnsweredID = 0
		more = len(t.byID) > 0
		if !more {
			t.checking = false
			t.byID = nil
			t.lastWrites = nil
		}
		t.mu.Unlock()
		for _, s := range overdue {
			s.repeatWrites()
		}
		for _, r := range expired {
			if r.stream != nil {
				r.stream.ready.Store(false) // the stream may have been deleted
			}
			a.server.withPublisher(func(p *core.Publisher) { a.finishRequest(p, r, nil, errTimeout) })
		}
	}
}

// extendIfQueuedLocked postpones the deadline of r while earlier requests are being answered. JetStream is then busy,
// not down: giving up would refuse a client, and repeating r would add to the load.
func (a *account) extendIfQueuedLocked(r *request, now time.Time) {
	if id := a.requests.oldestAnsweredID; id == 0 || id > r.id {
		return
	}
	if end := now.Add(cmp.Or(r.timeout, a.server.settings.Load().APITimeout)); end.After(r.deadline) {
		r.deadline = end
	}
}

// requestDeadline returns the deadline of a request that is sent now. Streams in this process can only be slow, not
// unreachable, so a client waits longer for them.
func (a *account) requestDeadline() time.Time {
	return time.Now().Add(a.requestTimeout(a.hasOwnStreams.Load()))
}

// requestTimeout returns how long a client waits for JetStream, which may be known to be working.
func (a *account) requestTimeout(isWorking bool) time.Duration {
	timeout := a.server.settings.Load().APITimeout
	if isWorking {
		return max(timeout, maxOutage)
	}
	return timeout
}

// isBusy reports whether JetStream has lately responded late, or requests are waiting for a slot. A spike may fill a
// route, so that even the first response is still to come.
func (a *account) isBusy() bool {
	return isWithin(&a.wasLateAt, maxOutage) || len(a.requestSlots) == cap(a.requestSlots)
}

// extendIfBusy returns the deadline of a request, given its current one. While JetStream is busy, that is at least
// maxOutage after the request began, and after the last late response.
func (a *account) extendIfBusy(deadline time.Time, began mono.Time) time.Time {
	end := time.Now().Add(maxOutage - mono.Since(max(began, a.wasLateAt.Load())))
	if a.isBusy() && end.After(deadline) {
		return end
	}
	return deadline
}

// isWithin reports whether event has been set, and to a time less than d ago.
func isWithin(event *mono.Atomic, d time.Duration) bool {
	at := event.Load()
	return at != 0 && mono.Since(at) < d
}

// awaitWhileBusy waits until done is closed, for as long as JetStream is busy. done may be nil.
func (a *account) awaitWhileBusy(done <-chan struct{}) {
	for done != nil && a.isBusy() && !a.server.isAborted() {
		if a.server.await(done, slowAttemptTimeout) {
			return
		}
	}
}

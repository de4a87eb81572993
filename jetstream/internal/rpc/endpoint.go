package rpc

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/queue"
	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	prefix = core.ReplicationPrefix
	// AnnounceSubject is the subject on which each server announces itself to the other servers every second.
	AnnounceSubject = prefix + "ALL"
	// UsageSubject is the subject on which each server reports the storage usage of its accounts.
	UsageSubject = prefix + "USE"

	groupsSuffix   = ".GROUPS"
	requestSuffix  = ".CALL"
	responseSuffix = ".ANSWER"
)

const (
	// Timeout is how long a server waits for a response. It outlasts a stall, but ends before clients give up.
	Timeout = 4500 * time.Millisecond
	// cancelInterval is how often Call checks whether the response is still wanted.
	cancelInterval = 20 * time.Millisecond
	maxInbox       = 10_000   // capacity of the inbox, in requests
	maxOutbox      = 64 << 10 // capacity of the outbox, in messages
	requestWorkers = 8        // number of goroutines that handle requests
)

// subjectOf returns the subject on which a server receives one kind of message. The kind is a suffix such as
// requestSuffix.
func subjectOf(server, kind string) string { return prefix + token.HashName(server, 16) + kind }

// Options configure an Endpoint. All are required, except ServeInline.
type Options struct {
	Server string // the name of this server
	Broker *core.Broker
	System *core.Account // the system account
	// Serve handles another server's request. Its result is sent as JSON.
	Serve func(p *core.Publisher, c *Request) (any, *api.Error)
	// ServeInline holds handlers by method name, for requests without a body. They run on the goroutine that receives
	// the request and must not block. Because they need no worker, they respond even while all workers are waiting for
	// other servers.
	ServeInline map[string]func() any
}

// Endpoint exchanges messages with the other servers. It is safe for concurrent use.
type Endpoint struct {
	opt     Options
	outbox  *queue.Queue[outgoingMessage]
	inbox   chan *Request
	subs    []*core.Subscription // accessed only by Open, Listen and Close
	stop    chan struct{}
	workers group.Group

	subjects channelSubjects

	mu sync.Mutex // guards the fields below
	// lastID is the ID of the last request. It starts at a random value, so that a late response to a request from
	// before a restart matches no new request.
	lastID          uint64
	pendingRequests map[uint64]chan *response // the requests that wait for a response, by ID
}

type outgoingMessage struct {
	subject string
	payload []byte
}

// Request is a request from one server to another.
type Request struct {
	From   string          `json:"from"`
	ID     uint64          `json:"id,omitempty"` // 0 if nobody waits for a response
	Method string          `json:"what"`
	Body   json.RawMessage `json:"body"`
}

// Decode decodes the body of the request.
func (c *Request) Decode(into any) *api.Error {
	if err := json.Unmarshal(c.Body, into); err != nil {
		return api.ErrBadRequest
	}
	return nil
}

// response is the reply to a Request.
type response struct {
	ID    uint64          `json:"id"`
	Error *api.Error      `json:"error,omitempty"`
	Body  json.RawMessage `json:"body,omitempty"`
}

// NewEndpoint returns an Endpoint. Messages are queued until Open is called.
func NewEndpoint(opt Options) *Endpoint {
	return &Endpoint{
		opt: opt, outbox: queue.New[outgoingMessage](maxOutbox), inbox: make(chan *Request, maxInbox), stop: make(chan struct{}),
		lastID: uint64(rand.Uint32()) << 16, pendingRequests: make(map[uint64]chan *response),
	}
}

// RaftReceiver receives the messages of other servers' Raft groups.
type RaftReceiver interface {
	// Receive queues a message, and retains the slice. If deferProcessing is true, the message stays queued until the
	// caller calls the Work method of the embedded core.DeferredWorker.
	Receive(message []byte, deferProcessing bool) error
	core.DeferredWorker
}

// Open subscribes to the messages of the other servers. It calls onAnnouncement with each message on AnnounceSubject,
// calls onUsage with each message on UsageSubject, and passes Raft messages to g.
func (ep *Endpoint) Open(onAnnouncement, onUsage func(message []byte) error, g RaftReceiver) error {
	alone := func(handle func([]byte) error) func(*core.Publisher, []byte) error {
		return func(_ *core.Publisher, b []byte) error { return handle(b) }
	}
	for _, x := range []struct {
		subject string
		handle  func(*core.Publisher, []byte) error
	}{
		{AnnounceSubject, alone(onAnnouncement)},
		{UsageSubject, alone(onUsage)},
		{subjectOf(ep.opt.Server, groupsSuffix), func(from *core.Publisher, b []byte) error { return g.Receive(b, from.DeferWork(g)) }},
		{subjectOf(ep.opt.Server, requestSuffix), alone(ep.receiveRequest)},
		{subjectOf(ep.opt.Server, responseSuffix), alone(ep.receiveResponse)},
	} {
		if err := ep.subscribe(x.subject, x.handle); err != nil {
			return err
		}
	}
	ep.workers.Go("jetstream send", ep.drainOutbox)
	for range requestWorkers {
		ep.workers.Go("jetstream rpc", ep.serveRequests)
	}
	return nil
}

// Close unsubscribes, sends what is in the outbox, and stops the goroutines.
func (ep *Endpoint) Close() {
	for _, sub := range ep.subs {
		ep.opt.System.RemoveHandler(sub)
	}
	close(ep.stop)
	ep.outbox.Close()
	ep.workers.Wait()
}

// subscribe subscribes to subject, and calls handle with each message that another server sends to it.
func (ep *Endpoint) subscribe(subject string, handle func(from *core.Publisher, payload []byte) error) error {
	sub, err := ep.opt.System.AddHandler(subject, "", func(from *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		// Ignore messages that this server has published itself, such as its own announcement.
		if !m.From.IsLink() {
			return true
		}
		if err := handle(from, bytes.Clone(m.Payload())); err != nil {
			ep.opt.Broker.Log().Debugf("JetStream: message on %s: %v", m.Subject, err)
		}
		return true
	})
	if err == nil {
		ep.subs = append(ep.subs, sub)
	}
	return err
}

// drainOutbox sends the messages in the outbox, in order.
func (ep *Endpoint) drainOutbox() {
	pub := ep.opt.Broker.NewPublisher(core.KindJetStream)
	var batch []outgoingMessage
	for range ep.outbox.Ready() {
		batch = ep.outbox.PopAll(batch)
		for _, o := range batch {
			pub.PublishWithIntent(core.IntentServer, ep.opt.System, []byte(o.subject), nil, nil, o.payload)
		}
		pub.EndBatch()
	}
}

// SendRaftMessage sends a message from this server's Raft groups to those of another server. It bypasses the outbox,
// because a client's publish may be waiting for the message. It is flushed with the batch of p.
func (ep *Endpoint) SendRaftMessage(p *core.Publisher, server string, message []byte) {
	p.PublishWithIntent(core.IntentServer, ep.opt.System, ep.subjects.lookUp(channelAddress{server, groupsSuffix}), nil, nil, message)
}

// Send queues a message for the other servers that subscribe to subject.
func (ep *Endpoint) Send(subject string, message []byte) {
	ep.outbox.Push(outgoingMessage{subject, message})
}

// SendJSON is like Send, but encodes body as JSON.
func (ep *Endpoint) SendJSON(subject string, body any) {
	text, err := json.Marshal(body)
	if err != nil {
		ep.opt.Broker.Log().Errorf("JetStream: message to another server: %v", err)
		return
	}
	ep.Send(subject, text)
}

// ErrNoResponse means that another server did not respond in time.
var ErrNoResponse = errors.New("the other server does not respond")

// Call sends req to another server and waits for the response, which it decodes into resp unless resp is nil. If
// canceled is not nil, Call polls it and gives up as soon as it returns true. It also gives up when the endpoint is
// closed, because no response can arrive then.
func (ep *Endpoint) Call(server, method string, req, resp any, canceled func() bool) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	responded := make(chan *response, 1)
	ep.mu.Lock()
	ep.lastID++
	id := ep.lastID
	ep.pendingRequests[id] = responded
	ep.mu.Unlock()
	defer func() {
		ep.mu.Lock()
		delete(ep.pendingRequests, id)
		ep.mu.Unlock()
	}()
	ep.SendJSON(subjectOf(server, requestSuffix), &Request{From: ep.opt.Server, ID: id, Method: method, Body: body})
	tick := time.NewTicker(cancelInterval)
	defer tick.Stop()
	for deadline := time.Now().Add(Timeout); ; {
		select {
		case x := <-responded:
			if x.Error != nil {
				return x.Error
			}
			if resp == nil {
				return nil
			}
			return json.Unmarshal(x.Body, resp)
		case now := <-tick.C:
			if !now.After(deadline) && (canceled == nil || !canceled()) {
				continue
			}
		case <-ep.stop:
		}
		return fmt.Errorf("ask %q for %q: %w", server, method, ErrNoResponse)
	}
}

// CallAll runs f concurrently for each server, waits for all calls to return, and logs their errors.
func (ep *Endpoint) CallAll(servers []string, f func(server string) error) {
	var wg sync.WaitGroup
	for _, server := range servers {
		wg.Go(func() {
			if err := f(server); err != nil {
				ep.opt.Broker.Log().Debugf("JetStream: %v", err)
			}
		})
	}
	wg.Wait()
}

// Notify sends a request to another server without waiting for a response.
func (ep *Endpoint) Notify(server, method string, req any) error {
	body, err := json.Marshal(req)
	if err == nil {
		ep.SendJSON(subjectOf(server, requestSuffix), &Request{From: ep.opt.Server, Method: method, Body: body})
	}
	return err
}

func (ep *Endpoint) receiveRequest(b []byte) error {
	c := new(Request)
	if err := json.Unmarshal(b, c); err != nil {
		return err
	}
	if serve := ep.opt.ServeInline[c.Method]; serve != nil {
		ep.respond(c, serve(), nil)
		return nil
	}
	select {
	case ep.inbox <- c:
		return nil
	default:
		return errors.New("too many requests are waiting")
	}
}

func (ep *Endpoint) receiveResponse(b []byte) error {
	resp := new(response)
	if err := json.Unmarshal(b, resp); err != nil {
		return err
	}
	ep.mu.Lock()
	defer ep.mu.Unlock()
	if w := ep.pendingRequests[resp.ID]; w != nil {
		// This send cannot block: the channel has a buffer for the single response.
		w <- resp
		delete(ep.pendingRequests, resp.ID)
	}
	return nil
}

// serveRequest handles one request. A panic fails only that request.
func (ep *Endpoint) serveRequest(pub *core.Publisher, c *Request) (body any, err *api.Error) {
	if failed := pub.RunWithRecovery("another server's request", c.Method, func() { body, err = ep.opt.Serve(pub, c) }); failed != nil {
		return nil, api.ErrStreamGeneralError.With(failed)
	}
	return body, err
}

// serveRequests handles the requests of other servers until the endpoint is closed.
func (ep *Endpoint) serveRequests() {
	pub := ep.opt.Broker.NewPublisher(core.KindJetStream)
	for {
		select {
		case c := <-ep.inbox:
			body, err := ep.serveRequest(pub, c)
			pub.EndBatch()
			ep.respond(c, body, err)
		case <-ep.stop:
			return
		}
	}
}

// respond sends the result of a request, if the sender waits for it.
func (ep *Endpoint) respond(c *Request, body any, err *api.Error) {
	if c.ID == 0 {
		return
	}
	resp := &response{ID: c.ID, Error: err}
	if err == nil {
		resp.Body, _ = json.Marshal(body) // every result can be encoded as JSON
	}
	ep.SendJSON(subjectOf(c.From, responseSuffix), resp)
}

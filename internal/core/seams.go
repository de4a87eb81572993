package core

import (
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Peer is the protocol-specific half of a connection. It parses the input. Peers that speak the NATS protocol use
// [OpDispatcher]; MQTT clients implement [MQTTPeer].
type Peer interface {
	// Process handles all complete input in buf, on the connection's read loop. It returns the number
	// of bytes used and how many more it needs; buf is valid only during the call. An error closes the connection; a
	// *protocol.Error is sent to the peer before that.
	Process(buf []byte) (used, need int, err error)
	// Regrant replaces the user's permissions and limits with those of g. The account stays the same.
	Regrant(g *Grant)
	// Closed is called once, after the connection has closed and its subscriptions have been removed.
	Closed(reason protocol.CloseReason)
}

// SubscriptionObserver is notified of changes to all subscriptions. That includes the subscriptions of links, because
// some of those are announced to leafnodes.
type SubscriptionObserver interface {
	// SubscriptionChanged is called when s is added or removed, or when its weight (the number of subscribers that it
	// represents) changes. The delta argument is the number of subscribers gained, or negative for those lost. The
	// account's interest lock is held during the call, so implementations should only call Conn.SendInterest and
	// return.
	SubscriptionChanged(s *Subscription, delta int32)
}

// ControlLineFormatter appends the control line for m to dst, in the syntax of a link's protocol.
type ControlLineFormatter func(dst []byte, m *protocol.LinkMsg) []byte

// Gateways forwards messages to other clusters. The broker's Gateways is nil if no gateways are configured.
type Gateways interface {
	// AddTargets calls p.AddTarget for each other cluster that has interest in m. It ignores the queue groups in the
	// served argument, because they have already received m in this cluster.
	AddTargets(p *Publisher, m *Msg, served []string)
	// ForwardReply forwards m, whose subject is a gateway reply subject, toward the requester's server. If that is
	// this server, it delivers m locally. [gateway.md 8.3]
	ForwardReply(p *Publisher, m *Msg) bool
	// HasInterest reports whether another cluster has a subscriber for subject.
	HasInterest(acc *Account, subject []byte) bool
	// HasSubscription reports whether another cluster has a subscription to exactly this subject in the given queue
	// group. If queue is empty, it looks for a plain subscription.
	HasSubscription(acc *Account, subject []byte, queue string) bool
	// Subscriptions returns the other clusters' subscriptions that match subject, nearest cluster first. If subject is
	// nil, it returns all their subscriptions in acc.
	Subscriptions(acc *Account, subject []byte) []GatewaySubscription
	// AppendInterest is like Subscriptions for one subject, but allocates nothing.
	AppendInterest(dst []sublist.Key, acc *Account, subject []byte) []sublist.Key
	// OutboundLinks returns the connections on which messages may be sent, one for each other cluster.
	OutboundLinks() []*Conn
}

// GatewaySubscription is a subscription that another cluster has announced.
type GatewaySubscription struct{ Cluster, Subject, Queue string }

// Failover carries the messages of clients and leafnodes across a change of their stream's leader. The broker has none
// unless JetStream is clustered. Its methods must not block.
type Failover interface {
	// Steer is called before m is delivered to the subscriptions in r, if m may be for a stream that another server
	// leads, or none.
	Steer(p *Publisher, m *Msg, r *sublist.Result[*Subscription]) Steering
	// NoteAck is called for an acknowledgement without a reply subject whose consumer is not on this server.
	NoteAck(from *Conn, m *Msg)
	// LinkClosing is called when an established link has failed or is being closed.
	LinkClosing(c *Conn)
}

// LinkObserver sees what this server's NATS clients ask over one link. Its methods must not block.
type LinkObserver interface {
	// NoteRequest is called before a message with a reply subject is queued. It must not retain the slices.
	NoteRequest(subject, reply []byte)
	// LinkClosing is called when the link has failed or is being closed.
	LinkClosing()
}

// ResponseObserver sees the messages of an account that may be responses of streams. Its methods must not block.
type ResponseObserver interface {
	// Observe is called for each message that another server has sent, or that this server has made.
	Observe(m *Msg)
	// Awaits reports whether a message on subject would matter to Observe.
	Awaits(subject []byte) bool
	// Forget is called if a request for which Failover.Steer has returned SteerTracked has reached nobody.
	Forget(m *Msg)
}

// Authenticator turns a CONNECT into a Grant.
type Authenticator interface {
	// Authenticate is called on the connection's read loop and may block. If it returns a *protocol.Error, that error
	// is sent to the peer. For any other error the peer is sent an authorization violation. [P-21]
	Authenticate(c *Conn, req *protocol.Connect) (*Grant, error)
}

// ConnObserver is notified when connections open and close, for advisories and monitoring.
type ConnObserver interface {
	// Opened is called when a connection has been authenticated and has received its Grant.
	Opened(c *Conn)
	// LeftAccount is called when a connection moves from acc to another account, or no longer counts in acc.
	LeftAccount(acc *Account)
	// Closed is called once for each connection that NewConn has created, at the end of the connection's cleanup.
	Closed(c *Conn, reason protocol.CloseReason)
}

// LatencyObserver receives the latency measurements of service exports that have latency tracking enabled. Its methods
// are called either on a publisher's goroutine, or on a background goroutine with no lock held, and must not block.
//
type LatencyObserver interface {
	// RequestMeasured is called with the latency that this server has measured for a request, once the request has
	// ended.
	RequestMeasured(m *LatencyMeasurement)
	// ResponseTimed is called when a client of this server has responded to a request whose latency another server
	// measures.
	ResponseTimed(a *TimedResponse)
}

// Interceptor sees the messages of a client that is about to be closed; see Conn.Intercept.
type Interceptor interface {
	// InterceptMsg is called on the client's read loop for each message that the client may publish, except pulls. It
	// reports whether it has dealt with m. If not, m is published as usual.
	InterceptMsg(p *Publisher, m *Msg) (handled bool)
	// InterceptResponse is called in place of the delivery of m to the diverted subscription sub, on the publisher's
	// goroutine.
	InterceptResponse(p *Publisher, sub *Subscription, m *Msg)
}

// Keeper keeps messages for the inboxes of clients that other servers have closed. Its methods must not block.
type Keeper interface {
	// Keep takes a message for an inbox of acc. If isLate is set, no later subscription may get it.
	Keep(acc *Account, id InboxID, m KeptMsg, isLate bool)
	// IsEmpty reports whether nothing is kept. It is called for each new subscription.
	IsEmpty() bool
	// Take removes and returns the messages that an inbox may get before it is subscribed.
	Take(id InboxID) []KeptMsg
	// Forget is called when no later subscription may get what is kept for an inbox of acc.
	Forget(acc *Account, id InboxID)
}

// PullKeeper keeps the pulls of clients open.
type PullKeeper interface {
	// RenewPull is given a held pull that its consumer may have lost. It must not block.
	RenewPull(p *Pull)
}

// MsgHandler receives the messages of an internal subscription. It is called synchronously on the publisher's
// goroutine, so it must not block, and it must copy any part of m that it keeps. It reports whether it accepted the
// message. It is not called for trace-only messages; see WithTraceOnly.
type MsgHandler func(p *Publisher, sub *Subscription, m *Msg) (delivered bool)

// Logger is the logging interface that core needs.
type Logger interface {
	Noticef(format string, v ...any)
	Warnf(format string, v ...any)
	Errorf(format string, v ...any)
	Debugf(format string, v ...any)
	Tracef(format string, v ...any)
}

// Sandbox injects faults into the messages that clients publish, and keeps a record of these messages. The servers of a
// test cluster run in one process and share one Sandbox. An ordinary server has none.
//
// The broker shows it each message as it would show it to a watch, so a server without a Sandbox pays nothing for the
// record. The methods are called on publishers' goroutines, and must copy any part of a Msg that they keep.
type Sandbox interface {
	MarkReader
	// RecordMsg is called for a message that has arrived on c. It may set the Record of its Observation.
	RecordMsg(c *Conn, m *Msg)
	// InterceptPublish is called when a client or link publishes the traced or recorded message m. If done is true,
	// Publish does not deliver m, and returns the second result.
	InterceptPublish(p *Publisher, m *Msg) (done, delivered bool)
	// InterceptDelivery is called before m is queued for the client of sub, under the given subject. If done is true, m
	// is not queued, and refusal is "" or a trace.NotDelivered reason.
	InterceptDelivery(p *Publisher, sub *Subscription, m *Msg, subject []byte) (done bool, refusal string)
	// AwaitInterest waits until all reachable servers know of this server's current subscriptions.
	AwaitInterest()
}

// Valve lets a test stop the input and output of one connection.
type Valve interface {
	// Opened is called once the broker lists the connection.
	Opened()
	// Wait is called after each read and before each blocking write. An error ends the reading or writing.
	Wait() error
	// WrapWriter returns the writer to use for non-blocking writes in place of w.
	WrapWriter(w netx.TryWriter) netx.TryWriter
	// Closing is called when the connection begins to close, before its last data is written.
	Closing()
}

// Witness keeps the evidence that explains why a consumer or a subscriber misses messages. Its methods must not block.
// [I-10]
type Witness interface {
	// NoteDrop is called for a dropped message of an account. to is the connection that has refused m, or nil.
	NoteDrop(p *Publisher, m *Msg, r drops.Reason, to *Conn)
	// NoteUnsent is called with the outbound queue of a client or leafnode that is closed as a slow consumer. It must
	// not retain the blocks, and the caller may hold c's lock.
	NoteUnsent(c *Conn, blocks [][]byte)
	// NoteDeniedSubscription is called when c was refused a subscription to subj. limit is the subscription limit
	// that c has reached, or 0 if its permissions deny subj. The caller may hold c's lock.
	NoteDeniedSubscription(c *Conn, subj, queue string, limit int)
	// NoteAdmission is called when the authenticated connection c has joined its account, or has found it full.
	NoteAdmission(c *Conn, isAdmitted bool)
	// NoteDeparture is called when c has closed, and still has its subscriptions.
	NoteDeparture(c *Conn)
	// NoteUnsubscribe is called when a client has ended a subscription. The caller holds the lock of its connection.
	NoteUnsubscribe(s *Subscription)
	// ForgetClients is called when the account's history ends.
	ForgetClients(acc *Account)
	// NewLinkWitness returns the LinkWitness for the messages of p.
	NewLinkWitness(p *Publisher) LinkWitness
}

// LinkWitness sees the JetStream deliveries and the notices that cross links. It belongs to one publisher.
type LinkWitness interface {
	// NoteArrival is called for a delivery in acc, which may be nil, that has arrived on the publisher's link.
	NoteArrival(acc *Account)
	// NoteReceiver is called before such a delivery is queued for a client's subscription.
	NoteReceiver(sub *Subscription, m *Msg)
	// NoteUnreported is called before a delivery is sent to a server that sends no notices.
	NoteUnreported(m *Msg)
	// ReceiveNotice is called with what the other server has passed to Conn.SendNotice. acc may be nil.
	ReceiveNotice(acc *Account, notice string)
}

// MsgObserver follows one observed message through this server; see [Observation].
type MsgObserver interface {
	// Forward is called for each link that the message is sent over. It must call x.Send, and return the result.
	Forward(x Crossing) (refusal string)
	// Finish is called when this server has finished with the message.
	Finish(p *Publisher)
}

// MarkReader continues on this server what a MsgObserver has begun on another.
type MarkReader interface {
	// ReadMarks is called for a message that has arrived on the link c with marks; see Crossing.AddMarks.
	ReadMarks(c *Conn, m *Msg, marks string)
}

// Watcher runs the watches of a server. [D-20]
type Watcher interface {
	MarkReader
	// UpdateAccount is called when an account is created, and when its imports or mappings have changed. It may call
	// Account.SetSelector, but not create an account.
	UpdateAccount(acc *Account)
	// WatchHiddenTrace is called for a sampled message whose account gets only a trace with the domain's servers
	// hidden. [D-11]
	WatchHiddenTrace(c *Conn, m *Msg)
}

// Selector holds the watches of one account. It selects a message by setting the Watch of its Observation.
type Selector interface {
	// Select is called for a message that has arrived on c. If it returns false, it is not called again for that
	// subject and that user of c.
	Select(c *Conn, m *Msg) (matches bool)
	// SelectRepublished is called for a message that the named stream republishes.
	SelectRepublished(p *Publisher, m *Msg, stream string)
	// SelectDrop is called for each record of Account.RecordDropsOn, perhaps with the locks of a stream held.
	SelectDrop(r drops.Reason, x drops.Record)
	// CountSkipped is called for n messages on subj that have arrived on c right after one that was not selected.
	CountSkipped(c *Conn, subj []byte, n uint64)
}

// WatchedMsg is the MsgObserver of a message that a watch has selected.
type WatchedMsg interface {
	MsgObserver
	// NotePublish is called when the connection of p publishes m, whose reply subject is then final.
	NotePublish(p *Publisher, m *Msg)
}

// TraceDomain decides how much a trace reveals of this server's tracing domain. [D-1]
type TraceDomain interface {
	// Enter is called for a traced message that has arrived on c. It returns nil if no domain concerns the trace, and
	// the headers with which the trace continues.
	Enter(c *Conn, m *Msg, h trace.Headers) (DomainTrace, trace.Headers)
}

// DomainTrace is the state of a trace inside a tracing domain.
type DomainTrace interface {
	// View returns how much the trace reveals.
	View() trace.View
	// Forward sends the message with x.SendWithHop, x.SendUnchanged or x.SendUntraced, and returns the refusal.
	Forward(x Crossing) (refusal string)
	// FinishOpaque is called in place of publishing the completed trace r if the view is trace.ViewOpaque. It must not
	// retain r.
	FinishOpaque(p *Publisher, server *trace.Server, r *trace.Recorder)
}

// ResponseTracer remembers the reply subjects of traced and watched requests, and traces their responses. [I-40] [I-41]
type ResponseTracer interface {
	MarkReader
	// FollowRequest is called when the trace r of a request that has arrived on c begins. timeout is the value of
	// trace.ResponseHeader.
	FollowRequest(c *Conn, m *Msg, r *trace.Recorder, timeout string)
	// DeliverRequest is called before the request m is given to the client or handler of sub. The first result is for
	// the egress, and the second must be called after the delivery. Both may be nil.
	DeliverRequest(sub *Subscription, m *Msg) (_ *trace.Responder, settle func(accepted bool))
	// ForwardRequest is called before a request is sent over a link. It may add marks.
	ForwardRequest(x Crossing)
	// ImportRequest is called before n, the copy that im has made of the request m, is published. It returns what to
	// keep in the import's slot, or nil.
	ImportRequest(im *ServiceImport, n, m *Msg) ImportedRequest
	// RecordResponse is called for a message that its account's AwaitedReplies may have. It reports whether it has
	// started a trace.
	RecordResponse(p *Publisher, m *Msg) (started bool)
	// ImportResponse is called before n, the copy of the response m for the importing account, is published. e may be
	// nil.
	ImportResponse(p *Publisher, n, m *Msg, e ImportedRequest)
	// ForgetRequester is called when c has closed.
	ForgetRequester(c *Conn)
}

// AwaitedReplies holds the reply subjects on which a ResponseTracer awaits a response in one account. [I-43]
type AwaitedReplies interface {
	// MayHave rules out nearly all other subjects, without a lock.
	MayHave(subj []byte) bool
	// AwaitsFrom reports whether a message that c sends on subj would be traced as a response.
	AwaitsFrom(c *Conn, subj []byte) bool
}

// ImportedRequest is a followed request that has passed a service import.
type ImportedRequest interface {
	// TraceLifetime returns how long the trace messages of the response may need to return through the import.
	TraceLifetime() time.Duration
	// HoldTraceSlot passes the function that shortens the life of the slot through which they return.
	HoldTraceSlot(expireWithin func(time.Duration))
	// Forget is called if the request has reached nobody.
	Forget()
}

// ResponseTrace is the MsgObserver of an awaited response. m may be a copy that an import has made.
type ResponseTrace interface {
	MsgObserver
	// NoteDelivery is called with the egress to the client of sub.
	NoteDelivery(sub *Subscription, m *Msg, e trace.Egress)
	// NoteHandled is called when the handler of sub has accepted m.
	NoteHandled(sub *Subscription, m *Msg)
	// NoteDrop is called when m is dropped. to is the intended receiver, or nil.
	NoteDrop(m *Msg, why drops.Reason, to *Conn)
	// NoteDenied is called before NoteDrop if the client c may not publish m.
	NoteDenied(c *Conn, m *Msg)
	// NoteExpired is called before NoteDrop if m has to return through an import that has forgotten the request.
	NoteExpired(m *Msg)
}

package trace

// This file is on the hot path of traced messages.

import (
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// Ingress describes how a message arrived at this server.
type Ingress struct {
	// Kind and CID are those of the ingress connection.
	Kind Kind
	CID  uint64

	// Name is the remote server's name, or the name in a client's CONNECT.
	Name string

	// Account is the account on this server that processes the message.
	Account string

	// Subject is the message's subject as received, before any mapping.
	Subject string
}

// Egress is one attempt to deliver the message to one connection. [T-26] [T-27]
//
// Callers may set all fields, because the Recorder clears those that do not apply to the kind of connection. It keeps
// Subscription and Queue only for clients, and Hop only for links to other servers. It keeps Account only for clients
// and leafnodes, and only if it differs from the ingress account.
type Egress struct {
	Kind Kind
	CID  uint64
	Name string

	// Hop is the hop id of the forwarded message, as returned by NextHop. [T-28]
	Hop string

	// Account is the account of the receiving connection.
	Account string

	// Subscription is the subject of the matching subscription; for a stream import, it is the subject in the
	// exporting account. Queue is the subscription's queue group.
	Subscription, Queue string

	// Error is the reason why the message was not delivered, or a warning about a delivered message. [T-31]
	Error string

	// MQTT is nil unless the receiver is an MQTT client.
	MQTT *MQTT

	// Responder is nil unless the receiver is a client whose response the requester follows.
	Responder *Responder
}

// eventType is the type of a recorded event. It determines which fields of the event struct are used.
type eventType uint8

const (
	ingressEvent eventType = iota
	mappingEvent
	streamExportEvent
	serviceImportEvent
	jetStreamEvent
	egressEvent
)

// event is one recorded event of a trace message. All event types share this flat struct, so that a recorder can keep
// its events in a single slice.
type event struct {
	typ          eventType
	isDropped    bool // see DropByMapping
	connKind     Kind
	cid          uint64
	sinceIngress time.Duration   // time since the ingress
	stream       *JetStreamEvent // the stream's decision; set only for a JetStream event
	mqtt         *MQTT           // set only for the ingress or egress of an MQTT client
	responder    *Responder      // see Egress.Responder

	name, hop, account  string
	subject, queue      string // subject is the message's subject for an ingress, and the subscription's for an egress
	from, to, errorText string // from and to are the subjects before and after a mapping, export or import

	rule *linkRule // see SetLinkRule
}

// Recorder collects the events of one message on one server. [T-17]
//
// It is not safe for concurrent use, except for Hold, Release and the methods of [JetStreamEvent].
type Recorder struct {
	headers Headers
	ingress Ingress
	size    int       // size of the traced message in bytes
	start   time.Time // time of the ingress
	hops    int       // number of hop ids issued by NextHop
	events  []event
	export  *Export   // nil unless this server exports spans for the message
	watch   *Recorder // see SetWatch
	view    View
	fault   string       // see SetFault
	state   any          // see SetState
	refs    atomic.Int32 // reference count; see Hold and Release

	response       *Response // nil unless the message is the response to a traced request
	awaitsResponse bool
	requestState   any // see SetRequestState
}

// recorderPool pools freed Recorders, so that their event slices are reused.
var recorderPool = sync.Pool{New: func() any { return &Recorder{events: make([]event, 0, 8)} }}

// maxPooledEvents is the largest event capacity with which a Recorder is returned to the pool. It keeps a message
// with a huge fan-out from pinning memory.
const maxPooledEvents = 256

// NewRecorder starts the trace of a message and records its ingress event. The caller holds the only reference to the
// recorder. msgSize is the total size of header block and payload in bytes, as received. The now argument must have a
// monotonic clock reading, as the result of time.Now does, because the times of later events are measured from it.
// [T-18]
func NewRecorder(h Headers, in Ingress, msgSize int, now time.Time) *Recorder {
	r := recorderPool.Get().(*Recorder)
	r.headers = h
	r.ingress = in
	r.size = msgSize
	r.start = now
	if in.Kind == Client {
		r.headers.Hop = "" // ignore a hop id that a client sent [T-29]
	}
	r.refs.Store(1)
	r.events = append(r.events, event{
		typ: ingressEvent, connKind: in.Kind, cid: in.CID,
		name: in.Name, account: in.Account, subject: in.Subject,
	})
	return r
}

// Dest returns the subject to publish the trace message on.
func (r *Recorder) Dest() string { return r.headers.Dest }

// Only reports whether the message is trace-only, that is, traced but not delivered to its final recipients.
func (r *Recorder) Only() bool { return r.headers.Only }

// IsExternal reports whether a traceparent header has asked for the trace; see [Headers.External].
func (r *Recorder) IsExternal() bool { return r.headers.External }

// AsksForRoom reports whether a stream should check that it has space for the message within its limits.
func (r *Recorder) AsksForRoom() bool { return r.headers.Room }

// Account returns the ingress account, in which the trace message is to be
// published. [T-35]
func (r *Recorder) Account() string { return r.ingress.Account }

// Fail records that the message was refused on ingress. [T-22]
func (r *Recorder) Fail(text string) {
	r.events[0].errorText = text
	if r.watch != nil {
		r.watch.events[0].errorText = text
	}
}

// SetState attaches the server's own data about the trace to the recorder.
func (r *Recorder) SetState(state any) { r.state = state }

// State returns the value passed to SetState, or nil.
func (r *Recorder) State() any { return r.state }

// Mapping records that an account mapping rewrote the subject of a message from a client or leafnode. The "to" argument
// is the new subject. [T-24]
func (r *Recorder) Mapping(to string) {
	r.addEvent(event{typ: mappingEvent, to: to})
}

// DropByMapping records that the weights of the mapping, which must be the last event, have dropped the message. Only a
// trace with the [DetailHeader] shows that.
func (r *Recorder) DropByMapping() {
	r.events[len(r.events)-1].isDropped = r.headers.Detail
	if r.watch != nil && r.watch != r {
		r.watch.DropByMapping()
	}
}

// StreamExport records that the message crosses into the account of an importing subscriber. The "to" argument is the
// subject in that account. The event must precede the egress of that subscription. [T-49]
func (r *Recorder) StreamExport(account, to string) {
	r.addEvent(event{typ: streamExportEvent, account: account, to: to})
}

// ServiceImport records that the message crosses into the account that owns the service. The "from" argument is the
// subject before the crossing. The "to" argument is the subject after the import's transform and the owning account's
// mappings. [T-47]
func (r *Recorder) ServiceImport(account, from, to string) {
	r.addEvent(event{typ: serviceImportEvent, account: account, from: from, to: to})
}

// JetStream records that a stream received the message. The event is appended immediately, and the stream calls its
// Complete method after deciding whether to store the message. That call may come from another goroutine, provided that
// goroutine holds a reference to the recorder. [T-39]
func (r *Recorder) JetStream(stream string) *JetStreamEvent {
	e := &JetStreamEvent{start: r.start}
	if r.export != nil {
		e.Span = NewSpanID()
		r.export.Streams = append(r.export.Streams, e.Span)
	}
	r.addEvent(event{typ: jetStreamEvent, name: stream, stream: e})
	return e
}

// NextHop returns a new hop id for a copy of the message that is forwarded over a route, leafnode or gateway. The id
// is used up even if the copy is not sent. Unless the view is ViewFull, its last number is random, so that it reveals
// nothing about the path. [T-28] [D-8]
func (r *Recorder) NextHop() string {
	r.hops++
	n := strconv.Itoa(r.hops)
	if r.view != ViewFull {
		const smallest = 100_000_000 // the smallest number with nine digits
		n = strconv.Itoa(smallest + rand.IntN(9*smallest))
	}
	if r.headers.Hop == "" {
		return n
	}
	return r.headers.Hop + "." + n
}

// Events returns the number of events recorded so far, which is also the index that the next event will get.
func (r *Recorder) Events() int { return len(r.events) }

// Forwarded calls fn with the hop id of each egress that successfully forwarded the message to a server that supports
// tracing. It looks only at the events from index start onwards. [T-46]
func (r *Recorder) Forwarded(start int, fn func(hop string)) {
	for i := range r.events[start:] {
		if e := &r.events[start+i]; e.typ == egressEvent && e.hop != "" && e.errorText == "" {
			fn(e.hop)
		}
	}
}

// Egress records one attempt to deliver or forward the message. [T-25] [T-26]
func (r *Recorder) Egress(e Egress) {
	if !e.Kind.isLink() {
		e.Hop = ""
	}
	if e.Kind != Client {
		e.Subscription, e.Queue = "", ""
	}
	if e.Account == r.ingress.Account || (e.Kind != Client && e.Kind != Leaf) {
		e.Account = ""
	}
	r.addEvent(event{
		typ: egressEvent, connKind: e.Kind, cid: e.CID, name: e.Name, hop: e.Hop,
		account: e.Account, subject: e.Subscription, queue: e.Queue, errorText: e.Error, mqtt: e.MQTT, responder: e.Responder,
	})
}

// addEvent sets the time of e and appends e to the events. It reads only the monotonic clock, which is cheaper than
// time.Now and never goes backwards. [T-56]
func (r *Recorder) addEvent(e event) {
	e.sinceIngress = time.Since(r.start)
	r.events = append(r.events, e)
	if w := r.watch; w != nil && w != r && !e.connKind.isLink() {
		w.events = append(w.events, e)
	}
}

// Hold adds a reference to the recorder on behalf of asynchronous work, such as storing the message in a stream. The
// caller must already hold a reference. Each Hold must be matched by one Release. [T-39]
func (r *Recorder) Hold() { r.refs.Add(1) }

// Release drops one reference and reports whether that was the last reference. If so, the caller must publish the trace
// message.
func (r *Recorder) Release() bool { return r.refs.Add(-1) == 0 }

// Free returns the recorder to the pool for reuse, after its trace message was written. Calling Free is
// optional.
func (r *Recorder) Free() {
	if cap(r.events) > maxPooledEvents {
		return
	}
	clear(r.events)
	r.events = r.events[:0]
	r.headers = Headers{}
	r.ingress = Ingress{}
	r.hops = 0
	r.export = nil
	r.watch = nil
	r.view = ViewFull
	r.state = nil
	r.fault = ""
	r.response = nil
	r.awaitsResponse = false
	r.requestState = nil
	recorderPool.Put(r)
}

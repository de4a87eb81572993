package core

import (
	"time"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
)

// Observation is this server's record of a message for observers other than its sender. An observer is a watch, the
// sandbox, or a requester that traces the response.
//
// Observers see events that are hidden from the publisher, and must not change the message, so an Observation has
// its own Recorder. If the publisher traces the message too, Msg.Trace is the publisher's Recorder, which copies
// its events to this one. [D-11] [D-21]
type Observation struct {
	Recorder *trace.Recorder

	// The observers, each of which may be nil. The Finish method of Watch takes ownership of Recorder.
	Response ResponseTrace
	Record   MsgObserver
	Watch    WatchedMsg
	// IsRelayed is set if the watch has selected the message on another server.
	IsRelayed bool

	// Drops names the reasons for which the message was dropped, as in the drop ledger.
	Drops []string
	// WantStreams names the clustered streams that should get the message, on whichever server.
	WantStreams []string
	// IsHandled is set if a service of this server, such as the JetStream API, has accepted the message.
	IsHandled bool
	// Export is this server's span, if it exports the message regardless of a watch.
	Export *trace.Export
	// Summary is set before the observers' Finish, and Receivers is then complete.
	Summary   trace.Summary
	Receivers int
}

// Observation returns the observation of m, or nil if there is none.
func (m *Msg) Observation() *Observation {
	if r := m.Trace.Watch(); r != nil {
		return r.State().(*Observation)
	}
	return nil
}

// Observe returns the observation of m. If there is none, it starts one with the given hop id and the sender in the
// ingress. If m had no Recorder before, and is not the first frame, the caller must pass it to FinishTrace.
func (p *Publisher) Observe(m *Msg, in trace.Ingress, hop string) *Observation {
	if o := m.Observation(); o != nil {
		return o
	}
	in.Subject = string(m.Subject)
	if m.Account != nil {
		in.Account = m.Account.name
	}
	h, start := trace.WatchHeaders(m.Header(), hop), time.Now()
	h.RedactFunc(p.broker.tracePolicy.Load().Redact.HidesInWatch)
	if m.Trace != nil {
		start = m.Trace.Start()
	}
	r := trace.NewRecorder(h, in, m.Size(), start)
	o := &Observation{Recorder: r}
	r.SetWatch(r)
	r.SetState(o)
	if m.Trace != nil {
		m.Trace.SetWatch(r)
	} else {
		m.Trace = r
	}
	return o
}

// listObservers returns the observers in the order in which they are called.
func (o *Observation) listObservers() [3]MsgObserver {
	return [...]MsgObserver{o.Response, o.Record, o.Watch}
}

// deliverToHandler passes m to the handler of an internal subscription. Imports and streams record events. Any other
// handler that accepts the message is a service of the server, and counts as a receiver.
func (o *Observation) deliverToHandler(p *Publisher, h MsgHandler, sub *Subscription, m *Msg) (accepted bool) {
	before := o.Recorder.Events()
	if !h(p, sub, m) {
		return false
	}
	if o.Recorder.Events() == before {
		o.IsHandled = true
	}
	if o.Response != nil {
		o.Response.NoteHandled(sub, m)
	}
	return true
}

// recordDrop records the reason why m was dropped, if m is observed. The last argument is the intended receiver, or
// nil.
func (m *Msg) recordDrop(why drops.Reason, to *Conn) {
	o := m.Observation()
	if o == nil {
		return
	}
	o.Drops = distinct.Append(o.Drops, why.String())
	if o.Response != nil {
		o.Response.NoteDrop(m, why, to)
	}
}

// recordExpectedStream records that the named stream should receive m, if m is observed. If it was first seen on a
// leafnode connection, the stream may have received m earlier.
func (m *Msg) recordExpectedStream(name string) {
	if o := m.Observation(); o != nil && (m.From.IsClient() || o.IsRelayed) {
		o.WantStreams = distinct.Append(o.WantStreams, name)
	}
}

// finish is called when this server has finished with the message.
func (o *Observation) finish(p *Publisher) {
	o.Summary = o.Recorder.Summarize()
	o.Receivers += o.Summary.Receivers
	if o.IsHandled {
		o.Receivers++
	}
	o.Drops = distinct.Append(o.Drops, o.Summary.StreamDrops...)
	for _, f := range o.listObservers() {
		if f != nil {
			f.Finish(p)
		}
	}
	if o.Watch == nil {
		o.Recorder.Free()
	}
}

package sandbox

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/trace"
)

// recordedMsg follows a message of the record through one server. It implements core.MsgObserver.
type recordedMsg struct {
	hooks       *brokerHooks
	observation *core.Observation
	id          uint64 // of its entry
	mayGetFault bool   // a NATS client of this server published the message, and InterceptPublish has not seen it yet
	leftSandbox bool   // the message was sent to a server that will not report
}

// msgOutcome describes how one server has handled a recorded message.
type msgOutcome struct {
	// Events holds the message's deliveries to clients, and the decisions of streams.
	Events []trace.Event
	// Drops and WantStreams are those of the core.Observation.
	Drops, WantStreams []string
	// Accepted is set if the message reached a receiver that Events does not list. That is either a service of this
	// server, such as the JetStream API, or another server that does not report to the sandbox.
	Accepted bool
	// MQTT has the details of an MQTT publish, and is nil for other messages.
	MQTT *trace.MQTT
}

// RecordMsg implements core.Sandbox. It adds m to the record if c is a client and m is not trace-only.
func (h *brokerHooks) RecordMsg(c *core.Conn, m *core.Msg) {
	if !c.Kind().IsClient() || m.HasTraceOnlyHeader() {
		return
	}
	var id uint64
	if c.Name() != ControlClient {
		id = h.Record.add(newMessageEntry(h.server.Name, c, m, h.Clock.Now()))
	}
	// An advance that sees the response must find it in the record, to wait for its outcome.
	h.workers.trackResponse(h.server, c, m)
	if id != 0 {
		h.follow(c, m, id).mayGetFault = c.MQTT() == nil
	}
}

// ReadMarks implements core.Sandbox.
func (h *brokerHooks) ReadMarks(c *core.Conn, m *core.Msg, marks string) {
	if id := mark.Decode(marks).RecordID; id != 0 {
		h.follow(c, m, id)
	}
}

// follow starts to record what this server does with m, which has arrived on c and has the entry id.
func (h *brokerHooks) follow(c *core.Conn, m *core.Msg, id uint64) *recordedMsg {
	o := c.Publisher().Observe(m, c.NewIngress(), "")
	r := &recordedMsg{hooks: h, observation: o, id: id}
	o.Record = r
	return r
}

// findRecorded returns the observer of m, or nil if m is not in the record.
func findRecorded(m *core.Msg) *recordedMsg {
	o := m.Observation()
	if o == nil {
		return nil
	}
	r, _ := o.Record.(*recordedMsg)
	return r
}

// Forward implements core.MsgObserver.
func (r *recordedMsg) Forward(x core.Crossing) string {
	id := x.Link().PeerServerID()
	willReport := r.hooks.FindServer(id) != nil && x.AddMarks(mark.Set{RecordID: r.id}.Encode())
	if willReport {
		r.hooks.Record.update(r.id, func(e *messageEntry) { e.missingReports++ })
	}
	failed := x.Send()
	switch {
	case failed != "" && willReport:
		r.report(msgOutcome{})
	case failed == "" && !willReport:
		r.leftSandbox = true
	}
	return failed
}

// Finish implements core.MsgObserver.
func (r *recordedMsg) Finish(*core.Publisher) {
	o := r.observation
	r.report(msgOutcome{
		Events: o.Recorder.ReceiverEvents(), Drops: o.Drops, WantStreams: o.WantStreams, Accepted: o.IsHandled || r.leftSandbox, MQTT: o.Recorder.IngressMQTT(),
	})
}

func (r *recordedMsg) report(outcome msgOutcome) {
	r.hooks.Record.update(r.id, func(e *messageEntry) { e.addReport(r.hooks.server.Name, outcome) })
}

package core

import (
	"github.com/midge-nats/midge/trace"
)

// Sandbox injects faults into the messages that clients publish, and keeps a record of these messages. The servers of a
// test cluster run in one process and share one Sandbox. An ordinary server has none.
//
// The broker follows a recorded message in the same way as a watched one, so a server without a Sandbox pays nothing
// for the record. The methods are called on publishers' goroutines, and must copy any part of a Msg that they keep.
type Sandbox interface {
	// RecordMsg adds m, which the client c has published, to the record. It returns the id of the entry, or 0 if m is
	// exempt from both the record and faults. One call of Report follows for each entry.
	RecordMsg(c *Conn, m *Msg) (id uint64)
	// ExpectReport tells the sandbox to expect one more call of Report for the entry id, because the entry's message is
	// about to be sent to the given server. It does nothing and returns false if that server is not in the sandbox.
	ExpectReport(id uint64, serverID string) bool
	// Report records in the entry id what this server did with the entry's message.
	Report(id uint64, h MsgOutcome)
	// ChooseFault returns the fault to inject into m, or nil if there is none. id is 0 for a trace-only message, which
	// must leave the faults unchanged.
	ChooseFault(id uint64, c *Conn, m *Msg) *Fault
	// ChooseMQTTFault is like ChooseFault, for a message of the MQTT client c. The message need not be recorded yet.
	// hasAck is true if the client expects an acknowledgement. Package mqtt applies the fault.
	ChooseMQTTFault(c *Conn, subject string, hasAck bool) *Fault
	// RecordFault records that the fault f was injected into the message of the entry id.
	RecordFault(id uint64, f *Fault)
	// InterceptDelivery is called before m is queued for the client c under the given subject, and returns the fault to
	// inject into that delivery, or nil. The fault either drops or delays. Its ID is 0 if the fault has hit the request that m
	// responds to. If isLate is true, a fault has already delayed the delivery, and the result is nil.
	InterceptDelivery(c *Conn, subject []byte, m *Msg, isLate bool) *Fault
	// AwaitInterest waits until all reachable servers know of this server's current subscriptions.
	AwaitInterest()
}

// MsgOutcome describes how one server has handled a recorded message.
type MsgOutcome struct {
	// Events holds the message's deliveries to clients, and the decisions of streams.
	Events []trace.Event
	// Drops names the reasons for which the message was dropped, as in the drop ledger.
	Drops []string
	// WantStreams names the clustered streams that should get the message, on whichever server.
	WantStreams []string
	// Accepted is set if the message reached a receiver that Events does not list. That is either a service of this
	// server, such as the JetStream API, or another server that does not report to the sandbox.
	Accepted bool
	// MQTT has the details of an MQTT publish, and is nil for other messages.
	MQTT *trace.MQTT
}

// recordedMsg is this server's state for a message that is in the sandbox's record.
type recordedMsg struct {
	id          uint64 // 0 if the message is not recorded
	mayGetFault bool   // a NATS client of this server published the message, and Sandbox.ChooseFault has not seen it yet
	forwarded   bool   // the message was sent to another server
	leftSandbox bool   // the message was sent to a server that will not report
}

// SetSandbox puts the broker into a sandbox. Call it before the first connection is created.
func (b *Broker) SetSandbox(s Sandbox) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sandbox = s
	b.updateAllWatchesLocked()
}

// Sandbox returns the broker's sandbox, or nil for an ordinary server.
func (b *Broker) Sandbox() Sandbox { return b.sandbox }

// startSandboxRecord adds m to the sandbox's record, if c is a client and m is not trace-only.
func (c *Conn) startSandboxRecord(m *Msg) {
	if !c.Kind().IsClient() || m.hasTraceOnlyHeader() {
		return
	}
	if id := c.broker.sandbox.RecordMsg(c, m); id != 0 {
		c.attachWatchRecorder(m, &watchedMsg{record: recordedMsg{id: id, mayGetFault: c.mqtt == nil}})
	}
}

// recordSandboxedUpstream starts to record what this server does with m, which another server has entered in the sandbox's
// record with the given id.
func (c *Conn) recordSandboxedUpstream(m *Msg, id uint64) {
	if m.Trace == nil {
		c.attachWatchRecorder(m, new(watchedMsg))
	}
	m.watchState().record.id = id
}

// addSandboxMark marks m as recorded on the link t, and reports whether the sandbox now expects a report from the other
// server.
func (p *Publisher) addSandboxMark(t *linkTarget, m *Msg, id uint64) bool {
	peer := t.conn.tracePeer.Load()
	if peer == nil || !p.broker.sandbox.ExpectReport(id, peer.ServerID) {
		return false
	}
	if !p.addTraceMarks(t, m, traceMarks{recordID: id}) {
		p.broker.sandbox.Report(id, MsgOutcome{})
		return false
	}
	return true
}

// forwardSandboxMsg sends a recorded message over a link. It returns "", or a trace.NotDelivered reason.
func (p *Publisher) forwardSandboxMsg(t *linkTarget, m *Msg, s *watchedMsg) (failed string) {
	marked := p.addSandboxMark(t, m, s.record.id)
	switch failed = p.forwardWatchedMsg(t, m, s); {
	case failed != "" && marked:
		p.broker.sandbox.Report(s.record.id, MsgOutcome{})
	case failed == "":
		s.record.forwarded, s.record.leftSandbox = true, s.record.leftSandbox || !marked
	}
	return failed
}

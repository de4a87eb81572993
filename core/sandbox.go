package core

import (
	"strconv"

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
	// ExpectReport announces one more call of Report for an entry, because its message is about to be sent to the given
	// server. It returns false, and expects nothing, if that server is not in the sandbox.
	ExpectReport(id uint64, serverID string) bool
	// Report adds the way in which this server has handled a message to the message's entry.
	Report(id uint64, h Handling)
	// ChooseFault returns the fault to inject into m, or nil if there is none. id is 0 for a trace-only message, which
	// must leave the faults unchanged.
	ChooseFault(id uint64, c *Conn, m *Msg) *Fault
	// ChooseMQTTFault is ChooseFault for a message of the MQTT client c, which need not be in the record yet. hasAck says
	// whether the client expects an acknowledgement. Package mqtt applies the fault.
	ChooseMQTTFault(c *Conn, subject string, hasAck bool) *Fault
	// RecordFault notes in an entry that f has hit its message.
	RecordFault(id uint64, f *Fault)
	// LosesReply reports whether a message with the given subject is a reply that must not reach the client c.
	LosesReply(c *Conn, subject []byte) bool
}

// Handling describes how one server has handled a recorded message.
type Handling struct {
	// Events holds the message's deliveries to clients, and the decisions of streams.
	Events []trace.Event
	// Drops names the reasons for which the message was dropped, as in the drop ledger.
	Drops []string
	// WantStreams names the clustered streams that should get the message, on whichever server.
	WantStreams []string
	// Accepted is set if a receiver that has no event got the message: a service of the server, such as the JetStream
	// API, or a server to which the record cannot follow the message.
	Accepted bool
	// MQTT has the details of an MQTT publish, and is nil for other messages.
	MQTT *trace.MQTT
}

// recordMarkPrefix, followed by the id of an entry, is the mark of a recorded message on a link.
const recordMarkPrefix = traceMarkPrefix + "R:"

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
	for acc := range b.Accounts() {
		b.assignWatchesLocked(acc)
	}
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

// continueSandboxRecord follows m on this server, if another server of the sandbox has marked m as recorded.
func (c *Conn) continueSandboxRecord(m *Msg) {
	for _, name := range m.Queues {
		text, found := cutPrefix(name, recordMarkPrefix)
		if !found {
			continue
		}
		if id, err := strconv.ParseUint(string(text), markBase, 64); err == nil {
			if m.Trace == nil {
				c.attachWatchRecorder(m, new(watchedMsg))
			}
			m.watchState().record.id = id
		}
	}
}

// addSandboxMark marks m as recorded on the link t, and reports whether the sandbox now expects a report from the other
// server.
func (p *Publisher) addSandboxMark(t *linkTarget, m *Msg, id uint64) bool {
	peer := t.conn.tracePeer.Load()
	if peer == nil || !p.broker.sandbox.ExpectReport(id, peer.ServerID) {
		return false
	}
	if !p.addTraceMark(t, m, recordMarkPrefix+strconv.FormatUint(id, markBase)) {
		p.broker.sandbox.Report(id, Handling{})
		return false
	}
	return true
}

// forwardSandboxMsg sends a recorded message over a link. It returns "", or a trace.NotDelivered reason.
func (p *Publisher) forwardSandboxMsg(t *linkTarget, m *Msg, s *watchedMsg) (failed string) {
	marked := p.addSandboxMark(t, m, s.record.id)
	switch {
	case !s.isOnlyRecorded():
		failed = p.forwardWatchedMsg(t, m, s)
	case m.Trace.Requested():
		failed = p.forwardWithRequestedTrace(t, m)
	default:
		failed = p.sendToTarget(t, m)
	}
	switch {
	case failed != "" && marked:
		p.broker.sandbox.Report(s.record.id, Handling{})
	case failed == "":
		s.record.forwarded, s.record.leftSandbox = true, s.record.leftSandbox || !marked
	}
	return failed
}

// isOnlyRecorded reports whether the message is followed for the sandbox's record alone, and by no watch.
func (s *watchedMsg) isOnlyRecorded() bool { return s.isEntryServer() && len(s.watches) == 0 }

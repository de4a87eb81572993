package sandbox

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
)

// reportTimeout is how long a message counts as pending while a server's report is missing. A later report still
// corrects the outcome.
const reportTimeout = 2 * time.Second

// Estimated memory overheads in bytes: per entry, not counting the message's content, and per receiver.
const (
	entryOverhead    = 512
	receiverOverhead = 128
)

// messageEntry is a message in the record. The slices of msg are only appended to, so a copy of an entry can be read
// without the record's lock.
type messageEntry struct {
	msg            Message   // without Headers, Outcome and Reason, which describe fills in
	header         string    // the header block as published
	sentAt         time.Time // when delivery begins, in real time; in the future while the message is delayed
	missingReports int       // servers that have the message, or were sent it, and have not reported yet
	wantStreams    []string  // see msgOutcome.WantStreams
	accepted       bool      // see msgOutcome.Accepted
	stored         bool      // a stream has stored the message
	undecided      bool      // a stream is holding the message until its batch completes or a leader is elected
}

func newMessageEntry(server string, c *core.Conn, m *core.Msg, now time.Time) *messageEntry {
	e := &messageEntry{header: string(m.Header()), sentAt: time.Now(), missingReports: 1, msg: Message{
		Time: now, Server: server, Account: m.Account.Name(), Subject: string(m.Subject), Reply: string(m.Reply),
		Data: bytes.Clone(m.Payload()), Client: c.Name(), ClientID: c.ID(),
	}}
	if g := c.Grant(); g != nil {
		e.msg.User = cmp.Or(g.UserName, g.User)
	}
	return e
}

// size returns the estimated memory of the entry, in bytes.
func (e *messageEntry) size() int {
	m := &e.msg
	return entryOverhead + len(m.Subject) + len(m.Reply) + len(e.header) + len(m.Data) + receiverOverhead*(len(m.Deliveries)+len(m.Streams))
}

// addReport adds the named server's report.
func (e *messageEntry) addReport(server string, h msgOutcome) {
	m := &e.msg
	e.missingReports--
	e.accepted = e.accepted || h.Accepted
	if h.MQTT != nil {
		m.MQTT, e.stored = h.MQTT, e.stored || len(h.MQTT.Stores()) > 0
	}
	for i := range h.Events {
		ev := &h.Events[i]
		if ev.Type == trace.EgressType {
			m.Deliveries = append(m.Deliveries, Delivery{Server: server, Client: ev.Name, ClientID: ev.CID, Subscription: ev.Subscription, Queue: ev.Queue})
			continue
		}
		m.Streams = append(m.Streams, StreamResult{Server: server, Stream: ev.Stream, Seq: ev.Seq, Duplicate: ev.Duplicate, Error: ev.Error})
		if ev.Error == "" && !ev.Duplicate && !ev.NoInterest {
			e.stored, e.undecided = e.stored || ev.Seq != 0, e.undecided || ev.Seq == 0
		}
	}
	for _, name := range h.Drops {
		e.addDrop(name)
	}
	e.wantStreams = append(e.wantStreams, h.WantStreams...)
	if e.missingReports == 0 && !e.accepted && slices.ContainsFunc(e.wantStreams, e.lacksStreamResult) {
		e.addDrop(drops.StreamNoLeader.String())
	}
}

func (e *messageEntry) addDrop(reason string) {
	if !slices.Contains(e.msg.Drops, reason) {
		e.msg.Drops = append(e.msg.Drops, reason)
	}
}

func (e *messageEntry) lacksStreamResult(name string) bool {
	return !slices.ContainsFunc(e.msg.Streams, func(s StreamResult) bool { return s.Stream == name })
}

// isInFlight reports whether the message is on its way, so that its outcome will be known in a moment.
func (e *messageEntry) isInFlight() bool {
	return e.missingReports > 0 && !e.sentAt.After(time.Now()) && time.Since(e.sentAt) < reportTimeout
}

func (e *messageEntry) outcome() string {
	switch {
	case e.missingReports > 0 && time.Since(e.sentAt) < reportTimeout:
		return Pending
	case e.stored:
		return Stored
	case e.accepted || len(e.msg.Deliveries) > 0:
		return Delivered
	case e.missingReports > 0 || e.undecided || slices.Contains(e.msg.Drops, drops.StreamUnconfirmed.String()):
		return Unknown
	}
	return Dropped
}

// isUndelivered reports whether the message reached nobody, some receiver did not get it, or a fault dropped its reply.
func (e *messageEntry) isUndelivered() bool {
	return e.missingReports > 0 || e.outcome() == Dropped || e.msg.Fault == DropReply || slices.ContainsFunc(e.msg.Drops, drops.IsLoss)
}

// toMessage returns the complete Message, which shares no mutable memory with the entry.
func (e *messageEntry) toMessage() Message {
	m := e.msg
	m.Data = bytes.Clone(m.Data)
	m.Deliveries = slices.Clone(m.Deliveries)
	m.Streams = slices.Clone(m.Streams)
	m.Drops = slices.Clone(m.Drops)
	m.Headers, m.Outcome = parseHeaders(e.header), e.outcome()
	if m.MQTT != nil {
		m.MQTT = new(*m.MQTT)
		m.MQTT.Drop, m.MQTT.End = "", time.Time{} // only watches use these fields
	}
	var reasons []string
	if m.Fault != "" {
		reasons = append(reasons, describeFault(m.FaultID, m.Fault))
	}
	if m.Fault == DropReply {
		reasons[0] += " discards its reply"
	}
	for _, name := range m.Drops {
		if m.Fault == "" || name != drops.InjectedFault.String() {
			reasons = append(reasons, fmt.Sprintf("%s (%s)", drops.Explain(name), name))
		}
	}
	for _, s := range m.Streams {
		if s.Error != "" {
			reasons = append(reasons, fmt.Sprintf("stream %q: %q", s.Stream, s.Error))
		}
	}
	if e.undecided {
		reasons = append(reasons, "a stream has kept it for the end of its batch or for a new leader")
	}
	if e.missingReports > 0 && m.Outcome != Pending {
		reasons = append(reasons, "a server that it was sent to has not confirmed it")
	}
	m.Reason = strings.Join(reasons, "; ")
	return m
}

// parseHeaders returns the fields of a header block, or nil if it has none. Names keep their case.
func parseHeaders(block string) (headers map[string][]string) {
	_, fields, _ := strings.Cut(block, "\n")
	for line := range strings.Lines(fields) {
		if name, value, ok := strings.Cut(line, ":"); ok {
			if headers == nil {
				headers = make(map[string][]string)
			}
			headers[name] = append(headers[name], strings.TrimSpace(value))
		}
	}
	return headers
}

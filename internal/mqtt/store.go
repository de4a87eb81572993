package mqtt

// This file stores copies of a published message in the streams for retained messages and sessions.
//

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/pubsub/topic"
	"github.com/midge-nats/midge/protocol"
)

// The headers that a server adds to its writes.
const (
	msgIDHeader = "Nats-Msg-Id"
	// connectionHeader has the hash of the client ID and the token of the connection that published a retained message.
	// Only connections with a will set it, on a server with links.
	connectionHeader = "Midge-Connection"
)

// storeAndDeliver writes a message to the streams that need it, and delivers it to the connected subscribers. m is its
// NATS form and in its MQTT form. If ack is nil, nothing is stored. Hot path.
func (a *account) storeAndDeliver(p *core.Publisher, m *core.Msg, in *message, ack *pendingAck) (isDropped bool) {
	if ack == nil || m.IsTraceOnly() {
		return !p.Publish(m)
	}
	// Store before delivering, so that a concurrent SUBSCRIBE either reads a retained message from the stream or
	// receives it live.
	taken := a.takeShares(p, m, in.qos)
	a.storeForSessionsAndRetain(p, in, ack, "", taken)
	m.SetTakenMQTTShares(taken)
	if a.storesNoCopies() && a.server.settings.Load().HasLinks {
		m.AddMQTTImportedHeader() // another server may have streams, and would wait for the copy
	}
	if p.PublishAllowingNoInterest(m) {
		ack.setUnwanted(m)
	}
	return false // ack decides that, when the streams have responded
}

// takeShares returns the shared subscriptions that get m live instead of its copy; see core.Publisher.TakeMQTTShares.
func (a *account) takeShares(p *core.Publisher, m *core.Msg, qos byte) []byte {
	if qos == 0 || a.storesNoCopies() || isInternalSubject(m.Subject) {
		return nil
	}
	return p.TakeMQTTShares(m)
}

// storesNoCopies reports whether the account is known to have no stream for the messages of sessions.
func (a *account) storesNoCopies() bool { return !a.hasPersistence() || a.messages.isRefused.Load() }

// storeForSessionsAndRetain writes m to the streams that need it: the stream of retained messages, the stream for
// sessions, or both. If msgID is not empty, the stream for sessions uses it to discard duplicates. taken is from
// takeShares.
func (a *account) storeForSessionsAndRetain(p *core.Publisher, m *message, ack *pendingAck, msgID string, taken []byte) {
	if isInternalSubject(m.subject) { // a mapping has changed the subject to one under $MQTT
		return
	}
	if !a.hasPersistence() {
		if m.retain {
			ack.refuseRetain()
		}
		return
	}
	if m.retain {
		a.retain(p, m, ack)
	}
	if m.qos == 0 {
		return
	}
	if ack.will != nil {
		ack.will.copy, ack.will.taken = new(m.clone()), taken
		msgID = ack.will.msgID()
	}
	a.storeCopy(p, m, ack, msgID, taken)
}

// storeCopy writes m to the stream for sessions. Hot path.
func (a *account) storeCopy(p *core.Publisher, m *message, ack *pendingAck, msgID string, taken []byte) {
	ack.remaining.Add(1)
	r := a.newCopyRequest(m, msgID, taken)
	r.isWrite, r.copyOf = true, ack
	if a.server.settings.Load().HasLinks { // nothing is lost within a server
		r.write = ack.newWrite(p)
		r.write.hasID = msgID != ""
	}
	a.sendRequest(p, r)
}

// newCopyRequest returns the request that stores m if a session wants it. Hot path.
func (a *account) newCopyRequest(m *message, msgID string, taken []byte) *request {
	b := append(append(make([]byte, 0, 48+len(m.subject)+len(m.header)), a.messages.prefix...), m.subject...)
	h := appendHeader(startHeaderBlock(b[len(b):], m.qos, false), protocol.IfWantedHeader, "true")
	if msgID != "" {
		h = appendHeader(h, msgIDHeader, msgID)
	}
	if taken != nil {
		h = appendHeader(h, protocol.MQTTTakenHeader, taken)
	}
	return &request{stream: a.messages, subject: b, header: finishHeaderForStorage(h, m.header), payload: m.payload, deadline: a.messageDeadline()}
}

// handleCopyResponse completes the write of a message's copy for sessions.
func (k *pendingAck) handleCopyResponse(p *core.Publisher, m *core.Msg, err error) {
	seq, err := parseWriteResult(m, err)
	if errors.Is(err, errStreamNotCreated) { // without the stream there is no consumer, so no session misses the message
		err = nil
	}
	k.stored = seq != 0
	if k.will != nil {
		k.will.copyErr = err
	}
	k.handleStoreResult(p, err)
}

// newWrite returns the state for a write of the message that k acknowledges, which is being published on p.
func (k *pendingAck) newWrite(p *core.Publisher) *write {
	if k.conn == nil {
		return &write{chain: writeChain{publisher: p}}
	}
	w := k.conn.newWrite()
	if k.will != nil {
		w.isObsolete = k.will.isObsolete
	}
	return w
}

// retain replaces or removes the retained message of m's subject.
func (a *account) retain(p *core.Publisher, m *message, ack *pendingAck) {
	ack.retained = true
	ack.remaining.Add(1)
	if w := ack.will; w != nil && w.isConditional && m.retain {
		w.retained = new(m.clone())
		w.storeRetained(p, func(p *core.Publisher) { ack.complete(p, nil) })
		return
	}
	extraHeaders := ""
	c := ack.conn
	precedesWill := c != nil && c.pendingWill != nil && ack.will == nil
	if precedesWill && a.server.settings.Load().HasLinks {
		extraHeaders = connectionHeader + ":" + c.hash + " " + c.token + crlf
	}
	r := a.newRetainRequest(m, extraHeaders)
	r.write = ack.newWrite(p)
	if ack.will != nil && m.retain {
		a.storeRetained(p, r, ack.will.retryIfStorageFull(m, ack.handleStoreResult))
		return
	}
	a.storeRetained(p, r, ack.handleStoreResult)
}

// storeRetained sends a request from newRetainRequest, and calls done with the result.
func (a *account) storeRetained(p *core.Publisher, r *request, done func(p *core.Publisher, err error)) {
	responded, removes := make(chan struct{}), len(r.payload) == 0
	a.storeInStream(p, r, func(p *core.Publisher, seq uint64, err error) {
		if removes && err == nil {
			a.deleteRetained(p, seq)
		}
		close(responded)
		done(p, ignoreCodes(err, codeWrongLastMsgID)) // the publisher's next message has replaced this one; see appendAttemptHeader
	})
	a.lastRetain.Store(&responded)
}

// newRetainRequest returns the request that stores m as retained. For an empty payload it stores a removal marker,
// because a purge through the API could be reordered with other writes.
func (a *account) newRetainRequest(m *message, extraHeaders string) *request {
	flags := strconv.Itoa(int(packet.PublishFlags(m.qos, true)))
	if len(m.payload) == 0 {
		flags = "-" + flags
	}
	name := bytes.Map(func(r rune) rune { return max(r, ' ') }, topic.AppendFromSubject(nil, m.subject)) // only nats-server reads it
	h := appendHeader([]byte(headerStart+extraHeaders), retainedTopicHeader, name)
	h = appendHeader(appendHeader(h, retainedFlagsHeader, flags), retainedOriginHeader, a.server.origin)
	return &request{
		stream: a.retained, subject: append([]byte(a.retained.prefix), m.subject...), header: finishHeaderForStorage(h, m.header.withoutRetain()),
		payload: m.payload, deadline: a.messageDeadline(),
	}
}

// deleteRetained deletes a removal marker or an expired retained message, without waiting. If that fails or the API is
// busy, the next subscriber that reads the message tries again.
func (a *account) deleteRetained(p *core.Publisher, seq uint64) {
	select {
	case a.requestSlots <- struct{}{}:
	default:
		return
	}
	a.sendRequest(p, &request{
		subject: a.apiSubject("STREAM.MSG.DELETE." + a.retained.name), payload: fmt.Appendf(nil, `{"seq":%d,"no_erase":true}`, seq),
		deadline: a.requestDeadline(), done: func(*core.Publisher, *core.Msg, error) { <-a.requestSlots },
	})
}

// storeInStream publishes r to its stream, and calls done with the message's sequence or an error.
func (a *account) storeInStream(p *core.Publisher, r *request, done func(p *core.Publisher, seq uint64, err error)) {
	r.isWrite = true
	if !a.server.settings.Load().HasLinks {
		r.write = nil // nothing is lost within a server
	}
	r.done = func(p *core.Publisher, m *core.Msg, err error) {
		seq, err := parseWriteResult(m, err)
		done(p, seq, err)
	}
	a.sendRequest(p, r)
}

// parseWriteResult returns the sequence of a write that has ended with the response m, or with err.
func parseWriteResult(m *core.Msg, err error) (seq uint64, _ error) {
	if err == nil {
		seq, err = parsePubAck(m.Payload())
	}
	if err != nil {
		if _, _, isFenced := parseFenceRefusal(err); isFenced {
			err = errSuperseded
		}
	}
	return seq, err
}

// newSessionHeaderBlock begins the header block for a write of session state. It adds a header that keeps the streams
// of other JetStream domains from storing the write. The account must already have read from a stream, so that its
// domain is known.
func (a *account) newSessionHeaderBlock() []byte {
	return appendHeader([]byte(headerStart), protocol.IfDomainHeader, cmp.Or(*a.streamDomain.Load(), "_"))
}

// isFromOwnDomain reports whether the acknowledgement m may be from this domain's stream. The streams of other domains
// have the same subjects, and respond too. An error response does not name its domain, so it is always accepted.
func (a *account) isFromOwnDomain(m *core.Msg) bool {
	_, rest, _ := bytes.Cut(m.Payload(), []byte(`"domain":"`))
	domain, _, _ := bytes.Cut(rest, []byte(`"`))
	own := a.streamDomain.Load()
	return (own != nil && string(domain) == *own) || bytes.HasPrefix(m.Payload(), []byte(`{"error"`))
}

// parsePubAck returns the sequence in a stream's acknowledgement. It avoids encoding/json for the usual form.
func parsePubAck(b []byte) (uint64, error) {
	if _, digits, ok := bytes.Cut(b, []byte(`"seq":`)); ok && bytes.HasPrefix(b, []byte(`{"stream"`)) {
		if seq, err := strconv.ParseUint(string(bytes.TrimSuffix(digits, []byte("}"))), 10, 64); err == nil {
			return seq, nil
		}
	}
	r, err := parseResponse(b)
	return r.Seq, err
}

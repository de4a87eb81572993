package mqtt

// This file sends the copies of a published message to the streams.

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/topic"
	"github.com/midge-nats/midge/mqtt/internal/packet"
	"github.com/midge-nats/midge/protocol"
)

// storeAndDeliver stores the copies of a message and delivers it to the present subscribers. m and in describe the same
// message. ack may be nil if the message needs no copy. Hot path.
func (a *account) storeAndDeliver(p *core.Publisher, m *core.Msg, in *message, ack *pendingAck) {
	if ack == nil || m.IsTraceOnly() {
		p.Publish(m)
		return
	}
	// Storing comes first, so that a concurrent SUBSCRIBE gets a retained message in one way or the other.
	a.storeCopies(p, in, ack, "")
	if p.PublishUncounted(m) {
		ack.unwanted = string(m.Subject)
	}
}

// storeCopies sends a message to the streams of retained messages and of persistent sessions, as far as it belongs
// there. If msgID is not empty, the copy for sessions is stored only once.
func (a *account) storeCopies(p *core.Publisher, m *message, ack *pendingAck, msgID string) {
	if isInternalSubject(m.subject) { // a mapping has led the message under $MQTT
		return
	}
	if !a.hasPersistence() {
		if m.retain {
			a.warnRetainOnce.Do(func() {
				a.server.log.Warnf("MQTT in account %q: retained messages are delivered but not kept: that needs JetStream for the account", a.core.Name())
			})
		}
		return
	}
	if m.retain {
		a.retain(p, m, ack)
	}
	if m.qos > 0 {
		b := append(append(make([]byte, 0, 48+len(m.subject)+len(m.header)), a.messages.prefix...), m.subject...)
		h := appendHeader(startHeaderBlock(b[len(b):], m.qos, false), protocol.IfWantedHeader, "true")
		if msgID != "" {
			h = appendHeader(h, "Nats-Msg-Id", msgID)
		}
		ack.remaining.Add(1)
		r := &request{stream: a.messages, subject: b, header: finishStoredHeader(h, m.header), payload: m.payload, deadline: a.requestDeadline()}
		a.storeInStream(p, r, func(p *core.Publisher, seq uint64, err error) {
			if errors.Is(err, errStreamNotCreated) { // without the stream there is no consumer, so no session misses the message
				err = nil
			}
			ack.stored = seq != 0
			ack.completeStore(p, err)
		})
	}
}

// retain replaces or removes the retained message of m's subject.
func (a *account) retain(p *core.Publisher, m *message, ack *pendingAck) {
	responded, removes := make(chan struct{}), len(m.payload) == 0
	ack.retained = true
	ack.remaining.Add(1)
	a.storeInStream(p, a.newRetainRequest(m, ""), func(p *core.Publisher, seq uint64, err error) {
		if removes && err == nil {
			a.deleteRetained(p, seq)
		}
		close(responded)
		ack.completeStore(p, err)
	})
	a.lastRetain.Store(&responded)
}

// newRetainRequest returns the request that stores m as retained. For an empty payload it stores a removal marker,
// which keeps its place among the other writes, as a purge through the API would not.
func (a *account) newRetainRequest(m *message, extraHeaders string) *request {
	flags := strconv.Itoa(int(packet.PublishFlags(m.qos, true)))
	if len(m.payload) == 0 {
		flags = "-" + flags
	}
	name := bytes.Map(func(r rune) rune { return max(r, ' ') }, topic.Append(nil, m.subject)) // only nats-server reads it
	h := appendHeader([]byte(headerStart+extraHeaders), retainedTopicHeader, name)
	h = appendHeader(appendHeader(h, retainedFlagsHeader, flags), retainedOriginHeader, a.server.origin)
	return &request{
		stream: a.retained, subject: append([]byte(a.retained.prefix), m.subject...), header: finishStoredHeader(h, m.header.withoutRetain()),
		payload: m.payload, deadline: a.requestDeadline(),
	}
}

// deleteRetained deletes a removal marker or an expired retained message, without waiting. If that fails or the API is
// busy, the next subscriber that reads the message tries again.
func (a *account) deleteRetained(p *core.Publisher, seq uint64) {
	select {
	case a.callSlots <- struct{}{}:
	default:
		return
	}
	a.sendRequest(p, &request{
		subject: a.apiSubject("STREAM.MSG.DELETE." + a.retained.name), payload: fmt.Appendf(nil, `{"seq":%d,"no_erase":true}`, seq),
		deadline: a.requestDeadline(), done: func(*core.Publisher, *core.Msg, error) { <-a.callSlots },
	})
}

// storeInStream publishes r to its stream, and calls done with the message's sequence or an error.
func (a *account) storeInStream(p *core.Publisher, r *request, done func(p *core.Publisher, seq uint64, err error)) {
	r.isWrite = true
	r.done = func(p *core.Publisher, m *core.Msg, err error) {
		var seq uint64
		if err == nil {
			seq, err = parsePubAck(m.Payload())
		}
		done(p, seq, err)
	}
	a.sendRequest(p, r)
}

// startSessionHeader begins the header block of a message with the state of a session, which the streams of other domains
// must not store. The account must have read from one of its streams before.
func (a *account) startSessionHeader() []byte {
	return appendHeader([]byte(headerStart), protocol.IfDomainHeader, cmp.Or(*a.streamDomain.Load(), "_"))
}

// isFromOwnDomain reports whether the acknowledgement m may be from this domain's stream. The streams of other domains
// have the same subjects, and respond too. An error does not name its domain.
func (a *account) isFromOwnDomain(m *core.Msg) bool {
	_, rest, _ := bytes.Cut(m.Payload(), []byte(`"domain":"`))
	domain, _, _ := bytes.Cut(rest, []byte(`"`))
	own := a.streamDomain.Load()
	return own != nil && string(domain) == *own || bytes.HasPrefix(m.Payload(), []byte(`{"error"`))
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

package source

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strconv"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// originMessage is a message that the consumer on the origin has delivered.
type originMessage struct {
	consumerSeq, streamSeq   uint64 // consumer sequence and stream sequence in the origin
	time                     int64  // timestamp in the origin, in Unix nanoseconds
	subject, header, payload []byte
}

// Handle handles a message from the origin.
func (src *Source) Handle(it *Message) {
	switch {
	case it.IsResponse && it.Attempt == src.request.id:
		src.handleResponse(it.Header, it.Payload)
	case it.IsResponse && it.Attempt == src.purgeCheck.request.id:
		src.compareSubjectsWithOrigin(it.Payload)
	case it.IsResponse || it.Attempt != src.deliverSubID:
		return // from an earlier attempt
	case len(it.Reply) == 0 && bytes.HasPrefix(it.Header, []byte(api.HeaderVersion+" "+api.LeadershipChange)):
		src.requestMissingMessages() // the consumer was lost with the origin's leader [JC-149]
	default:
		src.markOriginAlive()
		if bytes.HasPrefix(it.Header, []byte(api.HeaderVersion+" 100")) {
			src.handleStatus(it)
		} else {
			src.handleMessage(it)
		}
	}
}

// handleStatus handles a heartbeat or a flow control request.
func (src *Source) handleStatus(it *Message) {
	if len(it.Reply) > 0 {
		src.respondToFlowControl(it.Reply)
		return
	}
	stalledOn := protocol.HeaderValue(it.Header, "Nats-Consumer-Stalled")
	src.checkFlowControlStall(stalledOn)
	if len(stalledOn) > 0 {
		src.respondToFlowControl(stalledOn)
	}
	last, err := strconv.ParseUint(string(protocol.HeaderValue(it.Header, "Nats-Last-Consumer")), 10, 64)
	expected := src.lastConsumerSeq
	if src.awaitingFirstMessage {
		expected = 0
	}
	if err == nil && last != expected {
		src.requestMissingMessages()
		return
	}
	// nats-server 2.9 may never resume a consumer whose subscriber was briefly disconnected: the consumer then sends
	// heartbeats but no messages. So recreate a consumer that has delivered nothing for a long time.
	if !src.durable && !src.waiting.hasMessages() && src.env.Clock.Real.Now()-src.activeAt > int64(originStallTimeout) {
		src.RequestConsumer()
	}
}

// respondToFlowControl responds to a flow control request once all earlier messages are durable in the local stream. It
// is also called for a heartbeat that reports the consumer as stalled on such a request. While messages are waiting
// for space, the response is postponed, so that the origin sends no more than one flow control window.
func (src *Source) respondToFlowControl(reply []byte) {
	reply = bytes.Clone(reply)
	header := fmt.Appendf(nil, "%s\r\n%s: %s\r\n", api.HeaderVersion, event.CopyReportHeader, &src.copies)
	if src.stream.PassesNothingOn() {
		header = fmt.Appendf(header, "%s: true\r\n", event.LastCopyHeader)
	}
	switch {
	case src.waiting.hasMessages():
		src.waiting.flowControlReply = reply
		return
	case src.durable && src.awaitingFirstMessage:
		// Ignore the request: the consumer sent it before it was reset.
		return
	case src.durable:
		header = fmt.Appendf(header, "Nats-Last-Consumer: %d\r\nNats-Last-Stream: %d\r\n", src.lastStored.Consumer, src.lastStored.Stream)
		src.stream.RequireCommit()
	}
	header = append(header, "\r\n"...)
	src.stream.AfterTurn(func(err error) {
		if err == nil {
			src.stream.SendWithIntent(core.IntentFlowControl, reply, nil, header, nil)
		}
	})
}

// requestMissingMessages makes the origin resend messages that were lost in transit, by recreating or resetting the
// consumer.
func (src *Source) requestMissingMessages() {
	switch {
	case !src.durable:
		src.RequestConsumer()
	// Reset the consumer, unless a recent reset is still pending. In that case the message that revealed the gap was
	// sent before the reset.
	case !src.awaitingFirstMessage || src.env.Clock.Real.Now()-src.requestedAt > int64(originRequestTimeout):
		src.resetConsumer(0)
	}
}

// handleMessage handles one delivered message.
func (src *Source) handleMessage(it *Message) {
	t, ok := parseDelivery(it.Reply)
	if !ok {
		return
	}
	src.activeAt, src.stall = src.env.Clock.Real.Now(), stall{}
	m := originMessage{consumerSeq: t.ConsumerSeq, streamSeq: t.StreamSeq, time: t.Time, subject: it.Subject, header: it.Header, payload: it.Payload}
	isNext := !src.awaitingFirstMessage && t.ConsumerSeq == src.lastConsumerSeq+1
	if !isNext {
		if t.ConsumerSeq != 1 || (!src.awaitingFirstMessage && !src.durable) {
			src.requestMissingMessages()
			return
		}
		hasGap := src.seq > 0 && t.StreamSeq > src.seq+1
		if hasGap && src.durable && !src.acceptFirstGap {
			// The consumer's first message is later than expected. Either the messages in between were deleted, or
			// another client has reset the consumer past them. Reset the consumer to the expected sequence, so that no
			// message is lost.
			src.resetConsumer(src.seq + 1)
			return
		}
		// This is the first message since the consumer was created or reset, whether by this stream or by another
		// client.
		src.awaitingFirstMessage, src.acceptFirstGap = false, false
	}
	src.lastConsumerSeq, src.numPending = t.ConsumerSeq, t.Pending
	if src.waiting.hasMessages() || !src.storeMessage(&m) {
		src.waiting.push(&m)
	}
}

// maxOriginSeq is above the sequences that a stream can reach. A mirror takes over its origin's sequences, and must
// have some left.
const maxOriginSeq = api.MaxSeq + 1<<62

// parseDelivery parses the ack subject of a delivered message.
func parseDelivery(reply []byte) (acksubject.Numbers, bool) {
	t, ok := acksubject.Parse(reply)
	return t, ok && t.StreamSeq <= maxOriginSeq
}

// storeMessage stores a message, unless it is filtered out or already stored. It returns false if the stream
// currently has no space for the message.
func (src *Source) storeMessage(m *originMessage) bool {
	if m.streamSeq > src.seq && !src.storeNewMessage(m) {
		return false
	}
	src.lastStored = store.SeqPair{Consumer: m.consumerSeq, Stream: m.streamSeq}
	src.initialBacklog -= min(src.initialBacklog, 1)
	src.serveDirectGetsIfReady()
	return true
}

// storeNewMessage stores a new message, unless it is filtered out, and advances the position in the origin. It returns
// false if the stream currently has no space for the message.
func (src *Source) storeNewMessage(m *originMessage) bool {
	e := event.Event{Kind: event.Discarded, Seq: m.streamSeq, Detail: drops.Mapping.String()}
	if subj, wanted := src.MapSubject(m.subject); wanted {
		from := MessageOrigin{Source: src, Subject: m.subject, Seq: m.streamSeq, Time: m.time}
		header := src.stripUntrustedTrace(m.header)
		if !src.isMirror {
			header = src.sourceHeader(m, header)
		}
		e = src.stream.StoreCopy(from, subj, header, m.payload)
	}
	if e.Kind == 0 {
		return false
	}
	if src.config.External != nil { // the origin may be another account's [I-3]
		e.Detail = drops.StreamRefused.String()
	}
	src.copies.Add(e)
	src.savePosition(m.streamSeq)
	src.seq, src.sourcedAt = m.streamSeq, src.env.Clock.Now()
	return true
}

// MapSubject returns the subject to store a message under, or nil and false if it is filtered out.
func (src *Source) MapSubject(subj []byte) ([]byte, bool) {
	if len(src.transforms) == 0 {
		return subj, true
	}
	for _, m := range src.transforms {
		if !subject.Matches(subj, m.source) {
			continue
		}
		if m.compiled == nil {
			return subj, true
		}
		to, ok := m.compiled.Apply(string(subj))
		switch {
		case !ok:
			return nil, false
		case src.env.Account.Broker().SubjectGrewTooLong(subj, []byte(to)):
			// The transformed subject is too long. Keep the original subject, rather than lose the message or block
			// all later ones.
			return subj, true
		}
		return []byte(to), true
	}
	return nil, false
}

// savePosition records seq as a source's position in the origin. The position is committed together with the message at
// seq. A mirror needs no saved position.
func (src *Source) savePosition(seq uint64) {
	if src.isMirror {
		return
	}
	src.stream.RequireCommit()
	src.stream.Propose(src.cursor, consumer.StateChange{Kind: consumer.Deliver, Flag: true, Delivery: store.Delivery{
		ConsumerSeq: src.cursor.State().Delivered.Consumer + 1, StreamSeq: seq, Time: src.env.Clock.Now(), Count: 1,
	}})
}

// strippedHeaderPrefixes lists the prefixes of the header lines that are removed from a sourced message.
var strippedHeaderPrefixes = [][]byte{
	[]byte("Nats-Expected-"), []byte("Nats-Batch-"), []byte("Nats-Stream-Source:"), []byte("Nats-Request-Info:"),
}

// stripUntrustedTrace returns the header block to store for a message. If the origin is external, the lifecycle trace
// headers are removed, because a trace destination is trusted only from streams of the same account.
func (src *Source) stripUntrustedTrace(header []byte) []byte {
	if src.config.External == nil {
		// Always remove the mark that grants full tracing: even a stream of the same account may be on a server outside
		// this server's tracing domain. [D-4]
		return events.StripInsiderHeader(header)
	}
	return events.StripLifecycleHeaders(header)
}

// sourceHeader returns the header block to store for a sourced message: the message's own headers, except those in
// strippedHeaderPrefixes, followed by a header that identifies the origin:
//
//	Nats-Stream-Source: <stream> <seq> <filter> <dest> <original subject> <origin>
func (src *Source) sourceHeader(m *originMessage, own []byte) []byte {
	b := append([]byte{}, api.HeaderVersion+"\r\n"...)
	b = headers.AppendLinesWithout(b, own, strippedHeaderPrefixes)
	filter, dest := src.config.FilterSubject, ""
	for _, by := range src.transforms {
		if subject.Matches(m.subject, by.source) {
			filter, dest = by.source, by.dest
			break
		}
	}
	if filter == "" {
		filter = ">"
	}
	if dest == "" {
		dest = ">"
	}
	return fmt.Appendf(b, "Nats-Stream-Source: %s %d %s %s %s %s\r\n\r\n",
		src.qualifiedName, m.streamSeq, filter, dest, m.subject, src.OriginID())
}

// OriginID returns eight characters that distinguish origins with the same name. The result is the origin's identity
// if the origin's server reports one. Otherwise it is a hash of the origin's name and of its account or API prefix.
func (src *Source) OriginID() string {
	if src.identity != "" {
		return src.identity
	}
	path := src.env.Account.Name() + " " + src.config.Name
	if x := src.config.External; x != nil {
		path = x.APIPrefix + " " + src.config.Name
	}
	sum := sha256.Sum256([]byte(path))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}

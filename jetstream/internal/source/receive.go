package source

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strconv"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// incoming is one message of an origin.
type incoming struct {
	consumer, stream         uint64 // its sequences
	time                     int64
	subject, header, payload []byte
}

// Handle handles a message from the origin.
func (src *Source) Handle(it *Message) {
	switch {
	case it.Response && it.Attempt == src.request.id:
		src.handleResponse(it.Header, it.Payload)
	case it.Response && it.Attempt == src.purgeCheck.request.id:
		src.compareSubjects(it.Payload)
	case !it.Response && it.Attempt == src.feed:
		src.noteAlive()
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
		src.answerFlowControl(it.Reply)
		return
	}
	if v := protocol.HeaderValue(it.Header, "Nats-Consumer-Stalled"); len(v) > 0 {
		src.answerFlowControl(v)
	}
	last, err := strconv.ParseUint(string(protocol.HeaderValue(it.Header, "Nats-Last-Consumer")), 10, 64)
	if err == nil && (!src.fresh && last != src.lastConsumerSeq || src.fresh && last != 0) {
		src.requestMissing()
		return
	}
	// nats-server 2.9 may never resume a consumer whose subscriber was away for a moment:
	// it sends heartbeats and no messages.
	if !src.durable && !src.waiting.hasMessages() && src.env.Clock.Now()-src.activeAt > int64(originStall) {
		src.Begin()
	}
}

// answerFlowControl answers a flow control request, or a heartbeat that reports one as unanswered,
// once all earlier messages are durable here. While the stream has no space the response waits, so the
// origin sends no more than its window.
func (src *Source) answerFlowControl(reply []byte) {
	reply = bytes.Clone(reply)
	switch {
	case src.waiting.hasMessages():
		src.waiting.confirm = reply
		return
	case !src.durable:
		src.stream.AfterTurn(func(err error) {
			if err == nil {
				src.stream.SendFor(core.IntentFlowControl, reply, nil, nil, nil)
			}
		})
		return
	case src.fresh:
		return // the request is from before the reset
	}
	header := fmt.Appendf(nil, "%s\r\nNats-Last-Consumer: %d\r\nNats-Last-Stream: %d\r\n\r\n", api.HeaderVersion, src.done.Consumer, src.done.Stream)
	src.stream.RequireCommit()
	src.stream.AfterTurn(func(err error) {
		if err == nil {
			src.stream.SendFor(core.IntentFlowControl, reply, nil, header, nil)
		}
	})
}

// requestMissing asks the origin to send the missing messages again.
func (src *Source) requestMissing() {
	switch {
	case !src.durable:
		src.Begin()
	case !src.fresh || src.env.Clock.Now()-src.requestedAt > int64(originSilence): // otherwise a reset is pending, and this was sent before it
		src.resetConsumer(0)
	}
}

// handleMessage handles one delivered message.
func (src *Source) handleMessage(it *Message) {
	t, at, pending, ok := parseDelivery(it.Reply)
	if !ok {
		return
	}
	src.activeAt = src.env.Clock.Now()
	m := incoming{consumer: t.Consumer, stream: t.Stream, time: at, subject: it.Subject, header: it.Header, payload: it.Payload}
	switch {
	case !src.fresh && t.Consumer == src.lastConsumerSeq+1:
	case t.Consumer != 1 || !src.fresh && !src.durable:
		src.requestMissing()
		return
	case src.durable && !src.exact && src.seq > 0 && t.Stream > src.seq+1:
		// The messages in between may be deleted, or somebody may have reset the consumer past them.
		src.resetConsumer(src.seq + 1)
		return
	default: // the consumer was reset, by this stream or by somebody else
		src.fresh, src.exact = false, false
	}
	src.lastConsumerSeq, src.pending = t.Consumer, pending
	if src.waiting.hasMessages() || !src.storeMessage(&m) {
		src.waiting.push(&m)
	}
}

// parseDelivery reads a message's reply subject, in either form.
func parseDelivery(reply []byte) (t consumer.AckTokens, at int64, pending uint64, ok bool) {
	if t, ok = consumer.ParseAck(reply); !ok {
		return t, 0, 0, false
	}
	parts := bytes.Split(reply, []byte("."))
	n := len(parts)
	at, err := strconv.ParseInt(string(parts[n-2]), 10, 64)
	if err != nil {
		return t, 0, 0, false
	}
	pending, err = strconv.ParseUint(string(parts[n-1]), 10, 64)
	return t, at, pending, err == nil
}

// storeMessage stores a message, unless it is filtered out or already stored. It returns false when
// there is no space for it now.
func (src *Source) storeMessage(m *incoming) bool {
	if m.stream > src.seq && !src.sourceMessage(m) {
		return false
	}
	src.done = store.SeqPair{Consumer: m.consumer, Stream: m.stream}
	src.missing -= min(src.missing, 1)
	src.updateDirectGets()
	return true
}

func (src *Source) sourceMessage(m *incoming) bool {
	subj, wanted := src.mapSubject(m.subject)
	switch {
	case !wanted:
		src.notePosition(m.stream)
	case src.mirror:
		if !src.stream.StoreMirrored(store.Record{Seq: m.stream, Time: m.time, Subject: subj, Header: src.keepTrace(m.header), Payload: m.payload}) {
			return false
		}
	default:
		from := Sourced{Source: src.config.Name, Subject: m.subject}
		if !src.stream.StoreSourced(from, subj, src.sourceHeader(m), m.payload) {
			return false
		}
		src.notePosition(m.stream)
	}
	src.seq, src.sourced = m.stream, src.env.Clock.Now()
	return true
}

// mapSubject returns the subject to store a message under, or nil and false if it is filtered out.
func (src *Source) mapSubject(subj []byte) ([]byte, bool) {
	if len(src.maps) == 0 {
		return subj, true
	}
	for _, m := range src.maps {
		if !subject.Matches(subj, m.source) {
			continue
		}
		if m.to == nil {
			return subj, true
		}
		to, ok := m.to.Apply(string(subj))
		switch {
		case !ok:
			return nil, false
		case src.env.Account.Broker().Outgrows(subj, []byte(to)):
			return subj, true // rather than lose the message, or hold up all later ones
		}
		return []byte(to), true
	}
	return nil, false
}

// notePosition records a source's position in the origin, in the same commit as the message.
func (src *Source) notePosition(seq uint64) {
	if src.mirror {
		return
	}
	src.stream.RequireCommit()
	src.stream.Propose(src.cursor, consumer.Change{Kind: consumer.Deliver, Flag: true, Delivery: store.Delivery{
		ConsumerSeq: src.cursor.State().Delivered.Consumer + 1, StreamSeq: seq, Time: src.env.Clock.Now(), Count: 1,
	}})
}

// notSourced are the headers that are removed from a sourced message.
var notSourced = [][]byte{[]byte("Nats-Expected-"), []byte("Nats-Batch-"), []byte("Nats-Stream-Source:")}

// keepTrace returns the header block to store. A trace destination is trusted only from streams of the
// same account.
func (src *Source) keepTrace(header []byte) []byte {
	if src.config.External == nil {
		return header
	}
	return events.StripLifecycleHeaders(header)
}

// sourceHeader returns a sourced message's header block, with the header that names its source.
//
//	Nats-Stream-Source: <stream> <seq> <filter> <dest> <original subject> <origin>
func (src *Source) sourceHeader(m *incoming) []byte {
	b := append([]byte{}, api.HeaderVersion+"\r\n"...)
	b = headers.AppendLinesWithout(b, src.keepTrace(m.header), notSourced)
	filter, dest := src.config.FilterSubject, ""
	for _, by := range src.maps {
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
	return fmt.Appendf(b, "Nats-Stream-Source: %s %d %s %s %s %s\r\n\r\n", src.config.Name, m.stream, filter, dest, m.subject, src.originHash())
}

// originHash returns eight letters that distinguish streams of the same name: they stand for
// the stream itself or, if its server does not identify it, for how it is reached.
func (src *Source) originHash() string {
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

// updateDirectGets lets a mirror answer direct gets for its origin once it is close enough and has
// all messages that existed before it began, so that it never reports an old message as missing. A
// mirror that filters or transforms subjects never answers. [J-94]
func (src *Source) updateDirectGets() {
	if src.config.FilterSubject != "" || len(src.config.SubjectTransforms) > 0 {
		return
	}
	if !src.mirror || !src.stream.Config().MirrorDirect || src.direct != nil || src.missing > 0 || src.lag() >= mirrorLag || src.config.External != nil {
		return
	}
	src.stream.RequireCommit()
	src.stream.AfterTurn(func(err error) { // when it is stored
		if err != nil || src.direct != nil || src.messages == nil {
			return
		}
		if src.direct, err = src.stream.ServeDirectFor(src.config.Name); err != nil {
			src.env.Log.Errorf("JetStream stream '%s > %s': %v", src.env.Account.Name(), src.env.Stream, err)
		}
	})
}

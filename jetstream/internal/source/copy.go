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
func (o *Origin) Handle(it *Message) {
	switch {
	case it.Answer && it.Attempt == o.call.id:
		o.handleAnswer(it.Header, it.Payload)
	case it.Answer && it.Attempt == o.absence.call.id:
		o.compareSubjects(it.Payload)
	case !it.Answer && it.Attempt == o.feed:
		o.noteAlive()
		if bytes.HasPrefix(it.Header, []byte(api.HeaderVersion+" 100")) {
			o.handleStatus(it)
		} else {
			o.handleMessage(it)
		}
	}
}

// handleStatus handles a heartbeat or a flow control request.
func (o *Origin) handleStatus(it *Message) {
	if len(it.Reply) > 0 {
		o.answerFlowControl(it.Reply)
		return
	}
	if v := protocol.HeaderValue(it.Header, "Nats-Consumer-Stalled"); len(v) > 0 {
		o.answerFlowControl(v)
	}
	last, err := strconv.ParseUint(string(protocol.HeaderValue(it.Header, "Nats-Last-Consumer")), 10, 64)
	if err == nil && (!o.fresh && last != o.lastConsumerSeq || o.fresh && last != 0) {
		o.requestMissing()
		return
	}
	// nats-server 2.9 may never go on with a consumer whose receiver was away for a moment:
	// it sends heartbeats and no messages.
	if !o.durable && !o.waiting.hasMessages() && o.env.Clock.Now()-o.activeAt > int64(originStall) {
		o.Begin()
	}
}

// answerFlowControl answers a flow control request, or a heartbeat that reports one as unanswered,
// once all earlier messages are durable here. While the stream has no room the answer waits, so the
// origin sends no more than its window.
func (o *Origin) answerFlowControl(reply []byte) {
	reply = bytes.Clone(reply)
	switch {
	case o.waiting.hasMessages():
		o.waiting.confirm = reply
		return
	case !o.durable:
		o.stream.AfterTurn(func(err error) {
			if err == nil {
				o.stream.SendFor(core.IntentFlowControl, reply, nil, nil, nil)
			}
		})
		return
	case o.fresh:
		return // the request is from before the reset
	}
	header := fmt.Appendf(nil, "%s\r\nNats-Last-Consumer: %d\r\nNats-Last-Stream: %d\r\n\r\n", api.HeaderVersion, o.done.Consumer, o.done.Stream)
	o.stream.RequireCommit()
	o.stream.AfterTurn(func(err error) {
		if err == nil {
			o.stream.SendFor(core.IntentFlowControl, reply, nil, header, nil)
		}
	})
}

// requestMissing asks the origin to send the missing messages again.
func (o *Origin) requestMissing() {
	switch {
	case !o.durable:
		o.Begin()
	case !o.fresh || o.env.Clock.Now()-o.askedAt > int64(originSilence): // otherwise a reset is pending, and this was sent before it
		o.resetConsumer(0)
	}
}

// handleMessage handles one delivered message.
func (o *Origin) handleMessage(it *Message) {
	t, at, pending, ok := parseDelivery(it.Reply)
	if !ok {
		return
	}
	o.activeAt = o.env.Clock.Now()
	m := incoming{consumer: t.Consumer, stream: t.Stream, time: at, subject: it.Subject, header: it.Header, payload: it.Payload}
	switch {
	case !o.fresh && t.Consumer == o.lastConsumerSeq+1:
	case t.Consumer != 1 || !o.fresh && !o.durable:
		o.requestMissing()
		return
	case o.durable && !o.exact && o.seq > 0 && t.Stream > o.seq+1:
		// The messages in between may be deleted, or somebody may have reset the consumer past them.
		o.resetConsumer(o.seq + 1)
		return
	default: // the consumer was reset, by this stream or by somebody else
		o.fresh, o.exact = false, false
	}
	o.lastConsumerSeq, o.pending = t.Consumer, pending
	if o.waiting.hasMessages() || !o.storeMessage(&m) {
		o.waiting.push(&m)
	}
}

// parseDelivery reads a message's reply subject, also as it comes over links.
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

// storeMessage stores the copy of a message, if one is wanted. It returns false when there is no
// room for it now.
func (o *Origin) storeMessage(m *incoming) bool {
	if m.stream > o.seq && !o.copyMessage(m) {
		return false
	}
	o.done = store.SeqPair{Consumer: m.consumer, Stream: m.stream}
	o.missing -= min(o.missing, 1)
	o.updateDirectGets()
	return true
}

func (o *Origin) copyMessage(m *incoming) bool {
	subj, wanted := o.mapSubject(m.subject)
	switch {
	case !wanted:
		o.notePosition(m.stream)
	case o.mirror:
		if !o.stream.StoreMirrored(store.Record{Seq: m.stream, Time: m.time, Subject: subj, Header: o.keepTrace(m.header), Payload: m.payload}) {
			return false
		}
	default:
		from := Copied{Source: o.source.Name, Subject: m.subject}
		if !o.stream.StoreSourced(from, subj, o.sourceHeader(m), m.payload) {
			return false
		}
		o.notePosition(m.stream)
	}
	o.seq, o.copied = m.stream, o.env.Clock.Now()
	return true
}

// mapSubject returns the subject of the copy, nil and false if there is to be none.
func (o *Origin) mapSubject(subj []byte) ([]byte, bool) {
	if len(o.maps) == 0 {
		return subj, true
	}
	for _, m := range o.maps {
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
		case o.env.Account.Broker().Outgrows(subj, []byte(to)):
			return subj, true // rather than lose the message, or hold up all behind it
		}
		return []byte(to), true
	}
	return nil, false
}

// notePosition notes how far a source is copied, in the same commit.
func (o *Origin) notePosition(seq uint64) {
	if o.mirror {
		return
	}
	o.stream.RequireCommit()
	o.stream.Propose(o.cursor, consumer.Change{Kind: consumer.Deliver, Flag: true, Delivery: store.Delivery{
		ConsumerSeq: o.cursor.State().Delivered.Consumer + 1, StreamSeq: seq, Time: o.env.Clock.Now(), Count: 1,
	}})
}

// notSourced are the headers of a message that its copy does not have.
var notSourced = [][]byte{[]byte("Nats-Expected-"), []byte("Nats-Batch-"), []byte("Nats-Stream-Source:")}

// keepTrace returns a copy's header block. A trace destination is trusted only from streams of the
// same account.
func (o *Origin) keepTrace(header []byte) []byte {
	if o.source.External == nil {
		return header
	}
	return events.StripHeader(header)
}

// sourceHeader returns the copy's header block, with the header that names its source.
//
//	Nats-Stream-Source: <stream> <seq> <filter> <dest> <original subject> <origin>
func (o *Origin) sourceHeader(m *incoming) []byte {
	b := append([]byte{}, api.HeaderVersion+"\r\n"...)
	b = headers.AppendLinesWithout(b, o.keepTrace(m.header), notSourced)
	filter, dest := o.source.FilterSubject, ""
	for _, by := range o.maps {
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
	return fmt.Appendf(b, "Nats-Stream-Source: %s %d %s %s %s %s\r\n\r\n", o.source.Name, m.stream, filter, dest, m.subject, o.originHash())
}

// originHash returns eight letters that distinguish streams of the same name: they stand for
// the stream itself or, if its server does not identify it, for how it is reached.
func (o *Origin) originHash() string {
	if o.identity != "" {
		return o.identity
	}
	path := o.env.Account.Name() + " " + o.source.Name
	if x := o.source.External; x != nil {
		path = x.APIPrefix + " " + o.source.Name
	}
	sum := sha256.Sum256([]byte(path))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}

// updateDirectGets lets a mirror answer direct gets for its origin once it is close enough and has
// all messages that existed before it began, so that it never reports an old message as missing. A
// mirror that filters or transforms subjects never answers. [J-94]
func (o *Origin) updateDirectGets() {
	if o.source.FilterSubject != "" || len(o.source.SubjectTransforms) > 0 {
		return
	}
	if !o.mirror || !o.stream.Config().MirrorDirect || o.direct != nil || o.missing > 0 || o.lag() >= mirrorLag || o.source.External != nil {
		return
	}
	o.stream.RequireCommit()
	o.stream.AfterTurn(func(err error) { // when it is stored
		if err != nil || o.direct != nil || o.messages == nil {
			return
		}
		if o.direct, err = o.stream.AnswerFor(o.source.Name); err != nil {
			o.env.Log.Errorf("JetStream stream '%s > %s': %v", o.env.Account.Name(), o.env.Stream, err)
		}
	})
}

package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// stateFileDelay is how long a server's consumer state files may lag behind its
// responses. Nothing tells a client when they are written.
const stateFileDelay = 1500 * time.Millisecond

// contentWriter is the client that creates a sample's streams, messages and consumers.
type contentWriter struct {
	nc          *nats.Conn
	js          jetstream.JetStream
	outstanding unackedDeliveries
}

// unackedDeliveries holds the delivery count of each unacknowledged message, by "stream/consumer".
type unackedDeliveries map[string]map[uint64]uint64

func newWriter(nc *nats.Conn) *contentWriter {
	return &contentWriter{nc: nc, js: must(jetstream.New(nc)), outstanding: make(unackedDeliveries)}
}

// requestAPI sends a request that has to succeed.
func (w *contentWriter) requestAPI(subject, body string) {
	check(request(w.nc, subject, body, nil, waitTimeout))
}

// createStream creates a stream. settings holds JSON fields of its configuration.
func (w *contentWriter) createStream(name, settings string) {
	w.requestAPI("STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"storage":"file",%s}`, name, settings))
}

func (w *contentWriter) createConsumer(stream, name, settings string) {
	w.requestAPI("CONSUMER.DURABLE.CREATE."+stream+"."+name, fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":%q,%s}}`, stream, name, settings))
}

// publish stores a message. headers holds alternating names and values.
func (w *contentWriter) publish(subject, data string, headers ...string) {
	must(w.js.PublishMsg(context.Background(), newMessage(subject, data, headers...)))
}

func newMessage(subject, data string, headers ...string) *nats.Msg {
	m := nats.NewMsg(subject)
	m.Data = []byte(data)
	for pair := range slices.Chunk(headers, 2) {
		m.Header.Add(pair[0], pair[1])
	}
	return m
}

// publishNumbered stores "text 1" to "text n".
func (w *contentWriter) publishNumbered(subject, text string, n int) {
	for i := range n {
		w.publish(subject, fmt.Sprint(text, " ", i+1))
	}
}

// delete removes messages and leaves their bytes in the files.
func (w *contentWriter) delete(stream string, seqs ...uint64) {
	for _, seq := range seqs {
		w.requestAPI("STREAM.MSG.DELETE."+stream, fmt.Sprintf(`{"seq":%d,"no_erase":true}`, seq))
	}
}

// erase removes a message and overwrites it.
func (w *contentWriter) erase(stream string, seq uint64) {
	w.requestAPI("STREAM.MSG.DELETE."+stream, fmt.Sprintf(`{"seq":%d}`, seq))
}

// The responses to a delivery.
const (
	ack  = "+ACK"
	nak  = "-NAK"
	term = "+TERM"
)

// acksBySeq maps stream sequences to the acknowledgement to send. Other messages stay unacknowledged.
type acksBySeq map[uint64]string

// fetch takes n messages from a consumer.
func (w *contentWriter) fetch(stream, consumer string, n int, respond acksBySeq) {
	key := stream + "/" + consumer
	if w.outstanding[key] == nil {
		w.outstanding[key] = make(map[uint64]uint64)
	}
	batch := must(must(w.js.Consumer(context.Background(), stream, consumer)).Fetch(n))
	var messages []jetstream.Msg
	for m := range batch.Messages() { // receive all before responding, or a NAK would cause a redelivery into this batch
		messages = append(messages, m)
	}
	for _, m := range messages {
		about := must(m.Metadata())
		seq := about.Sequence.Stream
		w.outstanding[key][seq] = about.NumDelivered
		if response, ok := respond[seq]; ok {
			must(w.nc.Request(m.Reply(), []byte(response), waitTimeout))
			if response != nak {
				delete(w.outstanding[key], seq)
			}
		}
	}
}

// awaitStateFiles gives the server time to bring its files up to date.
func (w *contentWriter) awaitStateFiles() { <-time.After(stateFileDelay) }

// Package lifecycle reports what becomes of traced messages after a stream has stored
// them, where the server is configured to: trace { jetstream: lifecycle }.
package events

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// TraceHeader is the header of a stored message that remembers where its trace went, when the
// server is configured to trace what becomes of messages: trace { jetstream: lifecycle }. It
// never leaves the server: it is taken off whatever is sent to anybody but another stream of
// the account, and not believed from anybody.
const TraceHeader = "Midge-Trace-Dest"

// SpanHeader remembers the stream's span in the same way, where spans are exported. [O-46]
const SpanHeader = "Midge-Trace-Parent"

// headerPrefix begins both.
var headerPrefix = []byte("Midge-Trace-")

// What happens to a traced message after it was stored.
const (
	Deliver       = "deliver"
	Redeliver     = "redeliver"
	Ack           = "ack"
	Nak           = "nak"
	Term          = "term"
	MaxDeliveries = "max_deliveries"
	Expire        = "expire"
	Delete        = "delete"
	Mirror        = "mirror"
	Source        = "source"
)

// lifecycleEvent is one thing that became of a message.
type lifecycleEvent struct {
	Type       string    `json:"type"`
	Time       time.Time `json:"ts"`
	Account    string    `json:"acc"`
	Stream     string    `json:"stream"`
	Seq        uint64    `json:"seq"`
	Subject    string    `json:"subject"`
	Consumer   string    `json:"consumer,omitempty"`
	Deliveries uint64    `json:"deliveries,omitempty"`
}

// StripHeader returns a header block as others see it.
func StripHeader(hdr []byte) []byte {
	if len(hdr) == 0 || !bytes.Contains(hdr, headerPrefix) {
		return hdr
	}
	return protocol.AppendWithoutHeader(nil, protocol.AppendWithoutHeader(nil, hdr, TraceHeader), SpanHeader)
}

// Remembers reports whether a header block says where the message's trace or its span went.
func Remembers(hdr []byte) bool { return bytes.Contains(hdr, headerPrefix) }

// Lifecycle publishes the events of one stream.
type Lifecycle struct {
	Broker    *core.Broker
	Account   *core.Account
	Stream    string
	Publisher *core.Publisher
}

// Report sends what became of a message at a time, in Unix nanoseconds, to where its
// trace went. consumer and deliveries are empty where no consumer has a part in it.
func (r *Lifecycle) Report(what string, m *store.Record, consumer string, deliveries uint64, at int64) {
	dest := protocol.HeaderValue(m.Header, TraceHeader)
	if len(dest) == 0 || !r.Account.HasInterest(dest) {
		return
	}
	block := r.Broker.Server()
	if block == nil {
		return
	}
	now := time.Unix(0, at).UTC()
	text, err := json.Marshal(&lifecycleEvent{
		Type: what, Time: now, Account: r.Account.Name(), Stream: r.Stream, Seq: m.Seq, Subject: string(m.Subject), Consumer: consumer, Deliveries: deliveries,
	})
	if err != nil { // texts and numbers have a JSON form
		return
	}
	body := block.AppendJSON([]byte(`{"server":`), r.Broker.NextSeq(), now)
	body = append(append(append(body, `,"js":`...), text...), '}')
	r.Publisher.PublishInternal(r.Account, bytes.Clone(dest), nil, nil, body)
}

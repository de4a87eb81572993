package stream

import (
	"fmt"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

// republishRule is a stream's compiled republish setting. [J-91]
type republishRule struct {
	transform   *subject.Transform
	headersOnly bool
}

// newRepublishRule compiles a republish setting.
func newRepublishRule(r *api.RePublish) (*republishRule, error) {
	t, err := api.NewTransform(api.SubjectTransform{Source: r.Source, Destination: r.Destination})
	if err != nil {
		return nil, err
	}
	return &republishRule{transform: t, headersOnly: r.HeadersOnly}, nil
}

// apply builds the message to republish for the stored message m. It returns a nil subj if m is not to be republished.
// prevSeq is the sequence of the previous message on the subject of m.
func (r *republishRule) apply(stream string, m *store.Record, from origin, prevSeq uint64) (subj, header, payload []byte) {
	to, ok := r.transform.Apply(string(m.Subject))
	if !ok || !subject.ValidLiteral(to) {
		return nil, nil, nil
	}
	header = appendStoredHeader(nil, stream, m)
	if !from.takes(stepConditions) {
		// Its conditions and its batch were about an earlier publish. A stream that gets the copy would refuse it for
		// them.
		header = headers.StripConditions(header)
	}
	header = fmt.Appendf(header[:len(header)-2], "Nats-Last-Sequence: %d\r\n", prevSeq)
	payload = m.Payload
	if r.headersOnly {
		header = fmt.Appendf(header, "Nats-Msg-Size: %d\r\n", len(payload))
		payload = nil
	}
	return []byte(to), append(header, "\r\n"...), payload
}

// appendStoredHeader appends a header block to b. The block has the headers of m, followed by headers for its stream,
// subject, sequence and timestamp. [J-18]
func appendStoredHeader(b []byte, stream string, m *store.Record) []byte {
	if h := events.StripLifecycleHeaders(m.Header); len(h) > 2 {
		b = append(b, h[:len(h)-2]...)
	} else {
		b = append(b, api.HeaderVersion+"\r\n"...)
	}
	b = append(append(b, "Nats-Stream: "...), stream...)
	b = append(append(b, "\r\nNats-Subject: "...), m.Subject...)
	b = strconv.AppendUint(append(b, "\r\nNats-Sequence: "...), m.Seq, 10)
	b = clock.UnixTime(m.Time).AppendFormat(append(b, "\r\nNats-Time-Stamp: "...), time.RFC3339Nano)
	return append(b, "\r\n\r\n"...)
}

package stream

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/clock"
	"github.com/midge-nats/midge/jetstream/lifecycle"
	"github.com/midge-nats/midge/jetstream/store"
)

// republish copies what is stored to other subjects. [J-91]
type republish struct {
	to          *subject.Transform
	headersOnly bool
}

func newRepublish(r *api.RePublish) (*republish, error) {
	t, err := api.NewTransform(api.SubjectTransform{Source: r.Source, Destination: r.Destination})
	if err != nil {
		return nil, err
	}
	return &republish{to: t, headersOnly: r.HeadersOnly}, nil
}

// send republishes one stored message; before is the previous sequence on its subject.
func (r *republish) send(s *Stream, m *store.Record, before uint64) {
	to, ok := r.to.Apply(string(m.Subject))
	if !ok || !subject.ValidLiteral(to) {
		return
	}
	header := AppendStoredHeader(nil, s.Name, m)
	header = fmt.Appendf(header[:len(header)-2], "Nats-Last-Sequence: %d\r\n", before)
	payload := m.Payload
	if r.headersOnly {
		header = fmt.Appendf(header, "Nats-Msg-Size: %d\r\n", len(payload))
		payload = nil
	}
	s.SendNow([]byte(to), nil, nil, append(header, "\r\n"...), payload)
}

// AppendStoredHeader appends a message's headers, followed by its stream, subject, sequence and
// timestamp. [J-18]
func AppendStoredHeader(b []byte, stream string, m *store.Record) []byte {
	if h := lifecycle.StripHeader(m.Header); len(h) > 2 {
		b = append(b, h[:len(h)-2]...)
	} else {
		b = append(b, api.HeaderVersion+"\r\n"...)
	}
	return fmt.Appendf(b, "Nats-Stream: %s\r\nNats-Subject: %s\r\nNats-Sequence: %d\r\nNats-Time-Stamp: %s\r\n\r\n",
		stream, m.Subject, m.Seq, clock.UnixTime(m.Time).Format(time.RFC3339Nano))
}

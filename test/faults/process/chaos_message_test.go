package process_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// publish sends a message and records its acknowledgement. The payload's beginning is its ID.
func (w *world) publish(ctx context.Context, c *client, stream string, l *ledger, payload string) error {
	ack, err := c.Publish(ctx, stream, []byte(payload), jetstream.WithMsgID(fmt.Sprintf("%.30s", payload)), jetstream.WithRetryAttempts(0))
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if other, ok := l.stored[ack.Sequence]; ok && other != payload {
		l.reused = fmt.Sprintf("sequence %d was acknowledged for %.30q and for %.30q", ack.Sequence, other, payload)
	}
	l.stored[ack.Sequence] = payload
	return nil
}

// numPayloads makes each payload unique.
var numPayloads atomic.Uint64

// newPayload returns a payload that begins with 16 unique bytes, followed by size more bytes.
func newPayload(size int) string {
	return fmt.Sprintf("%016x", numPayloads.Add(1)) + strings.Repeat(".", size)
}

func (w *world) drawWrite() step {
	s := w.pickStream(func(s *stream) bool { return s.kind != mirror })
	n := 1 + w.rng.IntN(12)
	size := pick(w.rng, 50, 1000, 40_000)
	if s == nil {
		return step{}
	}
	return w.stepOn(s, fmt.Sprintf("write %d of %d bytes to", n, size), func() { w.write(s, n, size) })
}

// write adds n messages, values or objects. Some of the values are deletions.
func (w *world) write(s *stream, n, size int) {
	for i := range n {
		data := newPayload(size)
		switch {
		case s.kind == plain:
			w.retryRequest(s.account, s, "publish to "+s.name, func(a attempt) error { return w.publish(a.ctx, a.client, s.name, s.ledger, data) })
		case s.kind == bucket && i%5 == 4:
			w.putValue(s, fmt.Sprint("key", n%4), "")
		case s.kind == bucket:
			w.putValue(s, fmt.Sprint("key", i%4), data)
		case s.kind == objects && i < 2:
			w.putObject(s, data[:16], strings.Repeat(data, 8))
		}
	}
}

func (w *world) putValue(s *stream, key, data string) {
	v := s.ledger.values[key]
	w.retryRequest(s.account, s, "put into "+s.name, func(a attempt) error {
		v.repeated = v.repeated || a.repeated
		kv, err := a.KeyValue(a.ctx, s.bucketName())
		if err == nil && data == "" {
			err = kv.Delete(a.ctx, key)
		} else if err == nil {
			v.revision, err = kv.Put(a.ctx, key, []byte(data))
		}
		return err
	})
	v.data = data
	s.ledger.values[key] = v
}

// putObject uses a new name for each attempt: the client removes the chunks of an object whose put has failed.
func (w *world) putObject(s *stream, name, data string) {
	w.retryRequest(s.account, s, "put into "+s.name, func(a attempt) error {
		name += "+"
		store, err := a.ObjectStore(a.ctx, s.bucketName())
		if err == nil {
			_, err = store.PutString(a.ctx, name, data)
		}
		return err
	})
	s.ledger.values[name] = value{data: data}
}

// present returns the sequences that a stream must have now.
func (w *world) present(s *stream) []uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return s.ledger.present()
}

// drawPurge purges up to a sequence, so that a repeated request removes no more than the first.
func (w *world) drawPurge() step {
	s, percent := w.pickStream(isPlain), pick(w.rng, 50, 100)
	if s == nil {
		return step{}
	}
	return w.stepOn(s, fmt.Sprintf("purge %d%% of", percent), func() {
		if seqs := w.present(s); len(seqs) > 0 {
			floor := seqs[(len(seqs)-1)*percent/100] + 1
			w.requestAPI(s, "STREAM.PURGE."+s.name, fields{"seq": floor}, nil)
			s.ledger.floor = floor
		}
	})
}

func (w *world) drawErase() step {
	s := w.pickStream(isPlain)
	if s == nil {
		return step{}
	}
	return w.stepOn(s, "erase a message of", func() {
		if seqs := w.present(s); len(seqs) > 0 {
			seq := seqs[len(seqs)/2]
			w.requestAPI(s, "STREAM.MSG.DELETE."+s.name, fields{"seq": seq}, nil, 10043, 10057)
			s.ledger.removed[seq] = true
		}
	})
}

// drawConsumer adds or deletes a consumer. Work queues and interest streams keep their only one.
func (w *world) drawConsumer() step {
	s := w.pickStream(func(s *stream) bool { return isPlain(s) && s.retention == jetstream.LimitsPolicy })
	if s == nil {
		return step{}
	}
	if len(s.consumers) < 2 {
		name := w.newName("C")
		s.consumers = append(s.consumers, name)
		return w.stepOn(s, "add consumer "+name+" to", func() { w.createConsumer(s, name) })
	}
	name := s.consumers[0]
	s.consumers = s.consumers[1:]
	return step{fmt.Sprint("delete consumer ", name, " of ", s), func() {
		wiped := s.wiped
		w.prepare(s)
		if !wiped {
			w.requestAPI(s, "CONSUMER.DELETE."+s.name+"."+name, nil, nil, 10014)
		}
	}}
}

func (w *world) createConsumer(s *stream, name string) {
	config := jetstream.ConsumerConfig{Durable: name, AckPolicy: jetstream.AckExplicitPolicy, AckWait: 2 * time.Second}
	w.requestAPI(s, "CONSUMER.CREATE."+s.name+"."+name, fields{"stream_name": s.name, "config": config}, nil)
	s.ledger.consumed[name] = map[uint64]bool{}
}

func (w *world) drawConsume() step {
	s, n := w.pickStream(func(s *stream) bool { return len(s.consumers) > 0 }), 1+w.rng.IntN(10)
	if s == nil {
		return step{}
	}
	name := pick(w.rng, s.consumers...)
	return w.stepOn(s, fmt.Sprintf("consume %d with %s of", n, name), func() {
		for range n {
			w.consume(s, name)
		}
	})
}

// consume takes the next message, if there is one, and has its acknowledgement confirmed.
func (w *world) consume(s *stream, consumer string) {
	var m *nats.Msg
	w.retryRequest(s.account, s, "pull from "+s.name, func(a attempt) (err error) {
		m, err = a.pull(s.name, consumer)
		if err == nil && m.Reply == "" && m.Header.Get("Status") != "404" {
			return errors.Join(statusErrors[m.Header.Get("Description")], fmt.Errorf("status %v", m.Header))
		}
		return err
	})
	if m.Reply == "" {
		return
	}
	seq := testutil.MustIn[*nats.MsgMetadata](w.t)(m.Metadata()).Sequence.Stream
	if s.ledger.consumed[consumer][seq] || s.ledger.isGone(seq) {
		w.fail("%s delivers message %d of %s, whose acknowledgement or removal was confirmed", consumer, seq, s.name)
	}
	w.retryRequest(s.account, s, fmt.Sprintf("acknowledge %d of %s", seq, s.name), func(a attempt) error {
		return a.exchange(a.ctx, m.Reply, []byte("+ACK"), nil)
	})
	s.ledger.consumed[consumer][seq] = true
	if s.retention != jetstream.LimitsPolicy {
		s.ledger.removed[seq] = true
	}
}

// pull asks for one message. It needs an inbox of its own, since the message keeps its subject.
func (a attempt) pull(stream, consumer string) (*nats.Msg, error) {
	sub, err := a.Conn().SubscribeSync(nats.NewInbox())
	if err != nil {
		return nil, err
	}
	defer sub.Unsubscribe()
	if err := a.Conn().PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+stream+"."+consumer, sub.Subject, []byte(`{"batch":1,"no_wait":true}`)); err != nil {
		return nil, err
	}
	return sub.NextMsgWithContext(a.ctx)
}

// statusErrors are the statuses with which a pull may end, by their descriptions.
var statusErrors = map[string]error{"Leadership Change": jetstream.ErrConsumerLeadershipChanged}

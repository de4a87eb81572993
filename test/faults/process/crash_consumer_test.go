package process_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// confirmer is a client that consumes one message at a time, and waits for the server to confirm each acknowledgement.
type confirmer struct {
	seqs           map[uint64]bool // stream sequences whose acknowledgement was confirmed
	numUnconfirmed int             // acknowledgements that were sent and not confirmed
	err            error
}

// work consumes until the server is gone.
func (c *confirmer) work(ctx context.Context, from jetstream.Consumer) {
	for ctx.Err() == nil {
		m, err := from.Next(jetstream.FetchContext(ctx))
		if err != nil {
			return
		}
		meta, err := m.Metadata()
		if err != nil {
			c.err = err
			return
		}
		if c.seqs[meta.Sequence.Stream] {
			c.err = errors.New("a message was delivered again after its acknowledgement was confirmed")
		}
		if m.DoubleAck(ctx) != nil {
			c.numUnconfirmed++
			continue
		}
		c.seqs[meta.Sequence.Stream] = true
	}
}

// audit consumes the remaining messages and checks that none was skipped.
func (c *confirmer) audit(t *testing.T, js jetstream.JetStream, last uint64) {
	t.Helper()
	confirmed := len(c.seqs)
	drain(t, js, "confirmer", func(seq uint64) {
		if c.seqs[seq] {
			c.err = errors.New("a message comes again although its acknowledgement was confirmed")
		}
		c.seqs[seq] = true
	})
	if c.err != nil {
		t.Error(c.err)
	}
	t.Logf("%d acknowledgements confirmed", confirmed)
	// An acknowledgement that was sent but not confirmed may or may not have taken effect.
	if missing := int(last) - len(c.seqs); missing > c.numUnconfirmed || confirmed == 0 {
		t.Errorf("%d messages were neither confirmed nor delivered, %d may be", missing, c.numUnconfirmed)
	}
}

// reader takes many messages at once and does not wait for its acknowledgements.
type reader struct {
	seqs map[uint64]bool // delivered so far
}

// work consumes until the server is gone.
func (r *reader) work(ctx context.Context, from jetstream.Consumer) {
	for ctx.Err() == nil {
		batch, err := from.Fetch(100, jetstream.FetchContext(ctx))
		if err != nil {
			return
		}
		for m := range batch.Messages() {
			meta, err := m.Metadata()
			if err != nil {
				return
			}
			r.seqs[meta.Sequence.Stream] = true
			if m.Ack() != nil {
				return
			}
		}
	}
}

// audit consumes the remaining messages and checks that each was delivered at least once.
func (r *reader) audit(t *testing.T, js jetstream.JetStream, last uint64) {
	t.Helper()
	drain(t, js, "reader", func(seq uint64) { r.seqs[seq] = true })
	if missing := int(last) - len(r.seqs); missing != 0 {
		t.Errorf("%d messages were never delivered", missing)
	}
}

// drain consumes and acknowledges all pending messages of a consumer.
func drain(t *testing.T, js jetstream.JetStream, name string, each func(seq uint64)) {
	t.Helper()
	c, err := js.Consumer(t.Context(), "S", name)
	if err != nil {
		t.Fatal(err)
	}
	for {
		info, err := c.Info(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if info.NumPending == 0 && info.NumAckPending == 0 {
			return
		}
		batch, err := c.Fetch(500, jetstream.FetchMaxWait(2*time.Second)) // longer than the wait for acknowledgements
		if err != nil {
			t.Fatal(err)
		}
		for m := range batch.Messages() {
			meta, err := m.Metadata()
			if err != nil {
				t.Fatal(err)
			}
			each(meta.Sequence.Stream)
			if err := m.Ack(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

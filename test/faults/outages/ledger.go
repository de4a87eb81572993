package outages

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/nats-io/nats.go/jetstream"
)

// ledger is what the clients were told about the stream of orders.
type ledger struct {
	mu    sync.Mutex          // guards the fields below
	acked map[string]uint64   // the sequence of each acknowledged publish, by its payload
	read  map[string][]uint64 // the sequences that each ordered consumer has delivered, by client
}

// stored is a message in the stream of orders.
type stored struct {
	seq              uint64
	subject, payload string
}

// payload returns the data of the client's nth publish.
func (c *Client) payload(n int) []byte { return fmt.Append(nil, c.Name, " ", n) }

func (l *ledger) noteAck(payload []byte, seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.acked == nil {
		l.acked = map[string]uint64{}
	}
	l.acked[string(payload)] = seq
}

func (l *ledger) noteRead(client string, seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.read == nil {
		l.read = map[string][]uint64{}
	}
	l.read[client] = append(l.read[client], seq)
}

// snapshot returns a copy that later notes do not change.
func (l *ledger) snapshot() *ledger {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &ledger{acked: maps.Clone(l.acked), read: maps.Clone(l.read)}
}

// CheckStream reads the stream of orders. It returns an error if a publish is stored twice or out of order, if one that
// was acknowledged is missing, or if an ordered consumer has skipped or repeated a message.
func (a *Applications) CheckStream() error {
	told := a.ledger.snapshot()
	all, err := a.readOrders()
	if err != nil {
		return fmt.Errorf("read stream %s: %w", orders, err)
	}
	return errors.Join(checkOrder(all), told.checkAcks(all), told.checkReads(all))
}

func (a *Applications) readOrders() ([]stored, error) {
	consumer, err := a.js.OrderedConsumer(a.ctx, orders, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return nil, err
	}
	iterator, err := consumer.Messages()
	if err != nil {
		return nil, err
	}
	defer iterator.Stop()
	var all []stored
	for {
		m, err := iterator.Next(jetstream.NextMaxWait(responseTimeout))
		if err != nil {
			return nil, err
		}
		meta, err := m.Metadata()
		if err != nil {
			return nil, err
		}
		all = append(all, stored{meta.Sequence.Stream, m.Subject(), string(m.Data())})
		if meta.NumPending == 0 {
			return all, nil
		}
	}
}

// checkOrder checks that the numbers of each client's publishes rise.
func checkOrder(all []stored) error {
	latest := map[string]int{}
	for _, m := range all {
		var client string
		var n int
		if _, err := fmt.Sscan(m.payload, &client, &n); err != nil {
			return fmt.Errorf("message %d is %q, which no client has published", m.seq, m.payload)
		}
		if n <= latest[client] {
			return fmt.Errorf("publish %d of %s is stored at sequence %d, after its publish %d", n, client, m.seq, latest[client])
		}
		latest[client] = n
	}
	return nil
}

func (l *ledger) checkAcks(all []stored) error {
	payloads := map[uint64]string{}
	for _, m := range all {
		payloads[m.seq] = m.payload
	}
	for payload, seq := range l.acked {
		if payloads[seq] != payload {
			return fmt.Errorf("publish %q was acknowledged with sequence %d, which holds %q", payload, seq, payloads[seq])
		}
	}
	return nil
}

func (l *ledger) checkReads(all []stored) error {
	feed := slices.DeleteFunc(slices.Clone(all), func(m stored) bool { return m.subject != feedSubject })
	for client, seqs := range l.read {
		for i, seq := range seqs {
			if i >= len(feed) || seq != feed[i].seq {
				return fmt.Errorf("%s got sequence %d as its message %d, which is not that message of the feed", client, seq, i+1)
			}
		}
	}
	return nil
}

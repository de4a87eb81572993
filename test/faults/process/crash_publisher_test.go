package process_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

// publisher publishes numbered messages and records their acknowledgements.
type publisher struct {
	id     int
	window int // messages in flight

	// acks holds the stream sequence of each acknowledged message, indexed by message number.
	acks []uint64
}

// storedMessage is a message as the stream has it.
type storedMessage struct {
	seq  uint64
	data string
}

// data returns the payload of a message. Some payloads span several memory pages, so that a kill can leave them half
// written.
func (p *publisher) data(number int) string {
	pad := number % 100
	if number%10 == 0 {
		pad = 20_000
	}
	return fmt.Sprintf("%d.%d %s", p.id, number, strings.Repeat("x", pad))
}

// work publishes until the server is gone, starting with the first unacknowledged message. Each message has an id, so
// that it is not stored twice if only its acknowledgement was lost.
func (p *publisher) work(ctx context.Context, js jetstream.JetStream, acked chan<- struct{}) {
	var waiting []jetstream.PubAckFuture
	for number := len(p.acks); ; {
		for len(waiting) < p.window {
			f, err := js.PublishAsync(fmt.Sprintf("s.%d", p.id), []byte(p.data(number)), jetstream.WithMsgID(fmt.Sprintf("%d-%d", p.id, number)))
			if err != nil {
				return
			}
			waiting = append(waiting, f)
			number++
		}
		select {
		case ack := <-waiting[0].Ok():
			p.acks = append(p.acks, ack.Sequence)
			waiting = waiting[1:]
		case <-waiting[0].Err():
			return
		case <-ctx.Done():
			return
		}
		select {
		case acked <- struct{}{}:
		default: // enough were counted
		}
	}
}

// audit checks that each acknowledged message is stored once and in order, and returns their number.
func (p *publisher) audit(t *testing.T, have []storedMessage) int {
	t.Helper()
	if len(p.acks) == 0 {
		t.Errorf("publisher %d: nothing was acknowledged", p.id)
	}
	for number, m := range have {
		if m.data != p.data(number) {
			t.Fatalf("publisher %d: sequence %d has %.20q where number %d should be", p.id, m.seq, m.data, number)
		}
		if number < len(p.acks) && p.acks[number] != m.seq {
			t.Fatalf("publisher %d: number %d was acknowledged as %d and is %d", p.id, number, p.acks[number], m.seq)
		}
	}
	if len(have) < len(p.acks) {
		t.Fatalf("publisher %d: number %d was acknowledged as %d and is lost", p.id, len(have), p.acks[len(have)])
	}
	return len(p.acks)
}

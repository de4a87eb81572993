package consumer

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
)

// The numbers of an ack subject survive a round trip, and arbitrary input does not panic.
func FuzzAckSubject(f *testing.F) {
	f.Add("S", "C", uint64(1), uint64(2), uint64(3), int64(4), uint64(5), []byte("$JS.ACK.S.C.1.2.3.4.5"))
	f.Add("a-b", "x_y", ^uint64(0), uint64(0), uint64(7), int64(-1), uint64(0), []byte("$JS.ACK.S.C.1.2.3.x.5"))
	account := core.New(new(group.Group), nil).Account("A")
	f.Fuzz(func(t *testing.T, in, name string, count, seq, consumerSeq uint64, at int64, pending uint64, wild []byte) {
		nakDelay(wild)
		if strings.Contains(in+name, ".") {
			t.Skip("names have no dots")
		}
		c := &Consumer{env: &Env{Stream: in, Account: account}, name: name}
		c.record.Time = max(at, 0)
		plain, full := c.env.identifiers(name)
		for _, address := range []string{plain, full} {
			got, ok := acksubject.Parse(c.ackSubject(address, delivery{seq: seq, count: count}, consumerSeq, pending))
			if want := (acksubject.Numbers{Deliveries: count, StreamSeq: seq, ConsumerSeq: consumerSeq, Time: c.record.Time, Pending: pending}); !ok ||
				got != want {
				t.Errorf("%+v came back as %+v, %v", want, got, ok)
			}
		}
	})
}

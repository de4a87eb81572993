package demo

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// The mail server is down for these sequences, until each has had maxDeliver attempts.
	firstFailed, lastFailed = 5, 7
	numFailed               = lastFailed - firstFailed + 1
	maxDeliver              = 3
)

// failedFault is a consumer that has given up some messages, for a cause that has passed.
var failedFault = Fault{
	name: "failed", story: "Billing mails an invoice for each order. The mail server was down for a moment, and three customers have none.",
	user: "billing",
	investigation: &investigation{
		setting: fmt.Sprintf(`Stream "ORDERS" has %d messages, and the consumers "invoices" and "ledger".
"mailer" pulls from "invoices", whose max_deliver is %d. It sends a NAK while the mail server is down.`, numOrders, maxDeliver),
		prepare: (*System).addFailedMessages,
		commands: []string{
			"failed", "failed ORDERS invoices", "retry ORDERS invoices --all --wait 10s", fmt.Sprintf("find --id o-%d", firstOrder+firstFailed-1),
		},
		template: "failed",
	},
}

// addFailedMessages adds the stream, the consumers and the client of failedFault, and returns when the messages are
// given up.
func (s *System) addFailedMessages() error {
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	nc, err := s.addOrders(ctx, jetstream.ConsumerConfig{Durable: "invoices", MaxDeliver: maxDeliver})
	if err != nil {
		return err
	}
	var numRefused atomic.Int32
	err = s.startMailer(ctx, "billing", func(m jetstream.Msg) {
		// An answer that is lost makes the message come again.
		if meta, err := m.Metadata(); err == nil && meta.Sequence.Stream >= firstFailed && meta.Sequence.Stream <= lastFailed &&
			numRefused.Add(1) <= numFailed*maxDeliver {
			_ = m.Nak()
		} else {
			_ = m.Ack()
		}
	})
	if err != nil {
		return fmt.Errorf("client mailer: %w", err)
	}
	client := jsclient.New(nc, api.Prefix, Timeout)
	return waitFor("the consumer did not give up in time", func() bool {
		x, err := client.ExplainConsumer(ctx, "ORDERS", "invoices")
		return err == nil && len(x.OldestFailed) == numFailed && x.NumPending == 0 && x.NumAckPending == 0
	})
}

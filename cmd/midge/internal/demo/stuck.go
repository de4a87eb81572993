package demo

import (
	"context"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/jetstream/api"
)

const maxAckPending = 3

// stuckFault is a consumer whose client may not acknowledge.
var stuckFault = Fault{
	name: "stuck", story: "Billing mails an invoice for each order, and has stopped after three.",
	user: "billing",
	investigation: &investigation{
		addedUser: `{ user: clerk, password: demo, permissions: { publish: { allow: "$JS.API.>" } } }`,
		setting: fmt.Sprintf(`Stream "ORDERS" has %d messages, and the consumers "invoices" and "ledger".
"mailer" of user "clerk" on server "EAST-2" pulls from "invoices", and acknowledges each message.`, numOrders),
		prepare:  (*System).addStuckConsumer,
		commands: []string{"explain --stream ORDERS --consumer invoices", fmt.Sprintf("find --id o-%d", firstOrder)},
		template: "explain --stream STREAM --consumer CONSUMER",
	},
}

// addStuckConsumer adds the stream, the consumers and the client of stuckFault, and returns when the consumer is stuck.
func (s *System) addStuckConsumer() error {
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	nc, err := s.addOrders(ctx, jetstream.ConsumerConfig{Durable: "invoices", MaxAckPending: maxAckPending})
	if err != nil {
		return err
	}
	err = s.startMailer(ctx, "clerk", func(m jetstream.Msg) {
		_ = m.Ack() // returns nil although the server denies it, which is why this fault is hard to see
	})
	if err != nil {
		return fmt.Errorf("client mailer: %w", err)
	}
	// The mailer's server tells the stream's server of the deliveries and the denials a moment after they happen.
	client := jsclient.New(nc, api.Prefix, Timeout)
	return waitFor("the consumer did not get stuck in time", func() bool {
		x, err := client.ExplainConsumer(ctx, "ORDERS", "invoices")
		return err == nil && x.Cause == api.CauseAckDenied && len(x.Pending) == maxAckPending &&
			!slices.ContainsFunc(x.Pending, func(m api.PendingMessage) bool { return m.Holder == nil })
	})
}

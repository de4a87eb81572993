package demo

import (
	"context"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	firstOrder    = 4711 // the number in the first message's id
	numOrders     = 20
	maxAckPending = 3
)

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
	nc, err := s.connectQuietly("EAST-1", "billing", "bookkeeper")
	if err != nil {
		return err
	}
	orders, err := createOrders(ctx, nc)
	if err != nil {
		return fmt.Errorf("stream ORDERS: %w", err)
	}
	if err := addFinishedConsumer(ctx, orders, "ledger"); err != nil {
		return fmt.Errorf("consumer ledger: %w", err)
	}
	if _, err := orders.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "invoices", MaxAckPending: maxAckPending}); err != nil {
		return fmt.Errorf("consumer invoices: %w", err)
	}
	if err := s.startMailer(ctx); err != nil {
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

// createOrders creates the stream ORDERS and its messages.
func createOrders(ctx context.Context, nc *nats.Conn) (jetstream.Stream, error) {
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	orders, err := createStream(ctx, js, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}})
	for i := 0; err == nil && i < numOrders; i++ {
		_, err = js.Publish(ctx, message[0], []byte(message[1]), jetstream.WithMsgID(fmt.Sprintf("o-%d", firstOrder+i)))
	}
	return orders, err
}

// addFinishedConsumer adds a consumer, and acknowledges all orders for it.
func addFinishedConsumer(ctx context.Context, orders jetstream.Stream, name string) error {
	c, err := orders.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: name})
	if err != nil {
		return err
	}
	batch, err := c.Fetch(numOrders)
	if err != nil {
		return err
	}
	for m := range batch.Messages() {
		if err := m.DoubleAck(ctx); err != nil {
			return err
		}
	}
	return batch.Error()
}

// startMailer starts the client of the stuck consumer. It runs until its connection is closed.
func (s *System) startMailer(ctx context.Context) error {
	nc, err := s.connectQuietly("EAST-2", "clerk", "mailer")
	if err != nil {
		return err
	}
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	c, err := js.Consumer(ctx, "ORDERS", "invoices")
	if err != nil {
		return err
	}
	_, err = c.Consume(func(m jetstream.Msg) {
		_ = m.Ack() // returns nil although the server denies it, which is why this fault is hard to see
	})
	return err
}

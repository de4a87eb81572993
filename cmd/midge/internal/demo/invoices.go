package demo

// This file has the stream and the clients of the faults in which billing mails no invoice.

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	firstOrder = 4711 // the number in the first message's id
	numOrders  = 20
)

// addOrders adds the stream ORDERS, the consumer ledger, which has handled all of it, and another consumer.
func (s *System) addOrders(ctx context.Context, other jetstream.ConsumerConfig) (*nats.Conn, error) {
	nc, err := s.connectQuietly("EAST-1", "billing", "bookkeeper")
	if err != nil {
		return nil, err
	}
	orders, err := createOrders(ctx, nc)
	if err != nil {
		return nil, fmt.Errorf("stream ORDERS: %w", err)
	}
	if err := addFinishedConsumer(ctx, orders, "ledger"); err != nil {
		return nil, fmt.Errorf("consumer ledger: %w", err)
	}
	if _, err := orders.CreateConsumer(ctx, other); err != nil {
		return nil, fmt.Errorf("consumer %s: %w", other.Durable, err)
	}
	return nc, nil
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

// startMailer starts the client of the consumer invoices. It runs until its connection is closed.
func (s *System) startMailer(ctx context.Context, user string, handle jetstream.MessageHandler) error {
	nc, err := s.connectQuietly("EAST-2", user, "mailer")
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
	_, err = c.Consume(handle)
	return err
}

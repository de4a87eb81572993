// Package orders is a small order service in two versions. The first has a bug that only shows when an acknowledgement
// is lost: it charges the customer twice. The tests provoke that with midge.
package orders

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	maxAttempts = 20
	ackTimeout  = 500 * time.Millisecond
)

// Order is a customer's purchase.
type Order struct {
	ID    string `json:"id"`
	Cents int    `json:"cents"`
}

// Service stores orders in a replicated stream, and bills them later.
type Service struct {
	js      jetstream.JetStream
	billing jetstream.Consumer
}

// New creates the stream ORDERS and its consumer, unless they exist.
func New(ctx context.Context, nc *nats.Conn) (*Service, error) {
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}, Replicas: 3})
	if err != nil {
		return nil, fmt.Errorf("create the stream: %w", err)
	}
	billing, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "billing", AckWait: 10 * time.Minute})
	if err != nil {
		return nil, fmt.Errorf("create the consumer: %w", err)
	}
	return &Service{js, billing}, nil
}

// PlaceNaively stores an order, and is not idempotent. If the stream stores the order but its acknowledgement is lost,
// the retry stores the order a second time.
func (s *Service) PlaceNaively(ctx context.Context, o Order) error {
	return s.publishWithRetries(ctx, o)
}

// Place is the fixed version of PlaceNaively. The message id lets the stream recognize a retry.
func (s *Service) Place(ctx context.Context, o Order) error {
	return s.publishWithRetries(ctx, o, jetstream.WithMsgID(o.ID))
}

func (s *Service) publishWithRetries(ctx context.Context, o Order, options ...jetstream.PublishOpt) error {
	body, err := json.Marshal(o)
	if err != nil {
		return err
	}
	for range maxAttempts {
		attempt, cancel := context.WithTimeout(ctx, ackTimeout)
		_, err = s.js.Publish(attempt, "orders.new", body, options...)
		cancel()
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("place order %s: %w", o.ID, err)
}

// Bill calls charge for up to 100 waiting orders. If a charge fails, the order comes up again after ten minutes.
func (s *Service) Bill(ctx context.Context, charge func(Order) error) error {
	batch, err := s.billing.FetchNoWait(100)
	if err != nil {
		return err
	}
	for m := range batch.Messages() {
		var o Order
		if err := json.Unmarshal(m.Data(), &o); err != nil {
			return fmt.Errorf("read an order: %w", err)
		}
		if err := charge(o); err != nil {
			return fmt.Errorf("charge order %s: %w", o.ID, err)
		}
		if err := m.DoubleAck(ctx); err != nil {
			return fmt.Errorf("acknowledge order %s: %w", o.ID, err)
		}
	}
	return batch.Error()
}

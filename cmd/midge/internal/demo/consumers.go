package demo

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// followTime is for how long the demo follows its message in the stream.
const followTime = time.Second

// idleConsumer is the consumer of orderStream that nobody pulls from, until there is traffic.
const idleConsumer = "archive"

// worker is a client that handles the messages of a consumer of orderStream.
type worker struct {
	server, name, consumer string
	work                   time.Duration // for each message
}

// slowWorker is the shop's one slow service.
var slowWorker = worker{"EAST-3", "mailer-2", "mail", 250 * time.Millisecond}

var workers = []worker{{"EAST-1", "ledger-1", "ledger", 0}, {"EAST-3", "mailer-1", "mail", 5 * time.Millisecond}, slowWorker}

// handle acknowledges a message after the worker's time. The other mailer refuses the traced order, so that its
// timeline always shows the slow one.
func (s *System) handle(w worker, m jetstream.Msg) error {
	time.Sleep(w.work)
	if w == slowWorker {
		defer s.numSlow.Add(1)
	} else if w.consumer == slowWorker.consumer && m.Headers().Get(jetstream.MsgIDHeader) == tracedOrder {
		return m.NakWithDelay(followTime / 10)
	}
	return m.Ack()
}

// startConsumers creates the consumers of orderStream, and connects their workers.
func (s *System) startConsumers() error {
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	for i, w := range workers {
		nc, err := s.connectQuietly(w.server, "shop", w.name)
		if err != nil {
			return err
		}
		js, err := jetstream.New(nc)
		if err != nil {
			return err
		}
		if i == 0 {
			s.archive, err = js.CreateConsumer(ctx, orderStream.Name, jetstream.ConsumerConfig{Durable: idleConsumer})
			if err != nil {
				return fmt.Errorf("consumer %q: %w", idleConsumer, err)
			}
		}
		c, err := js.CreateOrUpdateConsumer(ctx, orderStream.Name, jetstream.ConsumerConfig{Durable: w.consumer})
		if err != nil {
			return fmt.Errorf("consumer %q: %w", w.consumer, err)
		}
		// If an answer fails, the message is delivered again.
		consuming, err := c.Consume(func(m jetstream.Msg) { _ = s.handle(w, m) }, jetstream.PullMaxMessages(1))
		if err != nil {
			return fmt.Errorf("consumer %q: %w", w.consumer, err)
		}
		s.workers = append(s.workers, consuming)
	}
	return nil
}

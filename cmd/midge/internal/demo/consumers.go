package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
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
	handle                 func(jetstream.Msg) error
}

var workers = []worker{
	{"EAST-1", "ledger-1", "ledger", jetstream.Msg.Ack},
	{"EAST-3", "mailer-1", "mail", sendMail},
	{"EAST-3", "mailer-2", "mail", sendMail},
}

// sendMail refuses the demo's own message once, and is then slow with it. Of the traffic it refuses a small part.
func sendMail(m jetstream.Msg) error {
	meta, err := m.Metadata()
	if err != nil {
		return err
	}
	isFirst, isDemo := meta.NumDelivered == 1, m.Headers().Get(orderHeader) != ""
	work := 5*time.Millisecond + rand.N(20*time.Millisecond)
	if isDemo && !isFirst {
		work = followTime / 2
	}
	time.Sleep(work)
	if isFirst && (isDemo || rand.N(10) == 0) {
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
		consuming, err := c.Consume(func(m jetstream.Msg) { _ = w.handle(m) }, jetstream.PullMaxMessages(1))
		if err != nil {
			return fmt.Errorf("consumer %q: %w", w.consumer, err)
		}
		s.workers = append(s.workers, consuming)
	}
	return nil
}

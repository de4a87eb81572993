package outages

import (
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

var errEmptyBatch = errors.New("empty batch")

// CreateDurable creates a pull consumer of the feed in the first of the [Streams]. It has the client's name.
func (c *Client) CreateDurable() (jetstream.Consumer, error) {
	return c.js.CreateConsumer(c.ctx, orders, jetstream.ConsumerConfig{Durable: c.Name, FilterSubject: feedSubject})
}

func withDurable(start func(*Client, jetstream.Consumer) error) func(*Client) error {
	return func(c *Client) error {
		consumer, err := c.CreateDurable()
		if err != nil {
			return err
		}
		return start(c, consumer)
	}
}

// handle acknowledges and reports a message of a durable consumer.
func (c *Client) handle(m jetstream.Msg) {
	meta, err := m.Metadata()
	if err == nil {
		c.noteDelivery(meta.Sequence.Consumer)
		err = m.Ack()
	}
	if err != nil {
		c.Report(err)
	}
}

// handleBatch handles the result of a fetch. It returns errEmptyBatch if that has neither a message nor an error.
func (c *Client) handleBatch(batch jetstream.MessageBatch, err error) error {
	if err != nil {
		return err
	}
	err = errEmptyBatch
	for m := range batch.Messages() {
		c.handle(m)
		err = nil
	}
	if batch.Error() != nil {
		return batch.Error()
	}
	return err
}

func consume(c *Client, consumer jetstream.Consumer) error {
	running, err := consumer.Consume(c.handle)
	if err == nil {
		c.stop = running.Stop
	}
	return err
}

func messages(c *Client, consumer jetstream.Consumer) error {
	return c.iterate(consumer, c.handle)
}

func (c *Client) iterate(consumer jetstream.Consumer, handle func(jetstream.Msg)) error {
	iterator, err := consumer.Messages()
	if err != nil {
		return err
	}
	c.stop = iterator.Stop
	c.Receive(func() error {
		m, err := iterator.Next()
		if err == nil {
			handle(m)
		}
		return err
	})
	return nil
}

func fetch(c *Client, consumer jetstream.Consumer) error {
	c.Repeat(func() error { return c.handleBatch(consumer.Fetch(3)) })
	return nil
}

func fetchOne(c *Client, consumer jetstream.Consumer) error {
	c.Receive(func() error { return c.handleBatch(consumer.Fetch(1)) })
	return nil
}

func fetchNoWait(c *Client, consumer jetstream.Consumer) error {
	c.Receive(func() error {
		err := c.handleBatch(consumer.FetchNoWait(10))
		if err != nil && !errors.Is(err, errEmptyBatch) {
			return err
		}
		time.Sleep(c.apps.config.Interval)
		return nil
	})
	return nil
}

func next(c *Client, consumer jetstream.Consumer) error {
	c.Receive(func() error {
		m, err := consumer.Next()
		if err == nil {
			c.handle(m)
		}
		return err
	})
	return nil
}

func doubleAck(c *Client, consumer jetstream.Consumer) error {
	running, err := consumer.Consume(func(m jetstream.Msg) {
		began := time.Now()
		meta, err := m.Metadata()
		if err == nil {
			c.noteDelivery(meta.Sequence.Consumer)
			err = m.DoubleAck(c.ctx)
		}
		c.Report(c.markDisconnect(began, err))
	})
	if err == nil {
		c.stop = running.Stop
	}
	return err
}

func pushConsume(c *Client) error {
	config := jetstream.ConsumerConfig{Durable: c.Name, FilterSubject: feedSubject, DeliverSubject: "deliver." + c.Name}
	consumer, err := c.js.CreatePushConsumer(c.ctx, orders, config)
	if err != nil {
		return err
	}
	running, err := consumer.Consume(c.handle)
	if err == nil {
		c.stop = running.Stop
	}
	return err
}

// handleLegacy reports a message of the library's older API.
func (c *Client) handleLegacy(m *nats.Msg) {
	meta, err := m.Metadata()
	if err != nil {
		c.Report(err)
		return
	}
	c.noteDelivery(meta.Sequence.Consumer)
}

// Handle acknowledges and reports a message that has come from the client's durable consumer to a plain subscription.
func (c *Client) Handle(m *nats.Msg) {
	c.handleLegacy(m)
	if err := m.Respond([]byte("+ACK")); err != nil {
		c.Report(err)
	}
}

func legacyPush(c *Client) error {
	js, err := c.nc.JetStream()
	if err == nil {
		_, err = js.Subscribe(feedSubject, c.handleLegacy, nats.Durable(c.Name))
	}
	return err
}

func legacyPull(c *Client) error {
	js, err := c.nc.JetStream()
	if err != nil {
		return err
	}
	sub, err := js.PullSubscribe(feedSubject, c.Name)
	if err != nil {
		return err
	}
	c.Receive(func() error {
		batch, err := sub.Fetch(1)
		for _, m := range batch {
			c.handleLegacy(m)
			err = errors.Join(err, m.Ack())
		}
		return err
	})
	return nil
}

func withOrdered(start func(*Client, jetstream.Consumer) error) func(*Client) error {
	return func(c *Client) error {
		// By default, the library tries forever, even on a closed connection. Ten attempts outlast settleLimit.
		config := jetstream.OrderedConsumerConfig{FilterSubjects: []string{feedSubject}, MaxResetAttempts: 10}
		consumer, err := c.js.OrderedConsumer(c.ctx, orders, config)
		if err != nil {
			return err
		}
		return start(c, consumer)
	}
}

// handleOrdered reports a message of an ordered consumer.
func (c *Client) handleOrdered(m jetstream.Msg) {
	meta, err := m.Metadata()
	if err != nil {
		c.Report(fmt.Errorf("%w: %w", ErrWrong, err))
		return
	}
	c.apps.ledger.noteRead(c.Name, meta.Sequence.Stream)
	c.Report(nil)
}

func orderedConsume(c *Client, consumer jetstream.Consumer) error {
	running, err := consumer.Consume(c.handleOrdered)
	if err == nil {
		c.stop = running.Stop
	}
	return err
}

func orderedMessages(c *Client, consumer jetstream.Consumer) error {
	return c.iterate(consumer, c.handleOrdered)
}

// orderedNext makes the library create a consumer for each message. If that request is lost with the client's own
// server, Next returns no error: it waits for ten seconds and tries again (nats.go v1.55.0, jetstream/ordered.go:568).
// The timeout is reported here, so that it counts like that of any other call.
func orderedNext(c *Client, consumer jetstream.Consumer) error {
	const createTimeout = 10 * time.Second
	c.Receive(func() error {
		began := time.Now()
		m, err := consumer.Next()
		if err == nil && time.Since(began) > createTimeout {
			c.Report(c.markDisconnect(began, nats.ErrTimeout))
		}
		if err == nil {
			c.handleOrdered(m)
		}
		return err
	})
	return nil
}

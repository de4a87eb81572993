package outages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Common are the eleven most usual activities.
var Common = []Activity{
	{"request", request},
	{"publish", publish},
	{"publish-async", publishAsync},
	{"consume", withDurable(consume)},
	{"fetch", withDurable(fetch)},
	{"ordered", withOrdered(orderedConsume)},
	{"push", legacyPush},
	{"kv-put-get", withBucket(putAndGet)},
	{"kv-watch", withBucket(watch)},
	{"object", putAndGetObject},
	{"stream-info", streamInfo},
}

// Activities are [Common] and the library's other usual calls. They are written as the library's examples are.
var Activities = slices.Concat(Common, []Activity{
	{"messages", withDurable(messages)},
	{"next", withDurable(next)},
	{"fetch-one", withDurable(fetchOne)},
	{"fetch-no-wait", withDurable(fetchNoWait)},
	{"double-ack", withDurable(doubleAck)},
	{"pull-subscribe", legacyPull},
	{"push-consume", pushConsume},
	{"ordered-messages", withOrdered(orderedMessages)},
	{"ordered-next", withOrdered(orderedNext)},
	{"kv-create-update", withBucket(createAndUpdate)},
	{"kv-keys", withBucket(listKeys)},
	{"consumer-info", withDurable(consumerInfo)},
	{"consumer-create", createConsumer},
})

func request(c *Client) error {
	_, err := c.nc.QueueSubscribe("echo", "workers", func(m *nats.Msg) {
		_ = m.Respond(nil) // the requester notices a failure
	})
	if err != nil {
		return err
	}
	c.Repeat(func() error {
		_, err := c.nc.Request("echo", nil, 2*time.Second)
		return err
	})
	return nil
}

func publish(c *Client) error {
	n := 0
	c.Repeat(func() error {
		n++
		ack, err := c.js.Publish(c.ctx, publishSubject, c.payload(n))
		if err == nil {
			c.apps.ledger.noteAck(c.payload(n), ack.Sequence)
		}
		return err
	})
	return nil
}

func publishAsync(c *Client) error {
	var options []jetstream.PublishOpt
	if c.apps.config.NoAsyncRetries {
		options = append(options, jetstream.WithRetryAttempts(0))
	}
	go func() {
		for n := 1; c.ctx.Err() == nil; n++ {
			began := time.Now()
			future, err := c.js.PublishAsync(publishSubject, c.payload(n), options...)
			go func() {
				if err == nil {
					err = c.awaitAck(future)
				}
				c.Report(c.markDisconnect(began, err))
			}()
			time.Sleep(c.apps.config.Interval)
		}
	}()
	return nil
}

func (c *Client) awaitAck(future jetstream.PubAckFuture) error {
	select {
	case ack := <-future.Ok():
		c.apps.ledger.noteAck(future.Msg().Data, ack.Sequence)
		return nil
	case err := <-future.Err():
		return err
	case <-time.After(responseTimeout):
		return errUnacknowledged
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
}

func withBucket(start func(*Client, jetstream.KeyValue) error) func(*Client) error {
	return func(c *Client) error {
		kv, err := c.js.KeyValue(c.ctx, bucket)
		if err != nil {
			return err
		}
		return start(c, kv)
	}
}

func putAndGet(c *Client, kv jetstream.KeyValue) error {
	c.Repeat(func() error {
		reconnects := c.nc.Stats().Reconnects
		revision, err := kv.Put(c.ctx, c.Name, nil)
		if err != nil {
			return err
		}
		entry, err := kv.Get(c.ctx, c.Name)
		// A direct get sees only the writes of its own connection for certain.
		if err == nil && entry.Revision() < revision && c.nc.Stats().Reconnects == reconnects {
			return fmt.Errorf("%w: a get misses the put before it", ErrWrong)
		}
		return err
	})
	return nil
}

// createAndUpdate creates, updates and deletes a key that nobody else writes.
func createAndUpdate(c *Client, kv jetstream.KeyValue) error {
	failures := 0 // each leaves its key in an unknown state
	c.Repeat(func() error {
		key := fmt.Sprint(c.Name, ".", failures)
		began := time.Now()
		revision, err := kv.Create(c.ctx, key, []byte("created"))
		// If the key was deleted, Create hides the timeout of its first request (nats.go v1.55.0,
		// jetstream/kv.go:1078).
		if err == nil && time.Since(began) >= responseTimeout {
			err = nats.ErrTimeout
		}
		if err == nil {
			c.Report(nil)
			revision, err = kv.Update(c.ctx, key, []byte("updated"), revision)
		}
		if err == nil {
			c.Report(nil)
			err = kv.Delete(c.ctx, key, jetstream.LastRevision(revision))
		}
		if err != nil {
			failures++
		}
		if errors.Is(err, jetstream.ErrKeyRevisionMismatch) {
			return fmt.Errorf("%w: %w", ErrWrong, err)
		}
		return err
	})
	return nil
}

func listKeys(c *Client, kv jetstream.KeyValue) error {
	c.Repeat(func() error {
		ctx, cancel := context.WithTimeout(c.ctx, responseTimeout) // Keys has no timeout of its own
		defer cancel()
		keys, err := kv.Keys(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err() // Keys returns what it has so far
		case errors.Is(err, jetstream.ErrNoKeysFound), err == nil && len(keys) == 0:
			return fmt.Errorf("%w: the bucket has no keys", ErrWrong)
		}
		return err
	})
	return nil
}

func watch(c *Client, kv jetstream.KeyValue) error {
	w, err := kv.Watch(c.ctx, feedKey)
	if err != nil {
		return err
	}
	go func() {
		var revision uint64
		for entry := range w.Updates() {
			if entry == nil {
				continue
			}
			if entry.Revision() <= revision {
				c.Report(fmt.Errorf("%w: revision %d follows %d", ErrWrong, entry.Revision(), revision))
			}
			revision = entry.Revision()
			c.Report(nil)
		}
		c.Report(errors.New("the watcher has ended"))
	}()
	return nil
}

func putAndGetObject(c *Client) error {
	store, err := c.js.ObjectStore(c.ctx, objectStore)
	if err != nil {
		return err
	}
	c.Repeat(func() error {
		began := time.Now()
		if _, err := store.PutBytes(c.ctx, c.Name, make([]byte, 1024)); err != nil {
			return err
		}
		// Put hides the timeout of its last request, the purge of the old chunks (nats.go v1.55.0,
		// jetstream/object.go:805).
		if time.Since(began) >= responseTimeout {
			return nats.ErrTimeout
		}
		_, err := store.GetBytes(c.ctx, c.Name)
		return err
	})
	return nil
}

func streamInfo(c *Client) error {
	c.Repeat(func() error {
		_, err := c.js.Stream(c.ctx, orders)
		return wrongIf(err, jetstream.ErrStreamNotFound)
	})
	return nil
}

func consumerInfo(c *Client, consumer jetstream.Consumer) error {
	c.Repeat(func() error {
		_, err := consumer.Info(c.ctx)
		return wrongIf(err, jetstream.ErrConsumerNotFound, jetstream.ErrStreamNotFound)
	})
	return nil
}

// createConsumer creates a durable consumer, and deletes it.
func createConsumer(c *Client) error {
	n := 0
	c.Repeat(func() error {
		n++
		name := fmt.Sprint(c.Name, "-", n)
		_, err := c.js.CreateConsumer(c.ctx, orders, jetstream.ConsumerConfig{Durable: name, DeliverPolicy: jetstream.DeliverNewPolicy})
		if err == nil {
			c.Report(nil)
			err = c.js.DeleteConsumer(c.ctx, orders, name)
		}
		return wrongIf(err, jetstream.ErrConsumerExists, jetstream.ErrConsumerNotFound, jetstream.ErrStreamNotFound)
	})
	return nil
}

// wrongIf marks err as a wrong result if it is one of the untrue errors.
func wrongIf(err error, untrue ...error) error {
	if slices.ContainsFunc(untrue, func(target error) bool { return errors.Is(err, target) }) {
		return fmt.Errorf("%w: %w", ErrWrong, err)
	}
	return err
}

package outages

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// notableStandstill is the shortest standstill that is logged.
const notableStandstill = 500 * time.Millisecond

// Activity is one way to use a cluster.
type Activity struct {
	Name string
	// Start returns once the client is at work.
	Start func(*Client) error
}

// Client is one connection of an activity.
type Client struct {
	// Name is unique, and is valid as the name of a consumer or a key.
	Name string
	// First is the server on which the client begins, counted from 0.
	First int

	apps  *Applications
	ctx   context.Context
	nc    *nats.Conn
	js    jetstream.JetStream
	meter *meter
	stop  func() // nil, or ends what the library runs for the activity

	delivered atomic.Uint64 // the highest consumer sequence that has arrived

	mu          sync.Mutex  // guards the field below
	disconnects []time.Time // when the connection has broken, in order
}

// Context returns a context that ends when the applications are closed. It has no deadline.
func (c *Client) Context() context.Context { return c.ctx }

// Conn returns the client's connection.
func (c *Client) Conn() *nats.Conn { return c.nc }

// Report records an error, or progress if err is nil.
func (c *Client) Report(err error) {
	if c.ctx.Err() != nil {
		return
	}
	standstill := c.meter.record(c.First, err)
	if err != nil {
		c.apps.config.Logf("%s: %v", c.Name, err)
	} else if standstill > notableStandstill {
		c.apps.config.Logf("%s goes on after %v", c.Name, standstill)
	}
}

func (c *Client) noteDisconnect() {
	c.mu.Lock()
	c.disconnects = append(c.disconnects, time.Now())
	c.mu.Unlock()
	if c.ctx.Err() == nil {
		c.apps.config.Logf("%s is disconnected", c.Name)
	}
}

// Repeat calls f with pauses until the applications are closed, and reports each result.
func (c *Client) Repeat(f func() error) {
	go func() {
		for ; c.ctx.Err() == nil; time.Sleep(c.apps.config.Interval) {
			began := time.Now()
			c.Report(c.markDisconnect(began, f()))
		}
	}()
}

// Receive calls f, which waits for messages and reports them, until the applications are closed. It pauses only after
// an error.
func (c *Client) Receive(f func() error) {
	go func() {
		for c.ctx.Err() == nil {
			began := time.Now()
			if err := f(); err != nil {
				c.Report(c.markDisconnect(began, err))
				time.Sleep(c.apps.config.Interval)
			}
		}
	}()
}

// markDisconnect wraps the error of a call if the connection has broken since the call began.
func (c *Client) markDisconnect(began time.Time, err error) error {
	if err == nil || errors.Is(err, ErrWrong) {
		return err
	}
	time.Sleep(10 * time.Millisecond) // the library reports a disconnect on another goroutine
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, at := range c.disconnects {
		if !at.Before(began) {
			return disconnectError{err, at}
		}
	}
	return err
}

// noteDelivery reports a message of a durable consumer. A delivery that was lost comes again only after the ack wait.
func (c *Client) noteDelivery(consumerSeq uint64) {
	highest := c.delivered.Load()
	if consumerSeq > highest+1 {
		c.Report(ErrLostDelivery)
	}
	c.delivered.Store(max(highest, consumerSeq))
	c.Report(nil)
}

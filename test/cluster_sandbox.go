package test

// This file exposes fault injection, message recording and the adjustable clock. See docs/reference/dev.md.

import (
	"context"
	"time"

	"github.com/midge-nats/midge/internal/sandbox"
)

// Fault selects messages that clients publish, and says what happens to them. Subject and Action are required:
//
//	Subject     string        // may contain wildcards
//	Action      Action
//	Account     string        // only publishers in this account
//	Client      string        // only publishers with this connection name
//	Probability float64       // the chance of a hit; 0 means always
//	Count       int           // the number of hits after which the fault ends; 0 means never
//	Delay       time.Duration // for the actions Delay and DelayDelivery
//	ErrCode     int           // for the action Reject: a JetStream error code, such as 10077
//	ID, Hits    int           // set in the results of Cluster.Inject and Cluster.Faults
//
// With the actions DropDelivery and DelayDelivery, a Fault selects deliveries to clients instead, including those of
// consumers. Subject is then the subject that the receiver sees, and Account and Client are those of the receiver.
type Fault = sandbox.Fault

// Action is the effect of a [Fault] on a message.
type Action = sandbox.Action

// The actions.
const (
	Drop         = sandbox.Drop         // the message is discarded silently
	Duplicate    = sandbox.Duplicate    // the message is delivered twice
	Delay        = sandbox.Delay        // the message is delivered after Fault.Delay, in real time
	DropReply    = sandbox.DropReply    // the request is handled, but its response or acknowledgement is lost
	NoResponders = sandbox.NoResponders // the message is discarded, and a requester gets "no responders"
	Reject       = sandbox.Reject       // the message is discarded, and a requester gets the error Fault.ErrCode
	Disconnect   = sandbox.Disconnect   // the message is discarded, and its publisher is disconnected

	DropDelivery  = sandbox.DropDelivery  // the message is lost on its way to one subscriber
	DelayDelivery = sandbox.DelayDelivery // the message reaches one subscriber after Fault.Delay, in real time
)

type (
	// Message is a message that a client has published (Subject, Reply, Headers, Data), its publisher (Server, Account,
	// Client, User), and what became of it (Outcome, Deliveries, Streams, Drops, Fault, Reason).
	Message = sandbox.Message
	// Delivery is the delivery of a [Message] to one subscription.
	Delivery = sandbox.Delivery
	// StreamResult is the decision of one stream about a [Message].
	StreamResult = sandbox.StreamResult
	// Query selects messages by Subject, Account and Client, and waits up to Wait for Count of them. All fields are
	// optional.
	Query = sandbox.Query
)

// The values of Message.Outcome.
const (
	Pending   = sandbox.Pending   // the message is delayed, or still on its way
	Stored    = sandbox.Stored    // a stream has stored the message
	Delivered = sandbox.Delivered // a subscriber got the message, and no stream stored it
	Dropped   = sandbox.Dropped   // the message reached nobody
	Unknown   = sandbox.Unknown   // a server or stream has not reported what it did with the message
)

// Inject adds a fault on all servers, and returns the fault with its id.
func (c *Cluster) Inject(f Fault) Fault {
	c.t.Helper()
	c.check("inject a fault", c.system.CheckAccount(f.Account))
	added, err := c.system.Sandbox.Faults.Add(f)
	c.check("inject a fault", err)
	return added
}

// Faults returns the injected faults with their hit counts, oldest first. It includes faults that have ended because
// they reached their Count.
func (c *Cluster) Faults() []Fault { return c.system.Sandbox.Faults.List() }

// RemoveFault removes the fault with the given id.
func (c *Cluster) RemoveFault(id int) {
	c.t.Helper()
	if !c.system.Sandbox.Faults.Remove(id) {
		c.t.Fatalf("midge: there is no fault %d", id)
	}
}

// ClearFaults removes all faults.
func (c *Cluster) ClearFaults() { c.system.Sandbox.Faults.Clear() }

// Advance moves the streams' clock forward, which affects ack waits, backoff, TTLs, max age, duplicate windows,
// schedules and pauses. It returns after all timers that became due have fired, in order. Connections, waiting pull
// requests and elections still use real time.
//
// Before each step, Advance waits for the clients of consumers to respond to their deliveries and to pull again. It
// fails the test if a worker stops responding or responds too late, and logs each silent client that it went on
// without.
func (c *Cluster) Advance(d time.Duration) {
	c.t.Helper()
	warnings, err := c.system.Sandbox.Clock.AdvanceWithWarnings(context.Background(), d)
	for _, warning := range warnings {
		c.t.Logf("midge: warning: %s", warning)
	}
	c.check("advance the clock", err)
}

// Now returns the time of the streams' clock.
func (c *Cluster) Now() time.Time { return c.system.Sandbox.Clock.Now() }

// Messages returns the messages that clients have published so far to a subject, which may contain wildcards. The
// oldest comes first. The record holds the last 10,000 messages, and at most 64 MB.
func (c *Cluster) Messages(subject string) []Message {
	c.t.Helper()
	return c.Query(Query{Subject: subject})
}

// messageTimeout is how long WaitForMessages waits.
const messageTimeout = 10 * time.Second

// WaitForMessages is like Messages, but waits until there are at least count messages. It fails the test after 10
// seconds.
func (c *Cluster) WaitForMessages(subject string, count int) []Message {
	c.t.Helper()
	list := c.Query(Query{Subject: subject, Count: count, Wait: messageTimeout})
	if len(list) < count {
		c.t.Fatalf("midge: waited %v for %d messages on %q, and got %d", messageTimeout, count, subject, len(list))
	}
	return list
}

// Query waits up to q.Wait for q.Count matching messages, and returns all that match, even if there are fewer.
func (c *Cluster) Query(q Query) []Message {
	c.t.Helper()
	c.check("query messages", c.system.CheckAccount(q.Account))
	list, err := c.system.Sandbox.Record.Messages(context.Background(), q)
	c.check("query the record", err)
	return list
}

// Undelivered returns the messages that reached no receiver, were dropped for some receiver, or had their reply dropped
// by an injected fault.
func (c *Cluster) Undelivered() []Message { return c.system.Sandbox.Record.Undelivered() }

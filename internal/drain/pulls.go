package drain

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// A client's server first asks the consumers to end its pulls. It then withdraws the inboxes, and ends the pulls itself too, because a
// consumer may be of another version, or may not respond. [JC-161]

// stopDeliveries is step 3. It reports whether the client had any consumer. An inbox with a wildcard is left for step 5, because
// it may also be waiting for responses.
func (c *client) stopDeliveries(ctx context.Context) bool {
	inboxes := c.listConsumerInboxes()
	if len(inboxes) == 0 {
		return false
	}
	time.Sleep(pollInterval) // the read loop may be publishing a pull
	c.drainer.askConsumersToEnd(ctx, inboxes, false)
	inboxes = slices.DeleteFunc(inboxes, func(s *core.Subscription) bool { return subject.HasWildcard(s.Subject()) })
	if len(inboxes) == 0 {
		return true
	}
	for _, s := range inboxes {
		s.Withdraw()
	}
	c.drainer.awaitRoundTrip(ctx, c.conn.Account())
	// A consumer that found the subscription just before it was withdrawn may queue its delivery after the PONG.
	time.Sleep(pollInterval)
	c.drainer.awaitRoundTrip(ctx, c.conn.Account())
	c.endPulls(inboxes)
	return true
}

// askConsumersToEnd sends a core.EndPullsRequest for each of the inboxes that has had a pull, and waits for the responses, which
// follow the last deliveries. It reports for each inbox whether its consumer has ended any pull.
func (d *Drainer) askConsumersToEnd(ctx context.Context, inboxes []*core.Subscription, isStaying bool) (isEnded []atomic.Bool) {
	isEnded = make([]atomic.Bool, len(inboxes))
	var numOpen atomic.Int64
	var receivers []*core.Subscription
	for i, s := range inboxes {
		pull := s.LatestPull()
		if pull == nil || !s.Account().HasInterest(pull.Subject) {
			continue
		}
		at := cmp.Or(literalPrefixLen(s.Subject()), len(pull.Reply))
		reply := slices.Concat(pull.Reply[:at], []byte(newTag()), pull.Reply[at:])
		finish := sync.OnceFunc(func() { numOpen.Add(-1) })
		receiver, err := s.Account().AddHandler(string(reply), "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			isEnded[i].Store(m.Size() == 0)
			finish()
			return true
		})
		if err != nil {
			continue
		}
		receivers = append(receivers, receiver)
		numOpen.Add(1)
		if !sendToConsumer(s, pull, reply, core.EndPullsRequest{Inboxes: []string{s.Subject()}, IsStaying: isStaying}.Encode()) {
			finish()
		}
	}
	await(ctx, linkTimeout, func() bool { return numOpen.Load() == 0 })
	for _, s := range receivers {
		s.Account().RemoveHandler(s)
	}
	return isEnded
}

// listConsumerInboxes returns the subscriptions to which a consumer has delivered, or has been asked to deliver.
func (c *client) listConsumerInboxes() []*core.Subscription {
	return slices.DeleteFunc(c.conn.Subscriptions(), func(s *core.Subscription) bool { return !s.HasConsumer() && s.LatestPull() == nil })
}

// endPulls removes withdrawn inboxes, and ends their pulls for both the consumer and the client.
func (c *client) endPulls(inboxes []*core.Subscription) {
	for _, s := range inboxes {
		pull := s.LatestPull()
		if pull == nil {
			c.conn.Unsubscribe(s)
			continue
		}
		c.latePulls.rememberInbox(s)
		c.conn.Unsubscribe(s)
		endAtConsumer(s, pull)
		endAtClient(s, pull)
		c.pullsEndedAt = time.Now()
	}
}

// endAtConsumer sends a pull whose reply subject is in its body, which makes the consumer drop the pulls that have no subscriber.
// Otherwise they would be served in addition to the client's next one, and could overflow its buffer.
func endAtConsumer(inbox *core.Subscription, pull *core.Pull) {
	if inbox.Account().HasInterest(pull.Subject) {
		sendToConsumer(inbox, pull, nil, pull.Reply)
	}
}

// sendToConsumer publishes a message to the subject of a pull, and reports whether it had a receiver.
func sendToConsumer(inbox *core.Subscription, pull *core.Pull, reply, body []byte) bool {
	p := inbox.Conn().Broker().NewPublisher(core.KindAccount)
	defer p.EndBatch()
	m := p.PushFrame()
	defer p.PopFrame()
	m.Account, m.Subject, m.Reply = inbox.Account(), pull.Subject, reply
	m.SetContent(nil, body)
	return p.Publish(m)
}

// endAtClient sends the status that ends a pull to a client that is about to be closed.
func endAtClient(inbox *core.Subscription, pull *core.Pull) {
	sendStatus(inbox, pull, expiryStatus(parsePull(pull.Body)))
}

// endAtStayingClient ends a pull of a client that keeps its connection. After a 408, the Fetch of nats.go's older API would wait for
// its own timeout.
func endAtStayingClient(inbox *core.Subscription, pull *core.Pull) {
	sendStatus(inbox, pull, []byte("NATS/1.0 409 Leadership Change\r\n\r\n"))
}

func sendStatus(inbox *core.Subscription, pull *core.Pull, header []byte) {
	if o := inbox.Conn().ConnectOptions(); o != nil && o.Headers {
		size := strconv.AppendInt(nil, int64(len(header)), 10)
		inbox.Conn().Send(slices.Concat(protocol.AppendHMsg(nil, pull.Reply, inbox.SID(), nil, size, size), header, []byte("\r\n")))
	}
}

// pullSize is what a pull request asks for.
type pullSize struct {
	Batch    int `json:"batch"`
	MaxBytes int `json:"max_bytes"`
}

// parsePull parses the body of a pull request, which is a JSON object or a batch size.
func parsePull(body []byte) (size pullSize) {
	if json.Unmarshal(body, &size) != nil {
		size.Batch, _ = strconv.Atoi(string(bytes.TrimSpace(body))) // any other body asks for one message
	}
	return pullSize{Batch: max(size.Batch, 1), MaxBytes: max(size.MaxBytes, 0)}
}

// expiryStatus returns the header that ends a pull as if it had expired. Unlike a 409, clients report no error for it. They subtract
// the undelivered size from what they expect, and ask for it again.
func expiryStatus(undelivered pullSize) []byte {
	const format = "NATS/1.0 408 Request Timeout\r\nNats-Pending-Messages: %d\r\nNats-Pending-Bytes: %d\r\n\r\n"
	return fmt.Appendf(nil, format, undelivered.Batch, undelivered.MaxBytes)
}

package mqtt

// This file keeps a subscription's messages in order, and free of duplicates, when deliveries or acknowledgements are
// lost with the stream's leader or with a link.

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/mqtt/packet"
)

var errDeliveryLost = packet.NewError(packet.UnspecifiedError, "a delivery was lost between servers: reconnect to receive the messages in order")

// storedID identifies a stored message. The sequence alone does not, because a stream that has lost its latest messages
// assigns their sequences again.
type storedID struct {
	seq  uint64
	time uint64 // in Unix nanoseconds; 0 if it is unknown
}

// consumerProgress is what a connection knows of the deliveries of one consumer.
type consumerProgress struct {
	nextConsumerSeq uint64   // of the delivery that is due; 0 if it is unknown
	newest          storedID // the latest message in the stream's order that has been delivered
	isRestarting    bool     // deliveries are ignored until restartConsumer has finished

	// The messages that the client has acknowledged, in two generations that are sorted by sequence. The consumer
	// delivers such a message again if the acknowledgement is lost or late.
	finished, finishedEarlier []storedID
	finishedSince             time.Time
}

func compareSeq(id storedID, seq uint64) int { return cmp.Compare(id.seq, seq) }

// endsBefore reports whether all messages of a sorted list precede seq. That is the usual case, and needs no search.
func endsBefore(list []storedID, seq uint64) bool {
	return len(list) == 0 || list[len(list)-1].seq < seq
}

// addFinished remembers an acknowledged message for at least AckWait, or until MaxAckPending others have followed.
func (g *consumerProgress) addFinished(id storedID, set *Settings) {
	switch {
	case time.Since(g.finishedSince) > set.AckWait:
		g.finishedEarlier = g.finished
		g.finished = nil
		g.finishedSince = time.Now()
	case len(g.finished) >= set.MaxAckPending: // the subscription is busy, so it will need the memory again
		g.finished, g.finishedEarlier = g.finishedEarlier[:0], g.finished
		g.finishedSince = time.Now()
	}
	if endsBefore(g.finished, id.seq) {
		g.finished = append(g.finished, id)
		return
	}
	i, _ := slices.BinarySearchFunc(g.finished, id.seq, compareSeq)
	g.finished = slices.Insert(g.finished, i, id)
}

func (g *consumerProgress) isFinished(id storedID) bool {
	has := func(list []storedID) bool {
		if endsBefore(list, id.seq) {
			return false
		}
		i, found := slices.BinarySearchFunc(list, id.seq, compareSeq)
		return found && (list[i].time == id.time || list[i].time == 0)
	}
	return has(g.finished) || has(g.finishedEarlier)
}

// isBehind reports whether a later message than id has been delivered.
func (g *consumerProgress) isBehind(id storedID) bool {
	return id.seq < g.newest.seq && id.time <= g.newest.time
}

// restartConsumer makes the consumer of s deliver all its unacknowledged messages again, in order, as for a resumed
// session. A lost delivery would otherwise be repeated only after AckWait, behind newer messages.
func (c *Conn) restartConsumer(s *subscription, name string) {
	c.sessionMu.Lock()
	defer c.sessionMu.Unlock()
	if c.isClosing() || s.consumer != name {
		return
	}
	config := c.session.Consumers[s.key()]
	c.removeInternalSub(&s.binding)
	err := c.redirectOwnConsumer(config)
	// Closing the connection would end a clean session, and lose its messages.
	for isTemporary(err) && !c.isClosing() && c.server.sleepUnlessStopped(retryPause) {
		err = c.redirectOwnConsumer(config)
	}
	if err != nil {
		c.fail(errDeliveryLost)
		return
	}
	c.bindConsumer(s, config)
}

// redirectOwnConsumer is like redirectConsumer for a consumer from which c has unsubscribed. It fails if a later
// connection may have the consumer.
func (c *Conn) redirectOwnConsumer(config *consumerConfig) error {
	info, err := c.account.messages.loadUnboundConsumer(config.Durable)
	if err != nil {
		return err
	}
	if c.isClosing() || (info.PushBound && c.isPersistent) {
		return errDeliveryLost
	}
	return c.account.redirectConsumer(config, info)
}

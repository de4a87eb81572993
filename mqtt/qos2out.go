package mqtt

// This file completes the delivery of a stored message of QoS 2. A client forgets the packet identifier when it gets
// PUBREL, and would then take a redelivery for a new message. So after PUBREC the server stores the PUBREL, has the
// consumer confirm the acknowledgement of the message, and only then sends the PUBREL.

import (
	"fmt"
	"strconv"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// The prefixes of the name, filter and deliver subject of a session's consumer of PUBRELs. The client ID's hash follows.
const (
	pubrelConsumerPrefix = "$MQTT_PUBREL_"
	pubrelSubjectPrefix  = "$MQTT.out.pubrel."
	pubrelDeliverPrefix  = "$MQTT.deliver.pubrel."
)

func (c *Conn) pubrelAckSubject(seq uint64) []byte {
	return c.account.pubrels.ackSubject(deliverySource{pubrelConsumerPrefix + c.hash, seq}, 0)
}

func (c *Conn) storePubrel(p *core.Publisher, d *delivery) {
	a := c.account
	h := appendHeader(a.startSessionHeader(), pubrelHeader, strconv.Itoa(int(d.id)))
	h = appendHeader(h, pubrelSourceHeader, fmt.Sprint(d.source.Consumer, " ", d.source.Seq))
	r := &request{stream: a.pubrels, subject: []byte(pubrelSubjectPrefix + c.hash), header: append(h, crlf...), deadline: a.requestDeadline()}
	a.storeInStream(p, r, func(p *core.Publisher, seq uint64, err error) {
		if err != nil {
			c.fail(err)
			return
		}
		c.mu.Lock()
		if !c.closed {
			d.pubrelSeq = seq
		}
		c.mu.Unlock()
		c.confirmAckAndSendPubrel(p, d, a.requestDeadline())
	})
}

// confirmAckAndSendPubrel acknowledges the message of d to its consumer, and sends PUBREL when the consumer has
// confirmed that, or if the client has unsubscribed. It repeats the acknowledgement until the deadline.
func (c *Conn) confirmAckAndSendPubrel(p *core.Publisher, d *delivery, deadline time.Time) {
	release := func(p *core.Publisher, confirmed bool) bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		done := c.closed || confirmed || d.sub == nil || d.sub.consumer != d.source.Consumer
		if done && !c.closed {
			c.sendPubrelLocked(p, d)
		}
		return done
	}
	if release(p, false) {
		return
	}
	a := c.account
	r := &request{subject: a.messages.ackSubject(d.source, d.consumerSeq), deadline: time.Now().Add(firstAttemptTimeout)}
	r.done = func(p *core.Publisher, m *core.Msg, err error) {
		switch {
		case release(p, err == nil && m.HdrLen == 0):
		case time.Now().After(deadline):
			c.fail(errTimeout)
		default:
			c.server.deps.Broker.Go("mqtt ack", func() {
				if c.server.sleepUnlessStopped(4 * retryPause) {
					c.server.withPublisher(func(p *core.Publisher) { c.confirmAckAndSendPubrel(p, d, deadline) })
				}
			})
		}
	}
	a.sendRequest(p, r)
}

// loadPubrels returns a delivery for each PUBREL that earlier connections of the session have stored.
func (c *Conn) loadPubrels() (list []*delivery, err error) {
	err = c.account.pubrels.eachMsg(pubrelSubjectPrefix+c.hash, 1, func(m *storedMsg) {
		d := &delivery{message: message{qos: 2}, state: stateReceived, id: parsePubrelID(m.Header), pubrelSeq: m.Seq}
		if _, err := fmt.Sscan(string(protocol.HeaderValue(m.Header, pubrelSourceHeader)), &d.source.Consumer, &d.source.Seq); err != nil {
			d.source = deliverySource{} // nats-server does not name the message
		}
		list = append(list, d)
	})
	return list, err
}

// parsePubrelID returns the packet identifier of a stored PUBREL, or 0 if it has none.
func parsePubrelID(header []byte) uint16 {
	id, err := strconv.ParseUint(string(protocol.HeaderValue(header, pubrelHeader)), 10, 16)
	if err != nil {
		return 0
	}
	return uint16(id)
}

// bindPubrelConsumer subscribes to the session's stored PUBRELs, if it has a consumer for them. The consumer accepts the
// acknowledgement of a PUBREL only after delivering it. The deliveries also reveal PUBRELs that are obsolete.
func (c *Conn) bindPubrelConsumer() {
	s := c.session
	if s == nil || s.Pubrel == nil || s.pubrelBinding != nil {
		return
	}
	s.pubrelBinding = c.account.subscribeHandler(s.Pubrel.DeliverSubject, "", func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		_, seq, _ := parseAckSubject(m.Reply)
		c.mu.Lock()
		defer c.unlock(p)
		d := c.window.byID[parsePubrelID(m.Header())]
		if !c.closed && seq != 0 && (d == nil || d.pubrelSeq != 0 && d.pubrelSeq != seq) {
			c.window.acks = append(c.window.acks, c.pubrelAckSubject(seq))
		}
		return true
	})
}

package mqtt

// This file completes the delivery of a stored message of QoS 2. A client forgets the packet identifier when it gets
// PUBREL, and would then mistake a redelivery for a new message. So the server stores the PUBREL before it sends it,
// and passes on no redelivery of a message whose PUBREL is stored. The PUBREL is removed when the client has sent
// PUBCOMP and the consumer has confirmed the acknowledgement of the message.
//
// The client must not have to wait for that confirmation. After a leader change, the consumer may have to deliver the
// message again before it accepts the acknowledgement, and max_ack_pending may delay that until the client has
// acknowledged earlier messages.

import (
	"fmt"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// The prefixes of the name, filter and deliver subject of a session's consumer of PUBRELs. The client ID's hash
// follows.
const (
	pubrelConsumerPrefix = "$MQTT_PUBREL_"
	pubrelSubjectPrefix  = "$MQTT.out.pubrel."
	pubrelDeliverPrefix  = "$MQTT.deliver.pubrel."
)

func (c *Conn) queuePubrelAckLocked(seq uint64) {
	c.window.queueAck(c.account.pubrels, deliverySource{pubrelConsumerPrefix + c.hash, seq}, 0)
}

// storePubrel stores the PUBREL for d if a later connection may need it, and then acknowledges the message.
func (c *Conn) storePubrel(p *core.Publisher, d *delivery) {
	if !c.isPersistent {
		c.confirmAck(p, d, firstAttemptTimeout)
		return
	}
	a := c.account
	h := appendHeader(a.newSessionHeaderBlock(), pubrelHeader, strconv.Itoa(int(d.id)))
	h = appendHeader(h, pubrelSourceHeader, fmt.Sprint(d.source.Consumer, " ", d.source.Seq))
	r := &request{stream: a.pubrels, subject: []byte(pubrelSubjectPrefix + c.hash), header: append(h, crlf...), deadline: a.messageDeadline()}
	r.write = c.newWrite()
	a.storeInStream(p, r, func(p *core.Publisher, seq uint64, err error) {
		if err != nil {
			c.fail(err)
			return
		}
		c.mu.Lock()
		if !c.closed {
			d.pubrelSeq, d.isUnconfirmed = seq, true
		}
		c.mu.Unlock()
		c.confirmAck(p, d, firstAttemptTimeout)
	})
}

// confirmAck acknowledges the message of d to its consumer, and repeats that until the consumer has confirmed it, the
// client has unsubscribed, or the connection has closed. The timeout doubles with each attempt, up to AckWait.
func (c *Conn) confirmAck(p *core.Publisher, d *delivery, timeout time.Duration) {
	a := c.account
	r := &request{subject: a.messages.appendAckSubject(nil, d.source, d.consumerSeq), deadline: time.Now().Add(timeout)}
	r.done = func(p *core.Publisher, m *core.Msg, err error) {
		if mustRetry := c.handleConfirmation(p, d, err == nil && m.HdrLen == 0); mustRetry {
			time.AfterFunc(time.Until(r.deadline), func() {
				next := max(min(2*timeout, c.server.settings.Load().AckWait), firstAttemptTimeout)
				if !c.isClosing() {
					c.server.withPublisher(func(p *core.Publisher) { c.confirmAck(p, d, next) })
				}
			})
		}
	}
	a.sendRequest(p, r)
}

// handleConfirmation handles the outcome of one attempt of confirmAck, and reports whether another is needed. It sends
// the PUBREL after the first attempt. That attempt nearly always succeeds, so the stored PUBREL is removed as soon as
// PUBCOMP arrives, and a client that then reconnects rarely gets it again.
func (c *Conn) handleConfirmation(p *core.Publisher, d *delivery, isConfirmed bool) (mustRetry bool) {
	c.mu.Lock()
	defer c.unlockAndSendAcks(p)
	if c.closed {
		return false
	}
	d.isUnconfirmed = !isConfirmed && d.sub.consumer == d.source.Consumer
	switch {
	case d.state == stateReceived:
		c.sendPubrelLocked(p, d)
	case d.state == stateCompleted && !d.isUnconfirmed:
		c.finishDeliveryLocked(d)
		c.sendWaitingLocked(p)
	}
	return d.isUnconfirmed
}

// loadPubrels returns a delivery for each PUBREL that earlier connections of the session have stored.
func (c *Conn) loadPubrels() (list []*delivery, err error) {
	err = c.account.pubrels.eachMsg(pubrelSubjectPrefix+c.hash, 1, func(m *storedMsg) {
		d := &delivery{message: message{qos: 2}, state: stateReceived, id: parsePubrelID(m.Header), pubrelSeq: m.Seq}
		if _, err := fmt.Sscan(string(protocol.HeaderValue(m.Header, pubrelSourceHeader)), &d.source.Consumer, &d.source.Seq); err != nil {
			d.source = deliverySource{} // nats-server does not record which message a PUBREL belongs to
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

// bindPubrelConsumer subscribes to the session's stored PUBRELs, if it has a consumer for them. The consumer accepts
// the acknowledgement of a PUBREL only after delivering it. The deliveries also reveal PUBRELs that are obsolete.
func (c *Conn) bindPubrelConsumer() {
	s := c.session
	if s == nil || s.Pubrel == nil || s.pubrelBinding != nil {
		return
	}
	s.pubrelBinding = c.account.subscribeHandler(s.Pubrel.DeliverSubject, "", func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		seq := parseAckSubject(m.Reply).seq
		c.mu.Lock()
		defer c.unlockAndSendAcks(p)
		d := c.window.byID[parsePubrelID(m.Header())]
		isStale := d == nil || (d.pubrelSeq != 0 && d.pubrelSeq != seq)
		if !c.closed && seq != 0 && isStale {
			c.queuePubrelAckLocked(seq)
		}
		return true
	})
}

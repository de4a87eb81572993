package core

// This file tells consumers about their deliveries in the queue of a slow consumer; see notice.go.

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/pubsub/drops"
)

// maxConsumersOfSlowClient limits the consumers that are told about one slow client.
const maxConsumersOfSlowClient = 64

// unsentDelivery is a JetStream delivery in an outbound queue. sid is empty for a leafnode.
type unsentDelivery struct{ names, ackSubject, sid string }

// discardForSlowConsumerLocked is like Outbound.discardLocked, but first tells the consumers whose deliveries are in the queue.
// Searching the queue afterwards spares each delivery the work of keeping track. unwritten is the block that was being
// written, or nil. The outbound lock is released meanwhile.
func (c *Conn) discardForSlowConsumerLocked(unwritten []byte) {
	o := &c.outbound
	o.flags |= outClosed
	blocks := o.popAllBlocksLocked()
	o.discardLocked()
	o.mu.Unlock()
	defer o.mu.Lock()
	acc := c.Account()
	hasOneAccount := acc != nil && isClientOrLeafnode(c.Kind()) // unlike routes and gateways
	var unsent []unsentDelivery
	for i, b := range append([][]byte{unwritten}, blocks...) {
		if hasOneAccount {
			unsent = appendUnsentDeliveries(unsent, b, c.Kind().IsLeafnode())
		}
		if i > 0 {
			bufpool.Put(b)
		}
	}
	if len(unsent) > 0 {
		c.broker.Go("consumer notice", func() { c.noticeUnsentDeliveries(acc, unsent) }) // the caller may hold c.mu
	}
}

// appendUnsentDeliveries appends the first delivery of each consumer to each subscription in a block of an outbound queue. The block
// may begin in the middle of a message.
func appendUnsentDeliveries(list []unsentDelivery, block []byte, isLeafnode bool) []unsentDelivery {
	for len(block) > 0 && len(list) < maxConsumersOfSlowClient {
		var line []byte
		line, block, _ = bytes.Cut(block, []byte(crlf))
		switch op, _, _ := bytes.Cut(line, []byte(" ")); string(op) {
		case "MSG", "HMSG", "LMSG":
		default:
			continue
		}
		fields := bytes.Fields(line)
		size, err := strconv.Atoi(string(fields[len(fields)-1]))
		if err != nil || size < 0 || len(fields) < 4 {
			continue
		}
		block = block[min(size, len(block)):]
		sid, reply := fields[2], fields[3]
		if isLeafnode {
			if string(sid) != "+" { // which precedes the reply subject if queue groups follow
				reply = sid
			}
			sid = nil
		}
		if reply = TrimGatewayPrefix(reply); indexDeliverSeparator(reply) >= 0 {
			reply = reply[:indexDeliverSeparator(reply)]
		}
		names, _ := cutConsumerNames(NoticeDeliveryDropped, reply)
		if names != nil && !slices.ContainsFunc(list, func(d unsentDelivery) bool { return d.names == string(names) && d.sid == string(sid) }) {
			list = append(list, unsentDelivery{string(names), string(reply), string(sid)})
		}
	}
	return list
}

// noticeUnsentDeliveries sends a notice for each of the deliveries, unless c has merely listened to it.
func (c *Conn) noticeUnsentDeliveries(acc *Account, unsent []unsentDelivery) {
	for _, d := range unsent {
		n := &ConsumerNotice{Kind: NoticeDeliveryDropped, Subject: d.ackSubject, Reason: drops.SlowConsumer.String(), Server: c.broker.serverName()}
		if n.IsAtLink = c.Kind().IsLink(); !n.IsAtLink {
			c.mu.Lock()
			sub := c.subs[d.sid]
			c.mu.Unlock()
			if sub != nil && sub.isEavesdropper() {
				continue
			}
			n.Client = c.identify()
		}
		acc.sendNotice(n)
	}
}

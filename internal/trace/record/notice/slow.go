package notice

// This file tells consumers about their deliveries in the queue of a slow consumer.

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// maxConsumersOfSlowClient limits the consumers that are told about one slow client.
const maxConsumersOfSlowClient = 64

// unsentDelivery is a JetStream delivery in an outbound queue. sid is empty for a leafnode.
type unsentDelivery struct{ names, ackSubject, sid string }

// NoteUnsent implements core.Witness. Searching the queue afterwards spares each delivery the work of keeping track.
func (Witness) NoteUnsent(c *core.Conn, blocks [][]byte) {
	var unsent []unsentDelivery
	for _, b := range blocks {
		unsent = appendUnsentDeliveries(unsent, b, c.Kind().IsLeafnode())
	}
	acc := c.Account()
	if len(unsent) > 0 {
		c.Broker().Go("consumer notice", func() { noticeUnsentDeliveries(c, acc, unsent) }) // the caller may hold c's lock
	}
}

// appendUnsentDeliveries appends the first delivery of each consumer to each subscription in a block of an outbound
// queue. The block may begin in the middle of a message.
func appendUnsentDeliveries(list []unsentDelivery, block []byte, isLeafnode bool) []unsentDelivery {
	for len(block) > 0 && len(list) < maxConsumersOfSlowClient {
		var line []byte
		line, block, _ = bytes.Cut(block, []byte("\r\n"))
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
		reply = core.TrimDeliverSubject(core.TrimGatewayPrefix(reply))
		names := findConsumerNames(DeliveryDropped, reply)
		if names != nil && !slices.ContainsFunc(list, func(d unsentDelivery) bool { return d.names == string(names) && d.sid == string(sid) }) {
			list = append(list, unsentDelivery{string(names), string(reply), string(sid)})
		}
	}
	return list
}

// noticeUnsentDeliveries sends a notice for each of the deliveries, unless c has merely listened to it.
func noticeUnsentDeliveries(c *core.Conn, acc *core.Account, unsent []unsentDelivery) {
	subs := c.Subscriptions()
	for _, d := range unsent {
		n := &Notice{Kind: DeliveryDropped, Subject: d.ackSubject, Reason: drops.SlowConsumer.String(), Server: c.Broker().ServerName()}
		n.IsAtLink = c.Kind().IsLink()
		if !n.IsAtLink {
			if slices.ContainsFunc(subs, func(s *core.Subscription) bool { return s.SID() == d.sid && s.IsEavesdropper() }) {
				continue
			}
			n.Client = c.Identify()
		}
		sendNotice(acc, n)
	}
}

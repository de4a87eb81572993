package system

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// brokerInterest implements explain.Interest with this server's subscriptions.
type brokerInterest struct {
	system   *System
	preview  core.Preview      // how the message has arrived
	isUnsent bool              // the message would not be sent to this server
	deadline time.Time         // for the answers of streams; if zero, the first question sets it
	accounts []string          // those that the message has reached
	reached  []explain.Message // the message in each of them, after mappings and imports
}

// Deliver implements explain.Interest.
func (b *brokerInterest) Deliver(m explain.Message) (d explain.Delivery) {
	broker := b.system.broker
	acc := broker.LookupAccount(m.Account)
	if acc == nil {
		return d
	}
	if !slices.Contains(b.accounts, m.Account) {
		b.accounts = append(b.accounts, m.Account)
	}
	b.reached = append(b.reached, m)
	v := b.preview
	if m.Republished {
		v = core.Preview{From: core.KindAccount, Size: v.Size}
	}
	v.Account = acc
	v.Subject = m.Subject
	v.Imported = m.Imported
	v.QueuesOnly = v.QueuesOnly && !m.Mapped
	targets, permitted := v.Targets()
	d.IsReserved = !permitted
	if d.IsReserved {
		return d
	}
	if strings.HasPrefix(m.Subject, "$JS.API.") && acc.IsSystemAPI([]byte(m.Subject)) {
		if !explain.IsJetStreamRequest(m.Subject) {
			return d
		}
		// Whichever server gets the request, the API answers it.
		if slices.ContainsFunc(targets, func(t core.Target) bool { return t.Refused == "" }) {
			d.Receivers = []explain.Receiver{{Account: m.Account, Subject: "$JS.API.>", Who: explain.JetStreamAPI}}
			return d
		}
	}
	for i := range targets {
		switch t := &targets[i]; {
		case t.Conn == nil:
			b.addInternalReceiver(&d, t)
		case t.Conn.Kind().IsLink():
			d.Links = append(d.Links, b.describeLink(&v, t))
		default:
			d.Receivers = append(d.Receivers, describeClient(t))
		}
	}
	if v.QueuesOnly {
		d.OtherQueues = listOtherQueues(v)
	}
	if v.From.IsClient() || v.From.IsLeafnode() { // the server that first received the message has looked for its stream
		d.Stream = explain.ClusteredStream{Name: broker.FindStream(acc, []byte(m.Subject)), Stores: broker.FindStoringStream(acc, []byte(m.Subject)) != ""}
	}
	return d
}

// listOtherQueues returns the queue groups that would get the message v if it were not limited to v.Queues.
func listOtherQueues(v core.Preview) (names []string) {
	v.QueuesOnly = false
	targets, _ := v.Targets() // the caller has seen that it is permitted
	for _, t := range targets {
		names = append(names, t.Queues...)
		if t.Sub != nil {
			names = append(names, t.Sub.Queue())
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" || slices.Contains(v.Queues, name) })
}

func newReceiver(t *core.Target, who string) explain.Receiver {
	r := explain.Receiver{Account: t.Account.Name(), Subject: t.Subject, SeenSubject: t.Subject, Who: who}
	if t.Sub != nil {
		r.Subject, r.Queue = t.Sub.Subject(), t.Sub.Queue()
	}
	return r
}

func describeConn(c *core.Conn) string {
	who := fmt.Sprintf("%s %d", c.Kind(), c.ID())
	if name := c.Name(); name != "" {
		who += fmt.Sprintf(" %.256q", name)
	}
	return who
}

func describeClient(t *core.Target) explain.Receiver {
	c := t.Conn
	r := newReceiver(t, describeConn(c))
	if peer := c.MQTT(); peer != nil {
		r.Who, r.MQTT = fmt.Sprintf("MQTT client %.256q", c.Name()), &explain.MQTTReceiver{ClientID: c.Name()}
		r.MQTT.Filter, r.MQTT.QoS = peer.DescribeSubscription(t.Sub)
		if !t.Sub.IsImported() { // an import may change the subject
			r.Refused = explain.MQTTNonDeliveryReason(t.Sub.Subject(), t.Subject)
			if r.Refused != "" {
				r.Rule = explain.ByInterest
			}
		}
	}
	if g := c.Grant(); g != nil && g.User != "" {
		r.Who += " of user " + g.User
		r.User = g.User
	}
	if t.Refused != "" {
		r.Deny(describeUser(c.Grant()))
	}
	return r
}

// addInternalReceiver adds a subscription of the server itself.
func (b *brokerInterest) addInternalReceiver(d *explain.Delivery, t *core.Target) {
	r := newReceiver(t, "this server itself")
	_, stream := t.Sub.Stream()
	switch pattern := t.Sub.Subject(); {
	case stream != "":
		r.Stream, r.Who = stream, fmt.Sprintf("stream %q", stream)
		b.askStream(t, &r)
	case t.Sub.IsOfflineStream():
		probe, isTaken := b.probeStream(t, 0)
		if !isTaken { // the stream is served after all, or another one has the subject
			return
		}
		r.Who, r.Refused = "a stream", "it is offline"
		if probe != nil {
			r.Stream = probe.Events[1].Stream
			r.Who = fmt.Sprintf("stream %q", r.Stream)
			r.SetStreamOutcome(probe)
		}
	case strings.HasPrefix(pattern, protocol.MQTTPublishPrefix):
		d.Republished = strings.TrimPrefix(t.Subject, protocol.MQTTPublishPrefix)
		return
	case strings.HasPrefix(pattern, protocol.ServiceReplyPrefix) && !t.Account.AwaitsResponse([]byte(t.Subject)):
		return
	case strings.HasPrefix(pattern, protocol.AckPrefix), strings.HasPrefix(pattern, pullmsg.Prefix):
		r.Who = "a JetStream consumer"
	}
	if r.Refused != "" {
		r.Rule = explain.ByStream
	}
	d.Receivers = append(d.Receivers, r)
}

// askStream records in r why the stream behind t would not store the message, or why that is unknown.
func (b *brokerInterest) askStream(t *core.Target, r *explain.Receiver) {
	if b.isUnsent {
		return // the sender knows what stops the message
	}
	size := b.preview.Size
	if most := int(b.system.monitor.Options().MaxPayload); most > 0 {
		size = min(size, most) // another server has named the size
	}
	switch probe, isTaken := b.probeStream(t, size); {
	case !isTaken:
		r.Refused = "it is closing"
	case probe != nil:
		r.SetStreamOutcome(probe)
	default:
		r.Unknown = fmt.Sprintf("whether stream %q would store it is unknown: it did not answer in time", r.Stream)
	}
}

// probeStream returns the trace of a message of the given size in bytes, whose second event is that of the stream
// behind t, or nil if the stream does not answer in time. isTaken is false if its subscription has declined the
// message.
func (b *brokerInterest) probeStream(t *core.Target, size int) (probe *trace.Message, isTaken bool) {
	inbox, err := b.system.newExplainInbox(1)
	if err != nil {
		return nil, true
	}
	defer inbox.Close()
	if !t.ProbeStream(size, b.system.account, string(inbox.Subject("0"))) {
		return nil, false
	}
	if b.deadline.IsZero() {
		b.deadline = time.Now().Add(allProbesTimeout)
	}
	r, ok := inbox.await(min(probeTimeout, time.Until(b.deadline)))
	if !ok {
		return nil, true
	}
	m, err := trace.Parse(r.body, "")
	if err != nil || len(m.Events) < 2 {
		return nil, true
	}
	return m, true
}

// describeLink describes the link of t, and the message v as it would arrive at the other end.
func (b *brokerInterest) describeLink(v *core.Preview, t *core.Target) explain.Link {
	c := t.Conn
	l := explain.Link{
		End: newLinkEnd(c), ServerID: c.PeerServerID(), Server: c.Name(), Receiver: newReceiver(t, describeConn(c)),
		HasInterest: t.HasInterest, IsIfChosen: t.IsIfChosen, IsBarred: t.IsBarred, Patterns: t.Patterns, Refusal: t.Refused,
		Arrival: explain.Arrival{Kind: c.Kind().TraceKind(), From: b.system.id, FromAccount: t.Account.Name(), Subject: t.Subject, Queues: t.Queues},
	}
	l.Receiver.IsLink = true
	if !v.Imported {
		l.Arrival.Origin = v.Origin
	}
	switch peer := c.Peer().(type) {
	case core.LeafnodeLink:
		l.Arrival.Account = peer.PeerAccount()
		if l.End.IsSpoke {
			l.Hub = t.Account.Name() + " " + cmp.Or(peer.PeerCluster(), l.ServerID)
		}
	case core.OutboundLink:
		l.Receiver.Who = fmt.Sprintf("Gateway %q", peer.DialedCluster())
		// A nats-server may be sent everything until it objects, which is no sign of a subscriber.
		subs := t.Account.GatewaySubscriptions([]byte(t.Subject))
		i := slices.IndexFunc(subs, func(s core.GatewaySubscription) bool {
			return s.Cluster == peer.DialedCluster() && (s.Queue == "" || slices.Contains(t.Queues, s.Queue))
		})
		l.HasInterest = l.HasInterest && i >= 0
		if l.HasInterest {
			l.Receiver.Subject, l.Receiver.Queue = subs[i].Subject, subs[i].Queue
		}
	}
	return l
}

// newLinkEnd describes this server's end of the link c.
func newLinkEnd(c *core.Conn) *explain.LinkEnd {
	end := &explain.LinkEnd{Kind: c.Kind().TraceKind(), Peer: c.Name()}
	if rules := c.LinkRules(); rules != nil {
		end.Rules = *rules
	}
	if l, ok := c.Peer().(core.LeafnodeLink); ok {
		config, _ := l.RemoteConfig()
		end.Remote, _ = config.(*conf.RemoteLeafOpts)
		end.Admits, end.User = l.WouldAdmit, c.Grant().User
		access, _ := c.LeafnodeAccess()
		end.IsSpoke = c.Kind().IsSpoke()
		end.IsIsolated = access.IsIsolated
		end.IsOneOfMany = c.Account().HasSeveralLeafnodes()
	}
	return end
}

// LinkEnds implements explain.Interest.
func (b *brokerInterest) LinkEnds(account string) (ends []*explain.LinkEnd) {
	b.system.broker.EachConn(func(c *core.Conn) bool {
		hasRules := c.Kind().IsLink() && c.LinkRules() != nil
		if hasRules && (c.Kind().IsRoute() || c.Account().Name() == account) {
			ends = append(ends, newLinkEnd(c))
		}
		return true
	})
	slices.SortFunc(ends, func(x, y *explain.LinkEnd) int { return strings.Compare(x.Peer, y.Peer) })
	return slices.CompactFunc(ends, func(x, y *explain.LinkEnd) bool {
		return x.Kind == trace.Route && y.Kind == trace.Route && x.Peer == y.Peer
	})
}

// maxPatterns is the maximum number of subjects that SubscribedSubjects returns. It bounds the search for similar
// subjects.
const maxPatterns = 100_000

// SubscribedSubjects returns the subjects that clients and other servers subscribe to in an account.
func (b *brokerInterest) SubscribedSubjects(account string) (list []string) {
	acc := b.system.broker.LookupAccount(account)
	if acc == nil {
		return nil
	}
	for sub := range acc.Subscriptions() {
		if _, stream := sub.Stream(); (sub.Conn() != nil || stream != "") && len(list) < maxPatterns {
			list = append(list, sub.Subject())
		}
	}
	for _, sub := range acc.GatewaySubscriptions(nil) {
		if len(list) < maxPatterns {
			list = append(list, sub.Subject)
		}
	}
	return list
}

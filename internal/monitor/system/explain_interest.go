package system

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/monitor/explain"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// brokerInterest implements explain.Interest with this server's subscriptions.
type brokerInterest struct {
	system   *System
	preview  core.Preview // how the message has arrived
	deadline time.Time    // for the answers of streams
}

// Deliver implements explain.Interest.
func (b *brokerInterest) Deliver(m explain.Message) (d explain.Delivery) {
	broker := b.system.broker
	acc := broker.LookupAccount(m.Account)
	if acc == nil {
		return d
	}
	v := b.preview
	if m.Republished {
		v = core.Preview{From: core.KindAccount, Size: v.Size}
	}
	v.Account, v.Subject, v.Imported, v.QueuesOnly = acc, m.Subject, m.Imported, v.QueuesOnly && !m.Mapped
	targets, permitted := v.Targets()
	if d.IsReserved = !permitted; d.IsReserved {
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
	if v.From.IsClient() || v.From.IsLeafnode() { // the server that first received the message has looked for its stream
		d.Stream = explain.ClusteredStream{Name: broker.FindStream(acc, []byte(m.Subject)), Stores: broker.FindStoringStream(acc, []byte(m.Subject)) != ""}
	}
	return d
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
			if r.Refused = explain.MQTTNonDeliveryReason(t.Sub.Subject(), t.Subject); r.Refused != "" {
				r.Rule = explain.ByInterest
			}
		}
	}
	if g := c.Grant(); g != nil && g.User != "" {
		r.Who += " of user " + g.User
		r.User = g.User
	}
	if t.Refused != "" {
		r.Refused, r.Rule = explain.MayNotReceive, explain.ByPermission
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
		r.Refused, r.Unknown = b.probeStream(t, stream)
	case t.Sub.IsOfflineStream():
		r.Who, r.Refused = "a stream", "it is offline"
	case strings.HasPrefix(pattern, protocol.MQTTPublishPrefix):
		d.Republished = strings.TrimPrefix(t.Subject, protocol.MQTTPublishPrefix)
		return
	case strings.HasPrefix(pattern, protocol.ServiceReplyPrefix) && !t.Account.AwaitsResponse([]byte(t.Subject)):
		return
	case strings.HasPrefix(pattern, protocol.AckPrefix), strings.HasPrefix(pattern, "$JS.API.CONSUMER.MSG.NEXT."):
		r.Who = "a JetStream consumer"
	}
	if r.Refused != "" {
		r.Rule = explain.ByStream
	}
	d.Receivers = append(d.Receivers, r)
}

// probeStream returns why the stream behind t would not store the message, or why that is unknown.
func (b *brokerInterest) probeStream(t *core.Target, name string) (refusal, unknown string) {
	unknown = fmt.Sprintf("whether stream %q would store it is unknown: it did not answer in time", name)
	inbox, err := b.system.newExplainInbox(1)
	if err != nil {
		return "", unknown
	}
	defer inbox.close()
	if !t.ProbeStream(b.preview.Size, b.system.account, inbox.subjectOf(0)) {
		return "it is closing", ""
	}
	r, ok := inbox.await(b.deadline)
	if !ok {
		return "", unknown
	}
	m, err := trace.Parse(r.body, "")
	if err != nil || len(m.Events) < 2 {
		return "", unknown
	}
	return explain.DescribeStreamOutcome(&m.Events[1])
}

// describeLink describes the link of t, and the message v as it would arrive at the other end.
func (b *brokerInterest) describeLink(v *core.Preview, t *core.Target) explain.Link {
	c := t.Conn
	l := explain.Link{
		End: newLinkEnd(c), ServerID: c.PeerServerID(), Server: c.Name(), Receiver: newReceiver(t, describeConn(c)),
		HasInterest: t.HasInterest, IsIfChosen: t.IsIfChosen, Refusal: t.Refused,
		Arrival: explain.Arrival{Kind: c.Kind().TraceKind(), From: b.system.id, FromAccount: t.Account.Name(), Subject: t.Subject, Queues: t.Queues},
	}
	l.Receiver.IsLink = true
	if !v.Imported {
		l.Arrival.Origin = v.Origin
	}
	switch peer := c.Peer().(type) {
	case core.LeafnodeLink:
		l.Arrival.Account = peer.PeerAccount()
	case core.OutboundLink:
		l.Receiver.Who = fmt.Sprintf("Gateway %q", peer.DialedCluster())
		// A nats-server may be sent everything until it objects, which is no sign of a subscriber.
		subs := t.Account.GatewaySubscriptions([]byte(t.Subject))
		i := slices.IndexFunc(subs, func(s core.GatewaySubscription) bool {
			return s.Cluster == peer.DialedCluster() && (s.Queue == "" || slices.Contains(t.Queues, s.Queue))
		})
		if l.HasInterest = l.HasInterest && i >= 0; l.HasInterest {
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
	}
	return end
}

// LinkEnds implements explain.Interest.
func (b *brokerInterest) LinkEnds(account string) (ends []*explain.LinkEnd) {
	b.system.broker.EachConn(func(c *core.Conn) bool {
		if c.Kind().IsLink() && c.LinkRules() != nil && (c.Kind().IsRoute() || c.Account().Name() == account) {
			ends = append(ends, newLinkEnd(c))
		}
		return true
	})
	slices.SortFunc(ends, func(x, y *explain.LinkEnd) int { return strings.Compare(x.Peer, y.Peer) })
	return slices.CompactFunc(ends, func(x, y *explain.LinkEnd) bool {
		return x.Kind == trace.Route && y.Kind == trace.Route && x.Peer == y.Peer
	})
}

// maxPatterns is the maximum number of subjects that SubscribedSubjects returns. It bounds the search for similar subjects.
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

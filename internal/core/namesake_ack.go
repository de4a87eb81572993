package core

// Consumers in two JetStream domains have the same ack subjects if they and their streams have the same names. If one
// stream mirrors the other, even the numbers in those subjects can be equal. So an acknowledgement goes to the consumer
// in its own cluster first, and crosses a leafnode connection only if that consumer has made no such delivery. [J-110]

import (
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// PlainAckTokens follow the names of the stream and the consumer in a consumer's subscription to the short form of ack
// subjects.
const PlainAckTokens = ".*.*.*.*.*"

// IsKeptFromLeafnodes reports whether m is an acknowledgement that a consumer behind a leafnode connection could also
// take for its own. The consumer that gets it must publish it again unless it has made the delivery.
func (m *Msg) IsKeptFromLeafnodes() bool { return m.isKeptFromLeafnodes }

// keepFromNamesakes marks the acknowledgement m, which matches the subscriptions in r, if it enters this cluster here,
// and both this cluster and another domain have a consumer for it.
func (p *Publisher) keepFromNamesakes(m *Msg, r *sublist.Result[*Subscription]) {
	isEntry := isClientOrLeafnode(m.From) || m.From.IsGateway()
	if !isEntry || m.isKeptFromLeafnodes {
		return
	}
	var own *Subscription
	hasNamesake := false
	for _, sub := range r.Plain {
		switch c := sub.conn; {
		case !strings.HasSuffix(sub.subject, PlainAckTokens) || sub.viaImport != nil || sub.servesUsers:
		case c == nil:
			own = sub
		case p.arrivedOver(c, m):
			return // the other side has a consumer too, which has declined it or cannot
		case sub.IsBehindLeafnode():
			hasNamesake = true
		case c.Kind().IsRoute() && c.PeerIsMidge():
			own = sub
		}
	}
	if own != nil && !hasNamesake && p.broker.gateways != nil {
		p.subjectScratch = append(p.subjectScratch[:0], own.subject...)
		hasNamesake = m.Account.HasGatewaySubscription(p.subjectScratch)
	}
	m.isKeptFromLeafnodes = own != nil && hasNamesake
}

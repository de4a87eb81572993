package core

// kindSet is a set of Kind values, with one bit for each.
type kindSet uint16

func kindSetOf(kinds ...Kind) kindSet {
	var s kindSet
	for _, k := range kinds {
		s |= 1 << k
	}
	return s
}

// allKinds is the set of all kinds. It does not exclude the connection that sent a message: each client chooses
// whether it receives its own messages (echo), and that is checked at delivery.
const allKinds kindSet = 1<<kindCount - 1

// localKinds are the kinds that are not links: clients and the parts of this server.
var localKinds = kindSetOf(KindClient, KindSystem, KindJetStream, KindAccount)

// audience lists the kinds of connection that may receive a message, indexed by the kind of its sender.
//
// A message from a route is never sent to another route, because every server of a cluster is one hop away. A message
// from a gateway stays in this cluster and its leafnodes. A message that a spoke receives from its hub is not
// forwarded to routes, because each server of the spoke's cluster has its own connection to the hub.
var audience = [kindCount]kindSet{
	KindClient:    allKinds,
	KindSystem:    allKinds,
	KindJetStream: allKinds,
	KindAccount:   allKinds,
	KindRoute:     localKinds | kindSetOf(KindLeafHub),
	KindGateway:   localKinds | kindSetOf(KindRoute, KindLeafHub, KindLeafSpoke),
	KindLeafHub:   allKinds,
	KindLeafSpoke: allKinds &^ kindSetOf(KindRoute),
}

// queueRedirects lists the kinds of connection to which a message for a queue group may be passed on when the group has
// no member on this server. The index is the kind of the message's sender. [route.md 12.2]
var queueRedirects = [kindCount]kindSet{
	KindRoute: kindSetOf(KindRoute),
}

// mayRedirectQueueMsg reports whether a message may be redirected to another server when no local member of its queue
// group accepts it. The arguments are the kinds of its sender and of the new receiver.
func mayRedirectQueueMsg(from, to Kind) bool { return queueRedirects[from]&(1<<to) != 0 }

// offeredToGateways lists the kinds of sender whose messages may be forwarded to other clusters.
var offeredToGateways = kindSetOf(KindClient, KindSystem, KindJetStream, KindAccount, KindLeafHub, KindLeafSpoke)

// IsOfferedToGateways reports whether the messages of a sender of kind k may be forwarded to other clusters.
func (k Kind) IsOfferedToGateways() bool { return offeredToGateways&(1<<k) != 0 }

// leafnodeKinds are the two kinds of leafnode connection. Queue group members that are reached through a leafnode are
// chosen only as a last resort.
var leafnodeKinds = kindSetOf(KindLeafHub, KindLeafSpoke)

// advertisedToRoutes lists the kinds of link whose subscriptions this server announces to its routes. [L-12]
var advertisedToRoutes = kindSetOf(KindLeafHub)

// alwaysGetResponses lists the kinds of link that always receive the response to a service import, even where the usual
// forwarding rules (see audience) forbid it. [L-11]
var alwaysGetResponses = kindSetOf(KindLeafSpoke)

// advertisedToLeafnodes lists the kinds of subscriber whose interest is announced over a leafnode connection, indexed
// by this server's side of that connection. A hub announces all interest. A spoke announces its local interest and, if
// it is itself a hub for other leafnodes, their interest. [leafnode.md 7.1]
var advertisedToLeafnodes = [kindCount]kindSet{
	KindLeafHub:   localKinds | kindSetOf(KindRoute, KindLeafHub, KindLeafSpoke),
	KindLeafSpoke: localKinds | kindSetOf(KindLeafHub),
}

// AdvertisedToRoutes reports whether the subscriptions of a link of kind k are announced to this server's routes.
// [L-12]
func (k Kind) AdvertisedToRoutes() bool { return advertisedToRoutes&(1<<k) != 0 }

// ReceivesInterestFrom reports whether a leafnode connection of kind k is told about the subscriptions of the given
// kind of subscriber.
func (k Kind) ReceivesInterestFrom(subscriber Kind) bool {
	return advertisedToLeafnodes[k]&(1<<subscriber) != 0
}

// IsSpoke reports whether this server is the spoke of a connection of kind k.
func (k Kind) IsSpoke() bool { return k == KindLeafSpoke }

// IsLeafnode reports whether k is a leafnode connection.
func (k Kind) IsLeafnode() bool { return leafnodeKinds&(1<<k) != 0 }

// MayDeliverTo reports whether a message from a sender of kind k may be delivered to a receiver of the given kind.
func (k Kind) MayDeliverTo(to Kind) bool { return audience[k]&(1<<to) != 0 }

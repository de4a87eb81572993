package core

// kindSet is a set of kinds, one bit each.
type kindSet uint16

func setOf(kinds ...Kind) kindSet {
	var s kindSet
	for _, k := range kinds {
		s |= 1 << k
	}
	return s
}

// allKinds includes the connection a message came from: echo is a client's
// own choice and decided at delivery.
const allKinds kindSet = 1<<kindCount - 1

// localKinds are the kinds that receive messages on this server itself.
var localKinds = setOf(KindClient, KindSystem, KindJetStream, KindAccount)

// audience lists the kinds that a message may go to, by where it came from.
//
// A message from a route is never sent to another route: every server of a
// cluster is one hop away. A message from a gateway stays in this cluster and
// its leafnodes. A message from a leafnode's hub is not sent on to routes: each
// server of the spoke's cluster has its own connection to the hub.
var audience = [kindCount]kindSet{
	KindClient:    allKinds,
	KindSystem:    allKinds,
	KindJetStream: allKinds,
	KindAccount:   allKinds,
	KindRoute:     localKinds | setOf(KindLeafHub),
	KindGateway:   localKinds | setOf(KindRoute, KindLeafHub, KindLeafSpoke),
	KindLeafHub:   allKinds,
	KindLeafSpoke: allKinds &^ setOf(KindRoute),
}

// queueRedirects lists the kinds that get a queue group's message when it has found no
// member on this server, by where it came from. [route.md 12.2]
var queueRedirects = [kindCount]kindSet{
	KindRoute: setOf(KindRoute),
}

// mayRedirect reports whether a message from a publisher of kind from may be passed on to a holder
// of kind to when no local queue member takes it.
func mayRedirect(from, to Kind) bool { return queueRedirects[from]&(1<<to) != 0 }

// offeredToGateways lists the kinds whose messages are offered to other clusters.
var offeredToGateways = setOf(KindClient, KindSystem, KindJetStream, KindAccount, KindLeafHub, KindLeafSpoke)

// leafnodeKinds are the links whose queue members are chosen last.
var leafnodeKinds = setOf(KindLeafHub, KindLeafSpoke)

// advertisedToRoutes are the links whose interest is sent to the cluster. [L-12]
var advertisedToRoutes = setOf(KindLeafHub)

// alwaysGetReplies are the links that get replies to their service requests, whatever the reply's
// origin. [L-11]
var alwaysGetReplies = setOf(KindLeafSpoke)

// advertisedToLeafnodes lists the kinds whose interest is sent to a leafnode. A hub sends all
// interest; a spoke sends its own and that of its own leafnodes. [leafnode.md 7.1]
var advertisedToLeafnodes = [kindCount]kindSet{
	KindLeafHub:   localKinds | setOf(KindRoute, KindLeafHub, KindLeafSpoke),
	KindLeafSpoke: localKinds | setOf(KindLeafHub),
}

// AdvertisedToRoutes reports whether the cluster gets what a link of kind k is
// interested in. [L-12]
func (k Kind) AdvertisedToRoutes() bool { return advertisedToRoutes&(1<<k) != 0 }

// HearsOf reports whether a leafnode of kind k gets the interest of a holder of another
// kind.
func (k Kind) HearsOf(holder Kind) bool { return advertisedToLeafnodes[k]&(1<<holder) != 0 }

// IsSpoke reports whether this server is the spoke of a connection of kind k.
func (k Kind) IsSpoke() bool { return k == KindLeafSpoke }

// IsLeafnode reports whether k is a leafnode connection.
func (k Kind) IsLeafnode() bool { return leafnodeKinds&(1<<k) != 0 }

// mayReach reports whether a message from a publisher of kind from may go to a
// holder of kind to.
func mayReach(from, to Kind) bool { return audience[from]&(1<<to) != 0 }

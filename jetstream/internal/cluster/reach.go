package cluster

import (
	"slices"
	"time"
)

// Servers do not relay messages around a failed link, so the clients of a server cannot use a leader that their server
// does not reach. This file finds the servers that would be better leaders than this one. [JC-163]

// reachSettleTime is how long a server must have been better connected before it counts. The servers notice a start or
// a loss at different times.
const reachSettleTime = 5 * time.Second

// listMissingMembers returns Peer.Missing for this server.
func (node *Node) listMissingMembers() []string {
	st, missing := node.State(), []string{}
	for _, server := range st.Members {
		if !st.IsPresent(server) {
			missing = append(missing, server)
		}
	}
	return missing
}

// updateBetterConnected notes since when each server has reached all the servers that this one does, and more. A
// leadership that moves only to such a server cannot come back while the links stay as they are.
func (node *Node) updateBetterConnected(others []*Peer, now time.Time) {
	all := append(slices.Clone(others), &node.self)
	own, since := listSeparated(&node.self, all), make(map[string]time.Time)
	for _, peer := range others {
		if peer.Missing == nil || len(own) == 0 {
			continue
		}
		theirs := listSeparated(peer, all)
		if len(theirs) >= len(own) || slices.ContainsFunc(theirs, func(s string) bool { return !slices.Contains(own, s) }) {
			continue
		}
		since[peer.Server] = now
		if earlier, ok := node.betterConnectedSince[peer.Server]; ok {
			since[peer.Server] = earlier
		}
	}
	node.betterConnectedSince = since
}

// listSeparated returns the servers whose link with peer has failed in at least one direction.
func listSeparated(peer *Peer, all []*Peer) []string {
	list := slices.Clone(peer.Missing)
	for _, other := range all {
		if slices.Contains(other.Missing, peer.Server) && !slices.Contains(list, other.Server) {
			list = append(list, other.Server)
		}
	}
	return list
}

// listBetterConnected returns State.BetterConnected.
func (node *Node) listBetterConnected() (servers []string) {
	for server, since := range node.betterConnectedSince {
		if time.Since(since) >= reachSettleTime {
			servers = append(servers, server)
		}
	}
	slices.Sort(servers)
	return servers
}

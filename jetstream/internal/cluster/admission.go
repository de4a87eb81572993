package cluster

import (
	"slices"
	"time"
)

// A cluster is upgraded one server at a time only from the last release. A server of an earlier release is refused as a
// member: it counts as offline, and no Raft messages are exchanged with it. To Raft that is a partition, so the side
// with the majority continues, and no data is at risk. The server's routes are not affected. [JC-115]

// upgradeAdvice tells the operator how to upgrade servers that are refused.
const upgradeAdvice = "stop all servers and start them with this version"

// admission is what this server has decided about another server's version.
type admission uint8

const (
	admissionUnknown admission = iota // nothing has arrived from the server
	admissionPending                  // it has sent Raft messages, but no announcement
	admissionGranted
	admissionRefused
)

// admitServer decides from a server's announcement whether its version may be a member of this server's groups.
func (node *Node) admitServer(peer *Peer) bool {
	if peer.ProtocolLevel >= protocolLevel && peer.Clock != 0 { // 0.6.0 has the same level, but announces no clock
		delete(node.refusedServers, peer.Server)
		node.driver.flowControlFor(peer.Server).admission = admissionGranted
		return true
	}
	if node.refusedServers.update(peer, time.Now()) {
		node.opt.Log.Errorf("JetStream cluster: server %q runs a version of midge that is too old for this server's meta group, and counts as offline: %s",
			peer.Server, upgradeAdvice)
		node.driver.flowControlFor(peer.Server).admission = admissionRefused
		delete(node.otherServers, peer.Server)
		node.stateIsStale = true
		node.announceSelf()
	}
	return false
}

// listRefusedServers returns the servers that are online, but too old to be members.
func (node *Node) listRefusedServers() []*Peer { return node.refusedServers.present(time.Now()) }

// waitsForRefusedMeta reports whether this server must not bootstrap a meta group, because refused servers have one in
// use. Both groups would respond to API requests, and could assign the same stream name.
func (node *Node) waitsForRefusedMeta() bool {
	members := slices.DeleteFunc(node.listRefusedServers(), func(o *Peer) bool { return !o.MetaUsable })
	if len(members) == 0 {
		return false
	}
	node.self.BootstrapServer = ""
	if node.isNewSecond {
		node.joinWaitSeconds++
		if node.joinWaitSeconds == leaderlessTimeoutSeconds {
			node.opt.Log.Warnf("JetStream cluster: this server cannot join the meta group, whose servers %q are too old: %s", namesOf(members), upgradeAdvice)
		}
	}
	return true
}

func namesOf(servers []*Peer) (names []string) {
	for _, o := range servers {
		names = append(names, o.Server)
	}
	return names
}

// checkAdmission reports whether Raft messages are accepted from the server at the other end of flow. They are dropped
// until the server has announced its version. Otherwise this server could catch up from a leader that it is about to
// refuse, and report that it is healthy.
func (d *raftDriver) checkAdmission(flow *flowControl) bool {
	if flow.admission == admissionUnknown {
		// A server responds to the first announcement of another with its own, which shortens the wait.
		flow.admission = admissionPending
		d.opt.onUnannouncedServer()
	}
	return flow.admission == admissionGranted
}

// marksFormat is the store format with store.Marks. A server of the release before could not apply their changes, so
// no stream stores them until all servers are upgraded. [J-183]
const marksFormat = 10

// allReadMarks returns the value for s.AllReadMarks on the named server.
func (s *State) allReadMarks(self string) bool {
	formats := make(map[string]int)
	for _, server := range s.Members {
		place, _ := decodePlacementInfo(s.Memberships[server].Place)
		formats[server] = place.StoreFormat
	}
	for i := range s.Present {
		formats[s.Present[i].Server] = s.Present[i].Place.StoreFormat
	}
	delete(formats, self)
	for _, format := range formats {
		if format < marksFormat {
			return false
		}
	}
	return s.Usable
}

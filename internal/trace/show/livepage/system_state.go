package livepage

import (
	"encoding/json"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
)

// maxServers is the maximum number of servers that are tracked. It is larger than the number that the page shows, so
// that the page can report the total.
const maxServers = 2000

// server is the latest state of one server.
type server struct {
	serverIdentity
	firstHeard, lastHeard time.Time     // when its first and its last response arrived
	silence               time.Duration // time since lastHeard, or 0 if the server is responding

	statsz   lastTwoResponses[serverStats]
	varz     lastTwoResponses[varz]
	routez   lastTwoResponses[routez]
	gatewayz lastTwoResponses[gatewayz]
	leafz    lastTwoResponses[leafz]
	connz    lastTwoResponses[connz]
	jsz      lastTwoResponses[jsz]
	dropz    lastTwoResponses[dropz]
}

// systemState holds the latest state of all servers in the system. Only the polling loop may access its fields, with
// the exception of recentDrops and snapshot.
type systemState struct {
	servers      map[string]*server // by ID
	pollingSince time.Time          // when the page was last opened
	recentDrops  recentDrops
	snapshot     atomic.Pointer[snapshot]
}

func newSystemState() *systemState { return &systemState{servers: make(map[string]*server)} }

// pollInterval returns the time between two polls of a system of this size.
func (k *systemState) pollInterval() time.Duration {
	return min(maxInterval, defaultInterval*time.Duration(1+len(k.servers)/serversPerIntervalStep))
}

// mostConsumers returns the largest number of consumers that one server has to diagnose for a poll.
func (k *systemState) mostConsumers() (most int) {
	for _, s := range k.servers {
		if s.jsz.latest.Causes != nil {
			most = max(most, s.jsz.latest.Consumers)
		}
	}
	return most
}

// update applies the responses in the inbox, and returns the new view.
func (k *systemState) update(in *responseInbox, now time.Time) *View {
	for _, a := range in.responses {
		k.addResponse(a)
	}
	k.findSilentServers(now)
	v := k.view(now)
	if in.numDropped > 0 {
		v.Notes = append(v.Notes, "Some servers sent more than the page can process: "+
			wording.CountIrregular(in.numDropped, "response is", "responses are")+" left out.")
	}
	k.snapshot.Store(k.takeSnapshot(v))
	return v
}

// findSilentServers marks the servers that have missed several polls. It removes a server that has been silent for
// keptSpan. It also removes the old entry of a restarted server, which reappears with the same name and a new ID.
func (k *systemState) findSilentServers(now time.Time) {
	newest := make(map[[2]string]time.Time)
	for _, s := range k.servers {
		if name := [2]string{s.Cluster, s.Name}; s.firstHeard.After(newest[name]) {
			newest[name] = s.firstHeard
		}
	}
	const toleratedPolls = 3
	tolerated := toleratedPolls * k.pollInterval()
	for id, s := range k.servers {
		switch quiet := now.Sub(s.lastHeard); {
		case quiet > keptSpan, newest[[2]string{s.Cluster, s.Name}].Sub(s.lastHeard) > defaultInterval/2:
			delete(k.servers, id)
		case quiet <= tolerated:
			s.silence = 0
		case s.silence > 0 || now.Sub(k.pollingSince) > tolerated: // servers are not polled while the page is closed
			s.silence = quiet
		}
	}
}

// addResponse updates a server's state from one of its responses. Invalid responses are ignored.
func (k *systemState) addResponse(resp response) {
	var e envelope
	if json.Unmarshal(resp.body, &e) != nil || e.Server.ID == "" {
		return
	}
	s := k.servers[e.Server.ID]
	if s == nil {
		if len(k.servers) == maxServers {
			return
		}
		s = &server{firstHeard: resp.receivedAt}
		k.servers[e.Server.ID] = s
	}
	s.serverIdentity, s.lastHeard = e.Server, resp.receivedAt
	switch resp.page {
	case "STATSZ":
		if e.Statsz != nil {
			s.statsz.set(*e.Statsz, resp.receivedAt)
		}
	case "VARZ":
		s.varz.decode(e.Data, resp.receivedAt)
	case "ROUTEZ":
		s.routez.decode(e.Data, resp.receivedAt)
	case "GATEWAYZ":
		s.gatewayz.decode(e.Data, resp.receivedAt)
	case "LEAFZ":
		s.leafz.decode(e.Data, resp.receivedAt)
	case "CONNZ":
		s.connz.decode(e.Data, resp.receivedAt)
	case "JSZ":
		s.jsz.decode(e.Data, resp.receivedAt)
	case "DROPZ":
		s.dropz.decode(e.Data, resp.receivedAt)
	}
}

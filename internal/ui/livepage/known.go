package livepage

import (
	"encoding/json"
	"time"
)

// serverExpiry is how long a server stays on the page after its last response.
const serverExpiry = time.Minute

// maxServers is the maximum number of servers that are tracked. It is larger than the number that the page shows, so
// that the page can report the total.
const maxServers = 2000

// server is the latest state of one server.
type server struct {
	serverIdentity
	lastHeard time.Time // when its last STATSZ response arrived

	serverStats
	hasStats        bool    // statistics have arrived at least once
	inRate, outRate float64 // messages per second, or -1 if not known yet

	routez   routez
	gatewayz gatewayz
	leafz    leafz
	connz    connz
	jsz      jsz
	dropz    dropz
}

// systemState holds the latest state of all servers in the system, by server ID.
type systemState struct{ servers map[string]*server }

func newSystemState() *systemState { return &systemState{servers: make(map[string]*server)} }

// update applies the responses in the inbox, removes servers that have stopped responding, and returns the new view.
func (k *systemState) update(in *inbox, now time.Time) *View {
	for _, a := range in.responses {
		k.addResponse(a)
	}
	for id, s := range k.servers {
		if now.Sub(s.lastHeard) > serverExpiry {
			delete(k.servers, id)
		}
	}
	v := k.view(now)
	if in.numDropped > 0 {
		v.Notes = append(v.Notes, "Some servers sent more than the page can process: "+plural(in.numDropped, "response is", "responses are")+" left out.")
	}
	return v
}

// addResponse updates a server's state from one of its responses. Invalid responses are ignored.
func (k *systemState) addResponse(a response) {
	var e envelope
	if json.Unmarshal(a.body, &e) != nil || e.Server.ID == "" {
		return
	}
	s := k.servers[e.Server.ID]
	if s == nil {
		if len(k.servers) == maxServers {
			return
		}
		s = &server{inRate: -1, outRate: -1, lastHeard: a.receivedAt}
		k.servers[e.Server.ID] = s
	}
	s.serverIdentity = e.Server
	switch a.page {
	case "STATSZ":
		if e.Statsz != nil {
			s.updateRates(e.Statsz, a.receivedAt)
		}
	case "ROUTEZ":
		decodePage(e.Data, &s.routez)
	case "GATEWAYZ":
		decodePage(e.Data, &s.gatewayz)
	case "LEAFZ":
		decodePage(e.Data, &s.leafz)
	case "CONNZ":
		decodePage(e.Data, &s.connz)
	case "JSZ":
		decodePage(e.Data, &s.jsz)
	case "DROPZ":
		decodePage(e.Data, &s.dropz)
	}
}

// updateRates stores the server's new statistics, and computes message rates from the difference to the previous
// statistics.
func (s *server) updateRates(f *serverStats, at time.Time) {
	in, out := f.messageCounts()
	wasIn, wasOut := s.messageCounts()
	if seconds := at.Sub(s.lastHeard).Seconds(); s.hasStats && seconds > 0 && in >= wasIn && out >= wasOut {
		s.inRate, s.outRate = float64(in-wasIn)/seconds, float64(out-wasOut)/seconds
	}
	s.serverStats, s.lastHeard, s.hasStats = *f, at, true
}

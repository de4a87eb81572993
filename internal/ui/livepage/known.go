package livepage

import (
	"encoding/json"
	"time"
)

// silence is how long a server stays on the page after its last response.
const silence = time.Minute

// maxServers is the maximum number of servers that are tracked. It is larger than the number that the page shows, so
// that the page can report the total.
const maxServers = 2000

// server is the latest state of one server.
type server struct {
	identity
	heard time.Time // when its last STATSZ response arrived

	figures
	counted bool    // figures has been set at least once
	in, out float64 // messages per second, or -1 if not known yet

	routez   routez
	gatewayz gatewayz
	leafz    leafz
	connz    connz
	jsz      jsz
	dropz    dropz
}

// known holds the latest state of all servers in the system, by server ID.
type known struct{ servers map[string]*server }

func newKnown() *known { return &known{servers: make(map[string]*server)} }

// update applies the responses in the inbox, removes servers that have stopped responding, and returns the new view.
func (k *known) update(in *inbox, now time.Time) *View {
	for _, a := range in.responses {
		k.addResponse(a)
	}
	for id, s := range k.servers {
		if now.Sub(s.heard) > silence {
			delete(k.servers, id)
		}
	}
	v := k.view(now)
	if in.left > 0 {
		v.Notes = append(v.Notes, "Some servers said more than the page can take: "+plural(in.left, "answer is", "answers are")+" left out.")
	}
	return v
}

// addResponse updates a server's state from one of its responses. Invalid responses are ignored.
func (k *known) addResponse(a response) {
	var e envelope
	if json.Unmarshal(a.text, &e) != nil || e.Server.ID == "" {
		return
	}
	s := k.servers[e.Server.ID]
	if s == nil {
		if len(k.servers) == maxServers {
			return
		}
		s = &server{in: -1, out: -1, heard: a.at}
		k.servers[e.Server.ID] = s
	}
	s.identity = e.Server
	switch a.page {
	case "STATSZ":
		if e.Statsz != nil {
			s.updateRates(e.Statsz, a.at)
		}
	case "ROUTEZ":
		read(e.Data, &s.routez)
	case "GATEWAYZ":
		read(e.Data, &s.gatewayz)
	case "LEAFZ":
		read(e.Data, &s.leafz)
	case "CONNZ":
		read(e.Data, &s.connz)
	case "JSZ":
		read(e.Data, &s.jsz)
	case "DROPZ":
		read(e.Data, &s.dropz)
	}
}

// updateRates stores the server's new statistics, and computes message rates from the difference to the previous
// statistics.
func (s *server) updateRates(f *figures, at time.Time) {
	in, out := f.messages()
	wasIn, wasOut := s.messages()
	if seconds := at.Sub(s.heard).Seconds(); s.counted && seconds > 0 && in >= wasIn && out >= wasOut {
		s.in, s.out = float64(in-wasIn)/seconds, float64(out-wasOut)/seconds
	}
	s.figures, s.heard, s.counted = *f, at, true
}

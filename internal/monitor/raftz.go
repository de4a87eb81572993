package monitor

import (
	"errors"
	"net/http"

	"github.com/midge-nats/midge/jetstream/api"
)

// RaftGroups gives access to this server's Raft groups.
type RaftGroups interface {
	// Raftz describes this server's groups.
	Raftz(o api.RaftzOptions) api.Raftz
	// Rescue makes this server continue as the only member of a Raft group that has permanently lost its quorum.
	Rescue(q api.RescueRequest) error
}

// errNoRaft is the error that /raftz returns on a server without Raft groups.
var errNoRaft = errors.New("No Raft nodes registered")

// Raftz describes the server's Raft groups. The result is empty if there are none. [JC-103]
func (m *Monitor) Raftz(o api.RaftzOptions) api.Raftz {
	if g := m.RaftGroups(); g != nil {
		return g.Raftz(o)
	}
	return api.Raftz{}
}

func (m *Monitor) raftzPage(q *queryParser) (any, int, error) {
	if m.RaftGroups() == nil {
		return nil, http.StatusNotFound, errNoRaft
	}
	o := api.RaftzOptions{All: q.bool("all"), Account: q.text("acc"), Group: q.text("group")}
	return m.Raftz(o), 0, q.firstError(nil)
}

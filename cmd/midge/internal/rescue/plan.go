package rescue

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/jetstream/api"
)

// Replica is a replica of a Raft group on a server that is still online, that is, one that responded to RAFTZ.
type Replica struct {
	Server, ServerID string
	*api.RaftGroup
}

// Group describes a Raft group that may have lost its majority. It lists the surviving replicas, and the servers
// whose replicas are lost.
type Group struct {
	Account, Name  string          // the group's account, and its Raft group name
	Survivors      []Replica       // replicas that responded, most up-to-date first
	MissingServers []string        // members whose servers did not respond
	SinceLastSeen  time.Duration   // time since the most recent contact with any of the missing servers
	EmptyServers   []string        // members whose servers responded but have no complete replica, as after the loss of a disk
	onlineServers  map[string]bool // names of all servers that responded; shared by all groups
}

// String names the group for the user.
func (g *Group) String() string {
	if g.Name == api.ListGroup {
		return "the meta group"
	}
	return fmt.Sprintf("stream %s of account %s", cmp.Or(g.Survivors[0].Stream, g.Name), g.Account)
}

// Survey collects the servers' replicas by Raft group. The zero value is empty.
type Survey struct {
	groups        map[groupKey]*Group
	onlineServers map[string]bool
}

type groupKey struct{ account, name string }

// Add adds one server's response to RAFTZ.
func (s *Survey) Add(response []byte) error {
	var r struct {
		Server struct{ Name, ID string } `json:"server"`
		Data   api.Raftz                 `json:"data"`
	}
	if err := json.Unmarshal(response, &r); err != nil {
		return fmt.Errorf("response from a server: %w", err)
	}
	if s.groups == nil {
		s.groups, s.onlineServers = make(map[groupKey]*Group), make(map[string]bool)
	}
	s.onlineServers[r.Server.Name] = true
	for account, list := range r.Data {
		for name, state := range list {
			k := groupKey{account, name}
			if s.groups[k] == nil {
				s.groups[k] = &Group{Account: account, Name: name, onlineServers: s.onlineServers}
			}
			s.groups[k].Survivors = append(s.groups[k].Survivors, Replica{r.Server.Name, r.Server.ID, state})
		}
	}
	return nil
}

// Groups returns the groups, in no particular order.
func (s *Survey) Groups() []*Group { return slices.Collect(maps.Values(s.groups)) }

// SelectStuck returns the groups that cannot elect a leader on their own. An account or stream names, if given,
// narrow the choice. It returns an error if a named stream needs no rescue.
func SelectStuck(groups []*Group, account string, streams []string) (stuck []*Group, err error) {
	found := make(map[string]bool)
	for _, g := range groups {
		stream := g.Survivors[0].Stream
		isOtherAccount := account != "" && g.Account != account
		isOtherStream := len(streams) > 0 && !slices.Contains(streams, stream)
		if isOtherAccount || isOtherStream {
			continue
		}
		found[stream] = true
		if why := g.reasonToSkipRescue(); why == "" {
			stuck = append(stuck, g)
		} else if len(streams) > 0 && g.isLostStream() {
			return nil, newLostError(g.String())
		} else if len(streams) > 0 {
			return nil, remedy.With(fmt.Errorf("%s needs no rescue: %s", g, why), "nats stream info %s shows its replicas", stream)
		}
	}
	for _, s := range streams {
		if !found[s] {
			return nil, remedy.With(fmt.Errorf("no server that responds has a replica of stream %q", s),
				"midge js rescue --dry-run, without a name, shows all streams that wait; one with a single replica comes back with its server only")
		}
	}
	slices.SortFunc(stuck, func(a, b *Group) int { // the meta group has no stream name, so it sorts first
		return cmp.Or(cmp.Compare(a.Survivors[0].Stream, b.Survivors[0].Stream), cmp.Compare(a.Account, b.Account))
	})
	return stuck, nil
}

// CheckLeaders returns an error that names the groups without a leader, if there are any. Call it when SelectStuck has
// found nothing to rescue.
func CheckLeaders(groups []*Group) error {
	var electing, lost []string
	for _, g := range groups {
		if slices.ContainsFunc(g.Survivors, func(c Replica) bool { return c.Leader != "" }) {
			continue
		}
		if g.isLostStream() {
			lost = append(lost, g.String())
		} else {
			electing = append(electing, g.String())
		}
	}
	slices.Sort(electing)
	slices.Sort(lost)
	if len(lost) > 0 {
		return newLostError(strings.Join(lost, ", "))
	}
	if len(electing) > 0 {
		return remedy.With(fmt.Errorf("no leader for %s, but enough servers were online a moment ago", strings.Join(electing, ", ")),
			"try again in five seconds")
	}
	return nil
}

// isLostStream reports whether g is a stream with no leader and no complete replica on the servers that have responded.
func (g *Group) isLostStream() bool {
	return g.Name != api.ListGroup && !slices.ContainsFunc(g.Survivors, func(c Replica) bool { return c.Leader != "" || !c.CatchingUp })
}

func newLostError(streams string) error {
	return remedy.With(fmt.Errorf("%s cannot be rescued: no server that responds has a complete replica to continue from", streams),
		"start a server that has the data; if none has it, delete the stream with nats stream rm, and create it again or restore a backup")
}

// reasonToSkipRescue returns the reason why the group needs no rescue, or "" if it needs one. As a side effect, it
// sorts the surviving replicas, most up-to-date first. If a rescue is needed, it also records in g which servers lack
// their replicas.
func (g *Group) reasonToSkipRescue() (why string) {
	slices.SortFunc(g.Survivors, func(a, b Replica) int {
		whole := func(c Replica) int {
			if c.CatchingUp {
				return 0
			}
			return 1
		}
		return cmp.Or(whole(b)-whole(a), cmp.Compare(b.LastTerm, a.LastTerm), cmp.Compare(b.LastIndex, a.LastIndex), cmp.Compare(a.Server, b.Server))
	})
	for _, c := range g.Survivors {
		if c.Leader != "" {
			return "it has a leader"
		}
	}
	best := g.Survivors[0]
	if best.CatchingUp {
		return "no server that responds has a complete replica to continue from"
	}
	if !best.Stuck {
		return fmt.Sprintf("enough of its %d replicas are online, or were a moment ago, to elect a leader", best.Size)
	}
	for id, peer := range best.Peers {
		if slices.ContainsFunc(g.Survivors, func(c Replica) bool { return c.ID == id && !c.CatchingUp }) {
			continue
		}
		if g.onlineServers[peer.Name] {
			g.EmptyServers = append(g.EmptyServers, peer.Name)
			continue
		}
		g.MissingServers = append(g.MissingServers, peer.Name)
		if seen, err := time.ParseDuration(peer.LastSeen); err == nil && (g.SinceLastSeen == 0 || seen < g.SinceLastSeen) {
			g.SinceLastSeen = seen
		}
	}
	slices.Sort(g.MissingServers)
	slices.Sort(g.EmptyServers)
	return ""
}

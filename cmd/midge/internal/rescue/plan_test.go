package rescue

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/jetstream/api"
)

// A whole replica beats one that is catching up, a higher term beats a longer log, and the name breaks a tie.
func TestMostCompleteReplicaSurvives(t *testing.T) {
	for name, replicas := range map[string]map[string]api.RaftGroup{
		"whole": {"best": {LastTerm: 1, LastIndex: 1}, "a": {LastTerm: 2, LastIndex: 9, CatchingUp: true}},
		"term":  {"best": {LastTerm: 2, LastIndex: 5}, "a": {LastTerm: 1, LastIndex: 9}},
		"index": {"best": {LastTerm: 2, LastIndex: 9}, "a": {LastTerm: 2, LastIndex: 5}},
		"tie":   {"best": {}, "c": {}},
	} {
		var survey Survey
		for server, state := range replicas {
			state.Stuck = true
			response, err := json.Marshal(map[string]any{"server": map[string]string{"name": server}, "data": api.Raftz{"APP": {"G": &state}}})
			if err == nil {
				err = survey.Add(response)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		stuck, err := SelectStuck(survey.Groups(), "", nil)
		if err != nil || len(stuck) != 1 {
			t.Fatalf("%s: %v, %v", name, stuck, err)
		}
		if got := stuck[0].Survivors[0].Server; got != "best" {
			t.Errorf("%s: %s survives", name, got)
		}
	}
}

// Waiting does not help a stream of which no replica is left.
func TestStreamWithoutCompleteReplicaIsNamed(t *testing.T) {
	replica := &api.RaftGroup{Stream: "IN", CatchingUp: true}
	groups := []*Group{{Account: "A", Name: "G", Survivors: []Replica{{Server: "n1", RaftGroup: replica}}}}
	expect := func(err error, text, advice string) {
		t.Helper()
		var e *remedy.Error
		if !errors.As(err, &e) || !strings.Contains(e.Error(), text) || !strings.Contains(e.Advice, advice) {
			t.Errorf("got %#v, want %q with the advice %q", err, text, advice)
		}
	}
	_, err := SelectStuck(groups, "A", []string{"IN"})
	expect(err, "stream IN of account A cannot be rescued", "delete the stream")
	expect(CheckLeaders(groups), "stream IN of account A cannot be rescued", "delete the stream")
	replica.CatchingUp = false
	expect(CheckLeaders(groups), "no leader for stream IN of account A", "try again")
}

// A replica that waits for a snapshot has no data, however long its log is.
func TestIncompleteReplicasCountAsEmpty(t *testing.T) {
	peers := map[string]*api.RaftPeer{"2": {Name: "n2"}}
	g := &Group{onlineServers: map[string]bool{"n1": true, "n2": true}, Survivors: []Replica{
		{Server: "n2", RaftGroup: &api.RaftGroup{ID: "2", LastIndex: 9, CatchingUp: true}},
		{Server: "n1", RaftGroup: &api.RaftGroup{ID: "1", LastIndex: 5, Stuck: true, Peers: peers}},
	}}
	if why := g.reasonToSkipRescue(); why != "" || len(g.EmptyServers) != 1 || g.EmptyServers[0] != "n2" {
		t.Errorf("the empty servers are %q, and the reason is %q", g.EmptyServers, why)
	}
}

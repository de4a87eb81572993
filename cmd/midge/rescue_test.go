package main

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/cmd/midge/internal/rescue"
	"github.com/midge-nats/midge/jetstream/api"
)

// --account accepts the name from an account's JWT, provided that only one account has that name. The same account may
// be listed several times, once by each server.
func TestRescueFindsAccount(t *testing.T) {
	accounts := []*api.AccountDetail{{Name: "app", ID: "A1"}, {Name: "app", ID: "A1"}, {Name: "twin", ID: "A2"}, {Name: "twin", ID: "A3"}}
	for name, want := range map[string]string{"app": "A1", "A2": "A2", "twin": "", "none": ""} {
		if id, err := findAccount(accounts, name); id != want || (err == nil) != (want != "") {
			t.Errorf("account %s is %q, want %q: %v", name, id, want, err)
		}
	}
}

func TestRescuePlanForOneMissingServer(t *testing.T) {
	var out strings.Builder
	p := &program{stdout: &out}
	p.printRescuePlan([]*rescue.Group{
		{Name: api.ListGroup, Survivors: []rescue.Replica{{Server: "n1", RaftGroup: new(api.RaftGroup)}}, MissingServers: []string{"n2"}},
	})
	for _, want := range []string{"; n2 is missing,", "only if n2 is lost", "stay offline"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
}

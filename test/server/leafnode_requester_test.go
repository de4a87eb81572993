package server_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A leafnode cannot send requests in the name of another account, with a reply or
// without. Requests that a hub passes on keep their sender. [L-30]
func TestRequesterOverLeafnode(t *testing.T) {
	const accounts = `accounts {
		SVC: { users: [{user: s, password: s}], exports: [{service: job}] }
		APP: { users: [{user: a, password: a}], imports: [{service: {account: SVC, subject: job}}] }
	}
	`
	hub := harness.StartEmbedded(t, accounts+`leafnodes { listen: "127.0.0.1:-1" }`)
	spoke := harness.StartEmbedded(t, accounts+fmt.Sprintf("leafnodes { remotes: [{url: %q, account: SVC}] }", leafURL(hub, "s:s")))
	asService, asApp := nats.UserInfo("s", "s"), nats.UserInfo("a", "a")
	for _, c := range []struct {
		name     string
		from, to harness.Server
		reply    string
		want     string
	}{
		{"from the hub", hub, spoke, "", "APP"},
		{"request from the hub", hub, spoke, "inbox", "SVC"},
		{"from the leafnode", spoke, hub, "", "SVC"},
		{"request from the leafnode", spoke, hub, "inbox", "SVC"},
	} {
		service := harness.Connect(t, c.to, asService)
		jobs := harness.Subscribe(t, service, "job")
		harness.AwaitDelivery(t, harness.Connect(t, c.from, asService), service, "there")
		harness.PublishMsg(t, harness.Connect(t, c.from, asApp), &nats.Msg{Subject: "job", Reply: c.reply})
		var who struct {
			Account string `json:"acc"`
		}
		header := harness.Next(t, jobs).Header.Get("Nats-Request-Info")
		if err := json.Unmarshal([]byte(header), &who); err != nil || who.Account != c.want {
			t.Errorf("%s: the service is told %s, want account %s", c.name, header, c.want)
		}
		service.Close()
	}
}

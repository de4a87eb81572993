package security_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The request of an application's client also crosses the leafnode connection of the system account. No response
// describes that connection. [M-13]
func TestUserInfoNamesNoSystemLink(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		accounts := loginAccounts("", "")
		hub := harness.StartEmbedded(t, accounts+leafListener)
		edge := harness.StartEmbedded(t, accounts+fmt.Sprintf(`leafnodes { remotes: [
			{url: "nats://link:pw@%[1]s", account: APP}, {url: "nats://admin:pw@%[1]s", account: SYS}] }`, hub.LeafAddr()))
		for _, user := range []string{"plain", "admin"} {
			harness.AwaitDelivery(t, logIn(t, edge, user), logIn(t, hub, user), "up")
			harness.AwaitDelivery(t, logIn(t, hub, user), logIn(t, edge, user), "down")
		}
		for srv, want := range map[harness.Server][]string{edge: {"link in APP", "plain in APP"}, hub: {" in APP", "plain in APP"}} {
			nc := logIn(t, srv, "plain")
			responses := harness.Subscribe(t, nc, "me")
			if err := nc.PublishRequest("$SYS.REQ.USER.INFO", "me", nil); err != nil {
				t.Fatal(err)
			}
			var got []string
			for m, err := responses.NextMsg(time.Second); err == nil; m, err = responses.NextMsg(time.Second) {
				var info struct {
					Data struct{ User, Account string }
				}
				if err := json.Unmarshal(m.Data, &info); err != nil {
					t.Fatal(err)
				}
				got = append(got, info.Data.User+" in "+info.Data.Account)
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("the responses describe %q, want %q", got, want)
			}
		}
	})
}

package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// The nats command can remove only a server that is not the meta leader. [JC-37]
func TestEvacuatedMetaLeaderStepsDown(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		accounts := strings.Replace(withAccounts("enabled"), "SYS {}", "SYS {users: [{user: sys, password: x}]}", 1)
		c := newSystem(t, slices.Repeat([]string{withJetStream + accounts + inCluster("C", 1, 2, 3)}, 3)...)
		findLeader := func() string {
			var jsz struct {
				Meta struct{ Leader string } `json:"meta_cluster"`
			}
			if err := json.Unmarshal(c.nodes[0].getPage("/jsz").Body.Bytes(), &jsz); err != nil {
				t.Fatal(err)
			}
			return jsz.Meta.Leader
		}
		operator, err := nats.Connect("", nats.InProcessServer(c.nodes[0].server), nats.UserInfo("sys", "x"), nats.NoReconnect())
		if err != nil {
			t.Fatal(err)
		}
		defer operator.Close()
		time.Sleep(3 * time.Second)
		for range 2 {
			evacuated := findLeader()
			newInbox(t, operator, nats.NewInbox()).send("$JS.API.SERVER.EVACUATE", fmt.Sprintf(`{"peer":%q}`, evacuated)).expect(`"success":true`, time.Second)
			c.await("another meta leader", time.Second, func() bool { return findLeader() != "" && findLeader() != evacuated })
		}
	})
}

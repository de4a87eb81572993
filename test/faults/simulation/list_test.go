package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
)

// A server that has just failed still counts as online, and the followers still take it for their leader. Its
// replicated stream is described by the next leader. Its unreplicated stream is missing, but has an entry, because
// clients count the entries to find the next page. [JC-23] [JC-49]
func TestStreamListAfterTheLeaderFails(t *testing.T) {
	runRequestScene(t, publishTwo, func(c *requestScene) {
		sending("STREAM.CREATE.ONE", object{"name": "ONE"})(c)
		home := c.do("STREAM.INFO.ONE", nil).Cluster.Leader
		i := slices.IndexFunc(c.machines, func(m *machine) bool { return m.name == home })
		failing, metaLeader := c.machines[i], c.machines[(i+1)%len(c.machines)]
		c.makeLeader(metaLeader)
		c.retry(func() error {
			c.do("STREAM.LEADER.STEPDOWN.S", object{"placement": object{"preferred": home}})
			if c.do("STREAM.INFO.S", nil).Cluster.Leader != home {
				return fmt.Errorf("%s does not lead the stream", home)
			}
			return nil
		})
		defer c.isolate(failing)()
		c.sleep(2 * time.Second) // the list waits less long than the followers
		m, err := metaLeader.process.Load().app.Load().RequestMsg(apiRequest("STREAM.LIST", nil), requestTimeout)
		if err != nil {
			c.fail("%v", err)
			return
		}
		var page struct {
			Streams []struct {
				Config struct{ Name string }
				State  struct{ Messages int }
			}
			Missing []string
			Total   int
		}
		err = json.Unmarshal(m.Data, &page)
		numStored := make(map[string]int)
		for _, s := range page.Streams {
			numStored[s.Config.Name] = s.State.Messages
		}
		if err != nil || len(numStored) != page.Total || numStored["S"] != 2 || !slices.Contains(page.Missing, "ONE") {
			c.fail("got %s", m.Data)
		}
	})
}

// The /jsz of each server has the bytes that an account stores on all servers.
func TestJszSumsAnAccountsBytes(t *testing.T) {
	runRequestScene(t, publishTwo, func(c *requestScene) {
		c.sleep(3 * time.Second)
		var info struct{ Storage int }
		m, err := c.next.process.Load().app.Load().RequestMsg(apiRequest("INFO", nil), requestTimeout)
		if err != nil || json.Unmarshal(m.Data, &info) != nil || info.Storage == 0 {
			c.fail("no account info: %v", err)
		}
		for _, m := range c.machines {
			var page struct {
				Accounts []struct{ Storage int } `json:"account_details"`
			}
			err := json.Unmarshal(simserver.GetPage(m.process.Load().server, "/jsz?acc=APP").Body.Bytes(), &page)
			if err != nil || len(page.Accounts) != 1 || page.Accounts[0].Storage != info.Storage {
				c.fail("%s reports %+v and %v, want %d bytes", m.name, page.Accounts, err, info.Storage)
			}
		}
	})
}

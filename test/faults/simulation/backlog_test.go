package simulation

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// A leader steps down with a long queue of requests, each of which needs a commit of its own. All of them succeed.
// [JC-23]
func TestBacklogGetsResponsesAfterStepDown(t *testing.T) {
	const numRequests = 1500
	runRequestScene(t, nil, func(c *requestScene) {
		nc := c.proxy.process.Load().app.Load()
		inbox, responses := nc.NewInbox(), make(chan *nats.Msg, numRequests)
		if _, err := nc.ChanSubscribe(inbox, responses); err != nil {
			c.fail("%v", err)
		}
		for range numRequests {
			if err := nc.PublishRequest("$JS.API.STREAM.PURGE.S", inbox, nil); err != nil {
				c.fail("%v", err)
			}
		}
		for i := range numRequests {
			if i == numRequests/10 { // the other requests are with the proxy by now
				if resp := c.do("STREAM.LEADER.STEPDOWN.S", nil); resp.problem != "" {
					c.fail("the step-down gets %s", resp.problem)
				}
			}
			var resp response
			select {
			case m := <-responses:
				if err := json.Unmarshal(m.Data, &resp); err != nil || resp.Error.Code != 0 {
					c.fail("response %d: %s", i, m.Data)
					return
				}
			case <-time.After(requestTimeout):
				c.fail("%d requests have no response", numRequests-i)
				return
			}
		}
	})
}

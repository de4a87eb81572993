package simulation

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// A leader proposes a change, loses its majority, and sends an error. The next leader commits the entry, but before
// whatever the client does after the error. [JC-21]
func TestEntryOfADeposedLeaderPrecedesLaterChanges(t *testing.T) {
	tt := requestCases["consumer delete"]
	runRequestScene(t, tt.prepare, func(c *requestScene) {
		var ends []func()
		for _, link := range [][2]*machine{{c.next, c.leader}, {c.proxy, c.leader}, {c.next, c.proxy}, {c.proxy, c.next}} {
			ends = append(ends, c.net.Stall(link[0].ip, link[1].ip))
		}
		// The leader waits ten seconds for its followers.
		m, err := c.leader.process.Load().app.Load().RequestMsg(apiRequest(tt.subject, tt.body), 20*time.Second)
		if err != nil || !bytes.Contains(m.Data, []byte(`"err_code":10008`)) {
			c.fail("%s: got %v and %v, want error 10008", tt.subject, m, err)
		}
		for _, end := range ends {
			end()
		}
		// This create is refused if the first consumer still exists.
		create := consumerConfig("newer")
		create["action"] = "create"
		c.mustSend(apiRequest("CONSUMER.CREATE.S.C", create), 0)
		c.makeLeader(c.leader)
		c.sleep(3 * time.Second)
		if !tt.isKept(c) {
			c.fail("%s has deleted the newer consumer", tt.subject)
		}
	})
}

// A request that has got an error does not take effect afterwards, wherever it is delayed. [JC-24]
func TestRefusalIsFinal(t *testing.T) {
	describe := func(c *requestScene) (state [3]any) {
		info := c.do("STREAM.INFO.S", nil)
		return [3]any{info.Error.Code, info.Config.Description, info.State.Messages}
	}
	// Each delay stalls the link between the proxy and the meta leader.
	delays := map[string]func(c *requestScene){
		"attempt": func(*requestScene) {},
		"request to the meta leader": func(c *requestScene) {
			c.do("STREAM.LEADER.STEPDOWN.S", object{"placement": object{"preferred": c.proxy.name}})
			c.sleep(time.Second)
		},
	}
	for _, name := range []string{"stream delete", "stream create", "stream update", "purge"} {
		for late, arrange := range delays {
			// The stall begins at several points between two heartbeats, which decides what the proxy notices first.
			for _, offset := range []time.Duration{0, 400 * time.Millisecond, 800 * time.Millisecond} {
				t.Run(name+"/"+late+"/"+offset.String(), func(t *testing.T) {
					tt := requestCases[name]
					runRequestScene(t, tt.prepare, func(c *requestScene) {
						arrange(c)
						c.sleep(offset)
						endOut, endIn := c.net.Stall(c.proxy.ip, c.leader.ip), c.net.Stall(c.leader.ip, c.proxy.ip)
						resp := c.send(c.proxy.process.Load().app.Load(), apiRequest(tt.subject, tt.body))
						before := describe(c)
						endOut()
						endIn()
						c.sleep(3 * time.Second)
						if after := describe(c); resp.Error.Code != 0 && after != before {
							c.fail("%s has got %q, and has then changed the stream from %v to %v", tt.subject, resp.problem, before, after)
						}
					})
				})
			}
		}
	}
}

// A removal waits in a stalled link until its client has given up. It must spare what has been confirmed since. [JC-24]
func TestTimedOutRemovalHasNoEffect(t *testing.T) {
	for _, name := range []string{"stream delete", "purge", "consumer delete", "stream delete at the meta leader"} {
		t.Run(name, func(t *testing.T) {
			name, isSecondHop := strings.CutSuffix(name, " at the meta leader")
			runRequestScene(t, sending("CONSUMER.CREATE.S.C", consumerConfig("first")), func(c *requestScene) {
				if isSecondHop {
					c.do("STREAM.LEADER.STEPDOWN.S", object{"placement": object{"preferred": c.proxy.name}})
					c.sleep(time.Second)
				}
				end := c.net.Stall(c.proxy.ip, c.leader.ip)
				subject := requestCases[name].subject
				m, err := c.proxy.process.Load().app.Load().RequestMsg(apiRequest(subject, nil), 5*time.Second)
				if err == nil && !bytes.Contains(m.Data, []byte(`"err_code":10008`)) {
					c.fail("%s: got %s through a stalled link", subject, m.Data)
				}
				if resp := c.send(c.next.process.Load().app.Load(), nats.NewMsg("S")); resp.problem != "" {
					c.fail("publish: %s", resp.problem)
				}
				end()
				c.sleep(3 * time.Second)
				if c.do("STREAM.INFO.S", nil).State.Messages != 1 || c.do("CONSUMER.INFO.S.C", nil).problem != "" {
					c.fail("%s has taken effect after its timeout", subject)
				}
				sending(subject, nil)(c)
			})
		})
	}
}

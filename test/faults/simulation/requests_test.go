package simulation

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// The tests in this file check that an API request takes effect once, and that a leader change costs it only time.
// [JC-21] [JC-23]

// requestCase is a change, what clients do after its response, and what a second execution of the change would destroy.
type requestCase struct {
	prepare func(c *requestScene)
	subject string
	body    object
	check   func(resp response) bool // of the response; may be nil
	moveOn  func(c *requestScene)
	isKept  func(c *requestScene) bool
}

// requestScene is a cluster whose third server leads the stream S and the meta group. The second is the request's
// proxy, and the first is the next leader.
type requestScene struct {
	*round
	next, proxy, leader *machine
}

func streamConfig(description string) object {
	return object{"name": "S", "description": description, "num_replicas": 3}
}

func consumerConfig(description string) object {
	return object{"stream_name": "S", "config": object{"durable_name": "C", "description": description, "ack_policy": "explicit"}}
}

// do sends a request through the first server, and returns its response.
func (c *requestScene) do(subject string, body object) response {
	return c.send(c.next.process.Load().app.Load(), apiRequest(subject, body))
}

// sending returns a step that sends a request until it succeeds.
func sending(subject string, body object) func(*requestScene) {
	return func(c *requestScene) { c.mustSend(apiRequest(subject, body), 0) }
}

func publishTwo(c *requestScene) {
	c.mustSend(nats.NewMsg("S"), 0)
	c.mustSend(nats.NewMsg("S"), 0)
}

// makeLeader moves the leadership of the meta group, and of S if it exists, to a machine.
func (c *requestScene) makeLeader(m *machine) {
	p, to := c.next.process.Load(), object{"placement": object{"preferred": m.name}}
	c.retry(func() error {
		if c.do("STREAM.LEADER.STEPDOWN.S", to).Error.Code == 0 {
			return fmt.Errorf("%s does not lead the stream", m.name)
		}
		return nil
	})
	c.retry(func() error {
		if resp := c.send(p.admin.Load(), apiRequest("META.LEADER.STEPDOWN", to)); !strings.Contains(resp.problem, "already leader") {
			return fmt.Errorf("%s does not lead the meta group: %s", m.name, resp.problem)
		}
		return nil
	})
}

var requestCases = map[string]requestCase{
	"stream delete": {
		subject: "STREAM.DELETE.S", moveOn: sending("STREAM.CREATE.S", streamConfig("newer")),
		isKept: func(c *requestScene) bool { return c.do("STREAM.INFO.S", nil).Config.Description == "newer" },
	},
	"stream create": {
		prepare: sending("STREAM.DELETE.S", nil), subject: "STREAM.CREATE.S", body: streamConfig("late"), moveOn: sending("STREAM.DELETE.S", nil),
		isKept: func(c *requestScene) bool { return c.do("STREAM.INFO.S", nil).Error.Code == streamNotFound },
	},
	"stream update": {
		subject: "STREAM.UPDATE.S", body: streamConfig("late"), moveOn: sending("STREAM.UPDATE.S", streamConfig("newer")),
		check:  func(resp response) bool { return resp.Config.Description == "late" },
		isKept: func(c *requestScene) bool { return c.do("STREAM.INFO.S", nil).Config.Description == "newer" },
	},
	"purge": {
		prepare: publishTwo, subject: "STREAM.PURGE.S", moveOn: publishTwo,
		check:  func(resp response) bool { return resp.Purged == 2 },
		isKept: func(c *requestScene) bool { return c.do("STREAM.INFO.S", nil).State.Messages == 2 },
	},
	"message delete": {
		prepare: publishTwo, subject: "STREAM.MSG.DELETE.S", body: object{"seq": 1},
		moveOn: func(c *requestScene) {
			sending("STREAM.DELETE.S", nil)(c)
			sending("STREAM.CREATE.S", streamConfig("newer"))(c)
			publishTwo(c)
		},
		isKept: func(c *requestScene) bool { return c.do("STREAM.INFO.S", nil).State.Messages == 2 },
	},
	"consumer create": {
		subject: "CONSUMER.CREATE.S.C", body: consumerConfig("late"), moveOn: sending("CONSUMER.DELETE.S.C", nil),
		check:  func(resp response) bool { return resp.Config.Description == "late" },
		isKept: func(c *requestScene) bool { return c.do("CONSUMER.INFO.S.C", nil).Error.Code == consumerNotFound },
	},
	"consumer delete": {
		prepare: sending("CONSUMER.CREATE.S.C", consumerConfig("first")), subject: "CONSUMER.DELETE.S.C",
		moveOn: sending("CONSUMER.CREATE.S.C", consumerConfig("newer")),
		isKept: func(c *requestScene) bool { return c.do("CONSUMER.INFO.S.C", nil).Config.Description == "newer" },
	},
	"refused consumer delete": {
		subject: "CONSUMER.DELETE.S.C", moveOn: sending("CONSUMER.CREATE.S.C", consumerConfig("newer")),
		check:  func(resp response) bool { return resp.Error.Code == consumerNotFound },
		isKept: func(c *requestScene) bool { return c.do("CONSUMER.INFO.S.C", nil).Config.Description == "newer" },
	},
	"consumer pause": {
		prepare: sending("CONSUMER.CREATE.S.C", consumerConfig("first")), subject: "CONSUMER.PAUSE.S.C",
		body: object{"pause_until": "2100-01-01T00:00:00Z"}, moveOn: sending("CONSUMER.PAUSE.S.C", nil),
		check:  func(resp response) bool { return resp.Paused },
		isKept: func(c *requestScene) bool { return !c.do("CONSUMER.INFO.S.C", nil).Paused },
	},
	"stream step-down": {
		subject: "STREAM.LEADER.STEPDOWN.S", moveOn: func(*requestScene) {},
		isKept: func(c *requestScene) bool { return c.do("STREAM.INFO.S", nil).Cluster.Leader == c.leader.name },
	},
}

// runRequestScene runs f on a cluster whose proxy has been in touch with the leader.
func runRequestScene(t *testing.T, prepare, f func(c *requestScene)) {
	runScenario(t, func(r *round) {
		c := &requestScene{r, r.machines[0], r.machines[1], r.machines[2]}
		sending("STREAM.CREATE.S", streamConfig("first"))(c)
		c.makeLeader(c.leader)
		if prepare != nil {
			prepare(c)
		}
		c.introduceProxy()
		f(c)
	})
}

// introduceProxy lets the proxy find the leader, so that its next attempt needs no query.
func (c *requestScene) introduceProxy() {
	c.retry(func() error {
		if resp := c.send(c.proxy.process.Load().app.Load(), apiRequest("STREAM.INFO.S", nil)); resp.certainty != definite {
			return fmt.Errorf("the proxy finds no executor: %s", resp.problem)
		}
		return nil
	})
}

// sendAcrossLeaderChange sends the request of a case through the proxy, calls change while it is open, and checks its
// response.
func (c *requestScene) sendAcrossLeaderChange(tt requestCase, change func()) {
	responded := make(chan response)
	go func() { responded <- c.send(c.proxy.process.Load().app.Load(), apiRequest(tt.subject, tt.body)) }()
	c.sleep(50 * time.Millisecond)
	change()
	resp := <-responded
	if (tt.check == nil && resp.problem != "") || (tt.check != nil && !tt.check(resp)) {
		c.fail("%s: unexpected response %+v", tt.subject, resp)
	}
}

// The first attempt, or its result, waits in a stalled link while the next leader responds. It arrives when its
// receiver leads again.
func TestLateAttemptHasNoEffect(t *testing.T) {
	for name, tt := range requestCases {
		for _, late := range []string{"attempt", "result"} {
			t.Run(name+"/"+late, func(t *testing.T) {
				runRequestScene(t, tt.prepare, func(c *requestScene) {
					from, to := c.proxy, c.leader
					if late == "result" {
						from, to = to, from
					}
					end := c.net.Stall(from.ip, to.ip)
					c.sendAcrossLeaderChange(tt, func() { c.makeLeader(c.next) })
					tt.moveOn(c)
					c.makeLeader(c.leader)
					end()
					c.sleep(3 * time.Second)
					if !tt.isKept(c) {
						c.fail("%s has taken effect again", tt.subject)
					}
				})
			})
		}
	}
}

// The leader executes the request, and dies before its result has arrived.
func TestKilledLeaderCostsOnlyTime(t *testing.T) {
	for name, tt := range requestCases {
		t.Run(name, func(t *testing.T) {
			runRequestScene(t, tt.prepare, func(c *requestScene) {
				defer c.net.Stall(c.leader.ip, c.proxy.ip)()
				c.sendAcrossLeaderChange(tt, func() {
					c.leader.process.Load().die("before its result has arrived", nil)
				})
			})
		})
	}
}

func TestLateRequestWithoutReplyHasNoEffect(t *testing.T) {
	runRequestScene(t, publishTwo, func(c *requestScene) {
		end := c.net.Stall(c.proxy.ip, c.leader.ip)
		if err := c.proxy.process.Load().app.Load().Publish("$JS.API.STREAM.PURGE.S", nil); err != nil {
			c.fail("%v", err)
		}
		c.sleep(50 * time.Millisecond)
		c.makeLeader(c.next)
		c.sleep(2 * time.Second)
		publishTwo(c)
		c.makeLeader(c.leader)
		end()
		c.sleep(3 * time.Second)
		if n := c.do("STREAM.INFO.S", nil).State.Messages; n != 2 {
			c.fail("the stream has %d messages, want the 2 that followed the purge", n)
		}
	})
}

func TestMetaStepDownRunsOnce(t *testing.T) {
	runRequestScene(t, nil, func(c *requestScene) {
		defer c.net.Stall(c.leader.ip, c.proxy.ip)()
		const elected = "is the meta leader"
		countElections := func() (n int) {
			for line := range strings.Lines(c.story.tellAll()) {
				if strings.Contains(line, elected) && strings.Contains(line[:strings.Index(line, "server")], c.next.name) {
					n++
				}
			}
			return n
		}
		before := countElections()
		resp := c.send(c.proxy.process.Load().admin.Load(), apiRequest("META.LEADER.STEPDOWN", nil))
		c.sleep(3 * time.Second)
		if resp.problem != "" || countElections() != before+1 {
			c.fail("the response is %q, after %d elections", resp.problem, countElections()-before)
		}
	})
}

// Each request of the burst depends on the one before it, so all succeed only if each is executed once and in order.
func TestBurstDuringStepDown(t *testing.T) {
	const burst = 7000
	create := object{"stream_name": "S", "action": "create", "config": object{"name": "C", "mem_storage": true}}
	for _, via := range []int{1, 2} {
		runRequestScene(t, nil, func(c *requestScene) {
			nc := c.machines[via].process.Load().app.Load()
			inbox, responses := nc.NewInbox(), make(chan *nats.Msg, burst)
			if _, err := nc.ChanSubscribe(inbox, responses); err != nil {
				c.fail("%v", err)
			}
			pair := []*nats.Msg{apiRequest("CONSUMER.CREATE.S.C", create), apiRequest("CONSUMER.DELETE.S.C", nil)}
			for i := range burst {
				if err := nc.PublishRequest(pair[i%2].Subject, inbox, pair[i%2].Data); err != nil {
					c.fail("%v", err)
				}
			}
			for i := range burst {
				if i == burst/10 {
					c.background.Go(func() { c.do("STREAM.LEADER.STEPDOWN.S", object{"placement": object{"preferred": c.next.name}}) })
				}
				var resp response
				select {
				case m := <-responses:
					if err := json.Unmarshal(m.Data, &resp); err != nil || resp.Error.Code != 0 {
						c.fail("response %d: %s", i, m.Data)
						return
					}
				case <-time.After(requestTimeout):
					c.fail("response %d is missing", i)
					return
				}
				if i == burst-2 && resp.Cluster.Leader != c.next.name {
					c.fail("the burst has ended before the step-down")
				}
			}
		})
	}
}

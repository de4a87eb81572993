package simulation

// In these tests all links of a stream's leader stall. [JC-154]

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// longestStall is the longest stall that a leader must outlast. The followers of a nats-server wait 3 to 9 s.
const longestStall = 4300 * time.Millisecond

// silenceLimit is the longest that a silent leader may stop an application.
const silenceLimit = 6 * time.Second

// numberedPublishers publish 1, 2, 3... from each server, without a reply subject. Each alternates between two
// subjects of its own, such as s.n1-0 and s.n1-1.
type numberedPublishers struct {
	*cluster
	last int
}

func (p *numberedPublishers) publishFor(d time.Duration) {
	for began := time.Now(); time.Since(began) < d; time.Sleep(50 * time.Millisecond) {
		p.last++
		for _, n := range p.nodes {
			if err := n.client.Publish(fmt.Sprintf("s.%s-%d", n.name, p.last%2), []byte(strconv.Itoa(p.last))); err != nil {
				p.t.Fatal(err)
			}
		}
	}
}

// checkStored checks that the stream S has each message once, and those of each publisher in order.
func (p *numberedPublishers) checkStored(reader *node) {
	p.t.Helper()
	stored := make(map[string][]string)
	for seq := range reader.callAPI("STREAM.INFO.S", nil).State.Messages {
		m, err := reader.client.RequestWithContext(p.t.Context(), "$JS.API.STREAM.MSG.GET.S", fmt.Appendf(nil, `{"seq":%d}`, seq+1))
		var got struct {
			Message struct {
				Subject string
				Data    []byte
			}
		}
		if err != nil || json.Unmarshal(m.Data, &got) != nil {
			p.t.Fatalf("message %d: %v", seq+1, err)
		}
		publisher, _, _ := strings.Cut(got.Message.Subject, "-")
		stored[publisher] = append(stored[publisher], string(got.Message.Data))
	}
	var want []string
	for i := range p.last {
		want = append(want, strconv.Itoa(i+1))
	}
	for _, n := range p.nodes {
		if got := stored["s."+n.name]; !slices.Equal(got, want) {
			p.t.Errorf("of the messages 1 to %d from %s, the stream has %v", p.last, n.name, got)
		}
	}
}

func TestStalledLeaderLosesNoPublish(t *testing.T) {
	stalls := map[string]func(leader *node) (end func()){
		"both ways": func(leader *node) func() { return leader.net.Freeze(leader.ip) },
		"outbound":  func(leader *node) func() { return leader.stall(leader.nodes[1:]...) },
		"inbound": func(leader *node) func() {
			first, second := leader.nodes[1].stall(leader), leader.nodes[2].stall(leader)
			return func() { first(); second() }
		},
	}
	for name, stall := range stalls {
		for _, idle := range []time.Duration{0, 450 * time.Millisecond, 2 * time.Minute} {
			t.Run(fmt.Sprintf("%s after %v", name, idle), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					p := &numberedPublishers{cluster: newCluster(t)}
					leader := p.nodes[0]
					leader.createStream("S", object{"subjects": []string{"s.*"}})
					time.Sleep(idle)
					end := stall(leader)
					p.publishFor(longestStall)
					end()
					p.publishFor(time.Second)
					time.Sleep(noticeTime)
					p.checkStored(leader)
				})
			})
		}
	}
}

func TestOnlySilenceDelaysAnElection(t *testing.T) {
	freeze := func(leader *node) { leader.t.Cleanup(leader.freeze()) }
	for _, c := range []struct {
		name  string
		idle  time.Duration
		fail  func(leader *node)
		limit time.Duration
	}{
		{name: "killed", fail: (*node).kill, limit: time.Second},
		{name: "frozen", fail: freeze, limit: silenceLimit},
		{name: "frozen while idle", idle: time.Minute, fail: freeze, limit: silenceLimit},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				p := &numberedPublishers{cluster: newCluster(t)}
				leader, other := p.nodes[0], p.nodes[1]
				leader.createStream("S", object{"subjects": []string{"s.*"}})
				p.publishFor(time.Second)
				time.Sleep(c.idle)
				began := time.Now()
				c.fail(leader)
				p.await("a stored message", noticeTime, func() bool {
					_, err := other.request("s.a", nil, 100*time.Millisecond)
					return err == nil
				})
				if took := time.Since(began); took > c.limit {
					t.Errorf("the stream had no leader for %v, want at most %v", took, c.limit)
				}
			})
		})
	}
}

// Only the servers of its own cluster see the connections of a killed meta leader close, and they are no majority.
func TestKilledMetaLeaderOfTwoClustersIsReplacedInTime(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		east := withAccounts("enabled") + withJetStream + inCluster("E", 1, 2, 3) + withGateway("E", "W", 4, 5, 6)
		west := withAccounts("enabled") + withJetStream + inCluster("W", 4, 5, 6) + withGateway("W", "E", 1, 2, 3)
		c := newSystem(t, east, east, east, west, west, west)
		time.Sleep(time.Minute)
		i := c.findMetaLeader()
		other := c.nodes[(i+3)%6]
		elections := other.metaLeaders.Load()
		c.nodes[i].kill()
		c.await("a meta leader", killLimit, func() bool { return other.metaLeaders.Load() > elections })
	})
}

// Each server sends each kind of request, at the beginning of a stall and later in it. Each server stalls in turn, so
// the stall also hits the meta leader.
func TestStallFailsNoRequest(t *testing.T) {
	requests := [][2]string{
		{"s.a", "1"},
		{"one", "1"},
		{"$JS.API.INFO", ""},
		{"$JS.API.STREAM.LIST", ""},
		{"$JS.API.STREAM.INFO.S", ""},
		{"$JS.API.STREAM.INFO.ONE", ""},
		{"$JS.API.STREAM.MSG.GET.S", `{"seq":1}`},
		{"$JS.API.DIRECT.GET.S", `{"seq":1}`},
		{"$JS.API.STREAM.UPDATE.U", `{"name":"U","num_replicas":3,"description":"@"}`},
		{"$JS.API.STREAM.CREATE.R1@", `{"name":"R1@"}`},
		{"$JS.API.STREAM.CREATE.R3@", `{"name":"R3@","num_replicas":3}`},
		{"$JS.API.CONSUMER.CREATE.S.C@", `{"stream_name":"S","config":{"durable_name":"C@"}}`},
	}
	for stalled := range 3 {
		t.Run(strconv.Itoa(stalled), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				c.nodes[0].createQueue(object{})
				c.nodes[0].createStream("U", object{})
				c.nodes[0].callAPI("STREAM.CREATE.ONE", object{"name": "ONE", "subjects": []string{"one"}, "placement": object{"tags": []string{"n1"}}})
				c.nodes[0].publish("s.a", 1, 0)
				time.Sleep(time.Minute)
				time.AfterFunc(longestStall, c.net.Freeze(c.nodes[stalled].ip))
				var calls sync.WaitGroup
				for round := range 3 {
					for _, n := range c.nodes {
						unique := strings.NewReplacer("@", fmt.Sprint(n.name, round))
						for _, q := range requests {
							calls.Go(func() {
								r, err := n.request(unique.Replace(q[0]), []byte(unique.Replace(q[1])), requestTimeout)
								if err != nil || slices.Contains(r.Missing, "S") || slices.Contains(r.Missing, "ONE") {
									t.Errorf("%s on %s in round %d: error %v, missing %v", q[0], n.name, round, err, r.Missing)
								}
							})
						}
					}
					time.Sleep(1900 * time.Millisecond)
				}
				calls.Wait()
			})
		})
	}
}

// startWithOneAway returns the two servers that are left of three, of which the first leads the stream S.
func startWithOneAway(t *testing.T) *cluster {
	c := newCluster(t)
	c.nodes[0].createStream("S", object{"subjects": []string{"s.*"}})
	time.Sleep(time.Second)
	c.nodes[2].stop()
	time.Sleep(noticeTime)
	return &cluster{t: t, net: c.net, nodes: c.nodes[:2]}
}

// While one server is away, no other leader can be elected, so the leader outlasts a longer stall.
func TestUnrivaledLeaderLosesNoPublish(t *testing.T) {
	for _, stall := range []time.Duration{4500 * time.Millisecond, 6 * time.Second, 9 * time.Second} {
		t.Run(stall.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				p := &numberedPublishers{cluster: startWithOneAway(t)}
				p.publishFor(time.Second)
				end := p.net.Freeze(p.nodes[0].ip)
				p.publishFor(stall)
				end()
				p.publishFor(time.Second)
				time.Sleep(noticeTime)
				p.checkStored(p.nodes[0])
			})
		})
	}
}

func TestElectionFollowsTheEndOfAStall(t *testing.T) {
	for _, stall := range []time.Duration{2 * time.Second, 3 * time.Second, 6 * time.Second} {
		t.Run(stall.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := startWithOneAway(t)
				c.nodes[1].publish("s.a", 1, 1)
				end := c.net.Freeze(c.nodes[0].ip)
				time.Sleep(stall)
				end()
				c.await("a stored message", 500*time.Millisecond, func() bool {
					_, err := c.nodes[1].request("s.a", nil, 100*time.Millisecond)
					return err == nil
				})
			})
		})
	}
}

// A publish with a core subscriber is never held. It must not overtake the others of its publisher in the stream.
func TestStallKeepsTheOrderBesideACoreSubscriber(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := &numberedPublishers{cluster: newCluster(t)}
		leader, follower := p.nodes[0], p.nodes[1]
		leader.createStream("S", object{"subjects": []string{"s.*"}})
		if _, err := follower.client.SubscribeSync("s." + follower.name + "-1"); err != nil {
			t.Fatal(err)
		}
		p.publishFor(time.Second)
		end := p.net.Freeze(leader.ip)
		p.publishFor(longestStall)
		end()
		p.publishFor(time.Second)
		p.checkStored(leader)
	})
}

package network

// In these tests all links of a stream's leader stall, while publishers ask for no acknowledgement. [JC-154]

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// longestStall is the longest stall that a leader with an extended election timeout must outlast.
const longestStall = 3700 * time.Millisecond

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
					p.publishFor(time.Second)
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

func TestOnlyUnacknowledgedPublishesDelayAnElection(t *testing.T) {
	freeze := func(leader *node) { leader.t.Cleanup(leader.freeze()) }
	for _, c := range []struct {
		name         string
		acknowledged time.Duration // of publishes with acknowledgements, after those without
		idle         time.Duration
		fail         func(leader *node)
		limit        time.Duration
	}{
		{name: "killed", fail: (*node).kill, limit: time.Second},
		{name: "frozen", fail: freeze, limit: 4500 * time.Millisecond},
		{name: "frozen while idle", idle: time.Minute, fail: freeze, limit: requestTimeout},
		{name: "frozen an hour later", acknowledged: 61 * time.Minute, fail: freeze, limit: 2 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				p := &numberedPublishers{cluster: newCluster(t)}
				leader, other := p.nodes[0], p.nodes[1]
				leader.createStream("S", object{"subjects": []string{"s.*"}})
				p.publishFor(time.Second)
				for began := time.Now(); time.Since(began) < c.acknowledged; time.Sleep(time.Second) {
					other.publish("s.a", 1, 1)
				}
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

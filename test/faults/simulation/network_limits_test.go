package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	storageLimit      = 2 << 20
	floodMessageBytes = 4000
)

// flood publishes more than storageLimit to the stream of the same name on each given server, without waiting.
func flood(leaders ...*node) {
	body := make([]byte, floodMessageBytes)
	for range storageLimit * 3 / 2 / floodMessageBytes {
		for _, n := range leaders {
			if err := n.client.Publish(n.name, body); err != nil {
				n.t.Fatal(err)
			}
		}
	}
	time.Sleep(10 * time.Second)
}

// createUnreplicatedStream creates a stream with the server's name on that server.
func (n *node) createUnreplicatedStream(storage string) {
	n.t.Helper()
	n.callAPI("STREAM.CREATE."+n.name, object{"name": n.name, "storage": storage, "placement": object{"tags": []string{n.name}}})
}

// checkLimitIsUsed checks that the streams of the given servers fill storageLimit. Each byte is counted that many
// times.
func checkLimitIsUsed(t *testing.T, leaders []*node, counted int) {
	t.Helper()
	used := 0
	for _, n := range leaders {
		used += counted * n.callAPI("STREAM.INFO."+n.name, nil).State.Bytes
	}
	t.Logf("%d %% of the limit is used", 100*used/storageLimit)
	if used < storageLimit*95/100 || used > storageLimit*110/100 {
		t.Fatal("want 95 to 110 %")
	}
}

// Fast publishers fill a limit, and exceed it by at most a tenth. [JC-60]
func TestLeadersShareAStorageLimit(t *testing.T) {
	limited := fmt.Sprintf("{max_mem: %d, max_file: %d}", storageLimit, storageLimit)
	common := inCluster("C", 1, 2, 3)
	account := slices.Repeat([]string{common + withJetStream + withAccounts(limited)}, 3)
	large, small := common+withAccounts("enabled")+withJetStream, common+withAccounts("enabled")+"jetstream "+limited
	for name, tt := range map[string]struct {
		configs           []string
		leaders, replicas int
		storage           string
		counted           int // how often each byte counts against the limit
	}{
		"one stream":         {account, 1, 3, "file", 3},
		"three leaders":      {account, 3, 3, "file", 3},
		"in memory":          {account, 3, 3, "memory", 3},
		"unreplicated":       {account, 3, 1, "memory", 1},
		"the servers' limit": {[]string{small, small, small}, 3, 3, "file", 1},
		"a follower's limit": {[]string{large, large, small}, 2, 3, "file", 1},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newSystem(t, tt.configs...)
				leaders := c.nodes[:tt.leaders]
				for _, n := range leaders {
					if tt.replicas > 1 {
						n.createStream(n.name, object{"storage": tt.storage})
					} else {
						n.createUnreplicatedStream(tt.storage)
					}
				}
				for _, n := range c.nodes {
					n.limitLinks(100<<20, 20*time.Millisecond)
				}
				for range 2 {
					flood(leaders...)
					checkLimitIsUsed(t, leaders, tt.counted)
					for _, n := range leaders {
						n.callAPI("STREAM.PURGE."+n.name, nil)
					}
					time.Sleep(2 * time.Second)
				}
			})
		})
	}
}

// offlineAfter is longer than a server may be silent before the others consider it offline.
const offlineAfter = 5 * time.Second

// newLimitedCluster starts three servers whose account has storageLimit. The first numStreams lead a stream with their
// name.
func newLimitedCluster(t *testing.T, numStreams, replicas int) *cluster {
	config := inCluster("C", 1, 2, 3) + withJetStream + withAccounts(fmt.Sprintf("{max_file: %d}", storageLimit))
	c := newSystem(t, config, config, config)
	for _, n := range c.nodes[:numStreams] {
		if replicas > 1 {
			n.createStream(n.name, object{})
		} else {
			n.createUnreplicatedStream("file")
		}
	}
	time.Sleep(time.Second)
	return c
}

// stall stalls the links from the first to the second server of each pair, until end is called.
func (c *cluster) stall(pairs ...[2]int) (end func()) {
	var ends []func()
	for _, pair := range pairs {
		ends = append(ends, c.net.Stall(c.nodes[pair[0]].ip, c.nodes[pair[1]].ip))
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// cutOffFirst lists the links of the first server.
var cutOffFirst = [][2]int{{0, 1}, {1, 0}, {0, 2}, {2, 0}}

// Leaders that do not hear each other fill an account, and exceed its limit by at most a tenth. [JC-60]
func TestStorageLimitHoldsOnStalledLinks(t *testing.T) {
	for name, links := range map[string][][2]int{
		"between the leaders": {{0, 1}, {1, 0}},
		"one way":             {{0, 1}},
		"from a leader":       {{0, 1}, {0, 2}},
		"around a leader":     cutOffFirst,
	} {
		for _, replicas := range []int{1, 3} {
			for _, headStart := range []time.Duration{0, offlineAfter} {
				t.Run(fmt.Sprintf("%s/R%d/after %v", name, replicas, headStart), func(t *testing.T) {
					inBubble(t, func(t *testing.T) {
						c := newLimitedCluster(t, 2, replicas)
						end := c.stall(links...)
						time.Sleep(headStart)
						flood(c.nodes[:2]...)
						end()
						time.Sleep(offlineAfter)
						checkLimitIsUsed(t, c.nodes[:2], replicas)
					})
				})
			}
		}
	}
}

// While a server is down, the streams take as much as they do otherwise, so its return exceeds no limit. [JC-60]
func TestAccountFillsWithoutOneServer(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint("R", replicas), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newLimitedCluster(t, 3, replicas)
				gone := c.nodes[2]
				gone.publish(gone.name, storageLimit/2/replicas/floodMessageBytes, floodMessageBytes)
				gone.stop()
				c.nodes[0].stop() // so that it knows of the third stream only from the second server
				c.nodes[0].start()
				time.Sleep(2 * offlineAfter)
				flood(c.nodes[0])
				for _, n := range c.nodes[:2] {
					if used := n.callAPI("INFO", nil).Storage; used < storageLimit*95/100 || used > storageLimit*110/100 {
						t.Errorf("account info of %s has %d bytes for the full account, whose limit is %d", n.name, used, storageLimit)
					}
				}
				gone.start()
				time.Sleep(offlineAfter)
				checkLimitIsUsed(t, c.nodes, replicas)
			})
		})
	}
}

// What a server has freed before it went down is room for the others. [JC-60]
func TestRoomFreedByAnOfflineServer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newLimitedCluster(t, 2, 1)
		gone := c.nodes[1]
		flood(gone)
		gone.callAPI("STREAM.PURGE."+gone.name, nil)
		time.Sleep(2 * time.Second)
		gone.stop()
		flood(c.nodes[0])
		checkLimitIsUsed(t, c.nodes[:1], 1)
	})
}

// A server that is cut off refuses publishes only while the account has a stream that could grow elsewhere. [JC-60]
func TestStorageOfAServerThatIsCutOff(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newLimitedCluster(t, 2, 1)
		n, body := c.nodes[0], make([]byte, floodMessageBytes)
		end := c.stall(cutOffFirst...)
		flood(n)
		if _, err := n.request(n.name, body, pollInterval); err == nil || !strings.Contains(err.Error(), "temporarily unavailable") {
			t.Fatalf("a publish beyond the allowance: %v; want a temporary refusal", err)
		}
		end()
		time.Sleep(pollInterval)
		n.publish(n.name, 1, floodMessageBytes)

		time.Sleep(offlineAfter)
		n.callAPI("STREAM.DELETE."+c.nodes[1].name, nil)
		time.Sleep(time.Second)
		end = c.stall(cutOffFirst...)
		time.Sleep(offlineAfter)
		flood(n)
		end()
		checkLimitIsUsed(t, c.nodes[:1], 1)
	})
}

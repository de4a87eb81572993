package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// A stream reads large messages faster than a link takes them. That must not get the link closed. [P-24]
func TestStoredMessagesCloseNoLink(t *testing.T) {
	const readers, size = 24, 700_000 // together, well over eight times max_pending
	common := "jetstream {domain: hub}\n" + withAccounts("enabled") + "max_pending: 1MB\n"
	east := common + inCluster("E", 1, 2, 3)
	west := common + inCluster("W", 4, 5) + withGateway("W", "E", 1, 2, 3)
	bridged := east + withGateway("E", "W", 4, 5)
	systems := map[string][]string{
		"route":    {east, east, east},
		"gateway":  {bridged, bridged, bridged, west, west},
		"leafnode": {east + asHub, east, east, withAccounts("disabled") + asLeafOf(1)},
	}
	consume := func(reader *node, i, seq int) string {
		config := object{"durable_name": fmt.Sprint("C", i), "ack_policy": "none", "filter_subject": fmt.Sprint("s.", seq)}
		reader.nodes[0].callAPI(fmt.Sprint("CONSUMER.CREATE.S.C", i), object{"stream_name": "S", "config": config})
		return fmt.Sprint("$JS.hub.API.CONSUMER.MSG.NEXT.S.C", i)
	}
	reads := []struct {
		name          string
		prepare       func(reader *node, i int) (subject, body string)
		skipsLeafnode bool
	}{
		{name: "pulls", prepare: func(reader *node, i int) (string, string) { return consume(reader, i, i), "1" }},
		{name: "no_wait pulls of one message", prepare: func(reader *node, i int) (string, string) {
			return consume(reader, i, 0), `{"batch":1,"no_wait":true}`
		}},
		{name: "gets", skipsLeafnode: true, prepare: func(_ *node, i int) (string, string) {
			return fmt.Sprint("$JS.API.DIRECT.GET.S.s.", i), ""
		}},
		{name: "API gets", skipsLeafnode: true, prepare: func(_ *node, i int) (string, string) {
			return "$JS.API.STREAM.MSG.GET.S", fmt.Sprintf(`{"seq":%d}`, i+1)
		}},
	}
	for link, configs := range systems {
		for _, read := range reads {
			if link == "leafnode" && read.skipsLeafnode {
				continue
			}
			t.Run(link+"/"+read.name, func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					c := newSystem(t, configs...)
					home, reader := c.nodes[0], c.nodes[len(c.nodes)-1]
					home.callAPI("STREAM.CREATE.S", object{
						"name": "S", "subjects": []string{"s.*"}, "allow_direct": true, "placement": object{"tags": []string{home.name}},
					})
					inbox := reader.subscribe("inbox.*")
					var requests []*nats.Msg
					for i := range readers {
						home.publish(fmt.Sprint("s.", i), 1, size+i)
						subject, body := read.prepare(reader, i)
						requests = append(requests, &nats.Msg{Subject: subject, Reply: fmt.Sprint("inbox.", i), Data: []byte(body)})
					}
					home.limitLinks(20<<20, time.Millisecond) // its gateway may lead to another server than the reader
					for _, m := range requests {
						if err := reader.client.PublishMsg(m); err != nil {
							t.Fatal(err)
						}
					}
					time.Sleep(5 * time.Second)
					if n, bytes, _ := inbox.Pending(); n != readers || bytes < readers*size {
						t.Errorf("the reader has got %d messages with %d bytes, want %d", n, bytes, readers)
					}
					if slices.ContainsFunc(c.nodes, func(n *node) bool { return strings.Contains(n.log.String(), "Slow Consumer") }) {
						t.Error("a connection was closed as a slow consumer")
					}
				})
			})
		}
	}
}

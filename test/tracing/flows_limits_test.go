package tracing_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// It needs sockets, because the buffers of a simulated network never fill.
func TestSlowConsumerHasDroppedWhatItDidNotGet(t *testing.T) {
	srv := harness.StartEmbedded(t, "max_pending: 4MB")
	slow := harness.OpenWire(t, srv)
	slow.Send(t, "CONNECT {\"name\":\"slow\",\"verbose\":false}\r\nSUB news 1\r\n")
	slow.ExpectAlive(t)
	nc, data := connectWithName(t, srv, "", "app"), strings.Repeat("x", 256<<10)
	var numSent, numRead uint64
	harness.WaitUntil(t, "the subscriber has drops", func() bool {
		for range 8 {
			harness.Publish(t, nc, "news", data)
			numSent++
		}
		return findFlow(t, askFlows(t, nc, flows.Query{}), flows.Receive, "slow").Dropped > 0
	})
	for _, line := range slow.ReadUntilClosed(t) {
		if line == data {
			numRead++
		}
	}
	harness.WaitUntil(t, fmt.Sprintf("the flows have %d messages sent and %d read", numSent, numRead), func() bool {
		const numInWrite = 2 // the server does not know what became of the write that the close has ended
		r := askFlows(t, nc, flows.Query{})
		sent, received := findFlow(t, r, flows.Send, "app"), findFlow(t, r, flows.Receive, "slow")
		numKept := received.Messages - received.Dropped
		return sent.Messages == numSent && max(numKept, numRead)-min(numKept, numRead) <= numInWrite
	})
}

func TestLimitsOfAccountShowInFlows(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const config = `accounts { A { jetstream: {max_file: 4KB}, limits: {max_payload: 8KB}, users: [{user: a, password: a}] } }` + "\n"
		srv := harness.StartEmbedded(t, config+storeConfig(t.TempDir()))
		nc := connectWithName(t, srv, "a", "app")
		js := testutil.Must(jetstream.New(nc))
		testutil.Must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}))
		numRefused := 0
		for range 10 {
			if _, err := js.Publish(t.Context(), "s", make([]byte, 1000)); err != nil {
				numRefused++
			}
		}
		large := harness.OpenWire(t, srv)
		large.Send(t, "CONNECT {\"name\":\"large\",\"user\":\"a\",\"pass\":\"a\"}\r\nPUB s 1\r\nx\r\nPUB s 9000\r\n")
		large.ReadUntilClosed(t)
		expectCounts(t, nc, fmt.Sprint("A app send s 10/0/", numRefused), "A large send s 1/0/0")
		expectFindings(t, nc, fmt.Sprintf(`S is at a limit, and has refused %d messages from app: .* max_store is 4096 bytes, .*\n`+
			`large \(user a\) has sent a message larger than max_payload once, and was closed for it\.`, numRefused))
	})
}

func TestTotalsStayExactPastTheLimitOfServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const letters, numFlooders, numClients, numSubjects = "ghijklmnopqrstuv", 11, 5, 200
		config := "system_account: sys\naccounts {\n"
		for _, name := range append(strings.Split(letters[:numFlooders], ""), "early", "late", "sys") {
			config += fmt.Sprintf("%q { users: [{user: %[1]q, password: %[1]q}] }\n", name)
		}
		srv := harness.StartEmbedded(t, config+"}")
		early := connectWithName(t, srv, "early", "shop")
		send(t, early, "news", 1)
		time.Sleep(flows.Step)
		for _, user := range letters[:numFlooders] {
			for client := range numClients {
				nc := connectWithName(t, srv, string(user), workerName(client))
				for i := range numSubjects {
					harness.Publish(t, nc, fmt.Sprintf("%c.%c", letters[i/16], letters[i%16]), "")
				}
			}
		}
		time.Sleep(flows.Step)
		late := connectWithName(t, srv, "late", "shop")
		send(t, early, "news", 1)
		send(t, late, "news", 1)
		expectFlows(t, early, flows.Send, "early shop news 2")
		expectFlows(t, late, flows.Send, "late shop news 1")

		totals := make(map[string]uint64)
		for _, f := range askFlows(t, connectWithName(t, srv, "sys", ""), flows.Query{}).Flows {
			totals[f.Account] += f.Messages
		}
		for _, user := range letters[:numFlooders] {
			if got := totals[string(user)]; got != numClients*numSubjects {
				t.Errorf("the account %c has %d messages", user, got)
			}
		}
	})
}

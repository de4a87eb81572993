package server_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A subject that the cluster's permissions do not import cannot be a trace destination
// either: a message with such a destination that comes by a route is dropped. [T-14]
func TestRoutePermissionsHoldForTraces(t *testing.T) {
	one := harness.StartEmbedded(t, fmt.Sprintf(clusterMemberConfig, "ONE", ""))
	two := harness.StartEmbedded(t,
		fmt.Sprintf(clusterMemberConfig, "TWO", fmt.Sprintf("permissions: {import: {deny: \"no.>\"}}, routes: [\"nats://%s\"]", one.ClusterAddr())))
	here, there := harness.Connect(t, one), harness.Connect(t, two)
	harness.AwaitDelivery(t, here, there, "a")
	got := harness.Subscribe(t, there, "a")
	harness.AwaitDelivery(t, here, there, "b") // so the interest in "a" has arrived too
	for _, dest := range []string{"no.traces", "traces"} {
		m := nats.NewMsg("a")
		m.Header.Set("Nats-Trace-Dest", dest)
		harness.PublishMsg(t, here, m)
	}
	if m := harness.Next(t, got); m.Header.Get("Nats-Trace-Dest") != "traces" {
		t.Errorf("it came with %v", m.Header)
	}
}

// A share of the sampled messages is traced. The ingress server decides, so each message is traced on its whole path
// or not at all. [T-11]
func TestTracesOfSampledMessagesAreWhole(t *testing.T) {
	const accounts = "accounts { A { users: [{user: a, password: pw}], msg_trace: {dest: traces, sampling: 50%%} } }\n"
	one := harness.StartEmbedded(t, fmt.Sprintf(accounts+clusterMemberConfig, "ONE", ""))
	two := harness.StartEmbedded(t, fmt.Sprintf(accounts+clusterMemberConfig, "TWO", fmt.Sprintf("routes: [\"nats://%s\"]", one.ClusterAddr())))
	user := nats.UserInfo("a", "pw")
	here, there := harness.Connect(t, one, user), harness.Connect(t, two, user)
	traces, got := harness.Subscribe(t, here, "traces"), harness.Subscribe(t, there, "news")
	harness.AwaitDelivery(t, here, there, "reached")
	harness.AwaitDelivery(t, there, here, "reached")
	const sent = 200
	traced := 0
	for i := range sent {
		m := nats.NewMsg("news")
		m.Header["traceparent"] = []string{fmt.Sprintf("00-%032x-00f067aa0ba902b7-01", i+1)}
		harness.PublishMsg(t, here, m)
		if harness.Next(t, got).Header.Get("Nats-Trace-Dest") != "trace disabled" {
			traced++
		}
	}
	if traced < sent/5 || traced > sent*4/5 {
		t.Errorf("%d of %d messages are traced, want about half", traced, sent)
	}
	servers := make(map[string][]string) // by message
	for range 2 * traced {
		var event struct {
			Server  struct{ Name string }
			Request struct{ Header map[string][]string }
		}
		if err := json.Unmarshal(harness.Next(t, traces).Data, &event); err != nil {
			t.Fatal(err)
		}
		id := strings.Join(event.Request.Header["traceparent"], " ")
		servers[id] = append(servers[id], event.Server.Name)
	}
	harness.ExpectNothing(t, here, traces)
	for id, list := range servers {
		slices.Sort(list)
		if !slices.Equal(list, []string{"ONE", "TWO"}) {
			t.Errorf("message %s is traced by %v", id, list)
		}
	}
}

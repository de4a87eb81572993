package reference_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// hubOf starts a hub whose leafnode is a nats-server.
func hubOf(t *testing.T, release string) (p *pair) {
	p = &pair{t: t, release: release, hub: &sourcingNode{t: t}, edge: &sourcingNode{t: t, release: release}}
	p.connect()
	return p
}

// A mirror or source is offline until a purge marker in its origin has expired. It then logs the subjects that the
// marker purged, and keeps their messages. [J-94] [J-97]
func TestPurgedWhileHubWasAway(t *testing.T) {
	t.Parallel()
	p := hubOf(t, harness.CurrentNATS)
	const bucket = `"max_msgs_per_subject":1,"allow_rollup_hdrs":true,"allow_msg_ttl":true`
	p.edge.ask("CREATE.FROM", `{"name":"FROM","subjects":["a.*"],`+bucket+`}`)
	p.hub.ask("CREATE.MIRROR", `{"name":"MIRROR","mirror":`+fromEdge+`,`+bucket+`}`)
	p.hub.ask("CREATE.COPY", `{"name":"COPY","sources":[`+fromEdge+`],`+bucket+`}`)
	for _, key := range []string{"a.password", "a.token"} {
		harness.Request(t, p.edge.nc, key, "secret")
	}
	have := func(n int) func() bool {
		return func() bool {
			return p.hub.ask("INFO.MIRROR", "").State.Messages == n && p.hub.ask("INFO.COPY", "").State.Messages == n
		}
	}
	p.until("both are sourced", have(2))
	p.hub.server.Stop(t)
	marker := &nats.Msg{Subject: "a.password", Header: nats.Header{"KV-Operation": {"PURGE"}, "Nats-Rollup": {"sub"}, "Nats-TTL": {"1s"}}}
	if _, err := p.edge.nc.RequestMsg(marker, nats.DefaultTimeout*10); err != nil {
		t.Fatal(err)
	}
	p.until("the marker has expired", func() bool { return p.edge.ask("INFO.FROM", "").State.Messages == 1 })
	p.hub.start()
	p.until("the mirror and the source report it", func() bool {
		return strings.Count(p.hub.server.Log(), `subjects that only this stream has: 1. `) == 2
	})
	if !have(2)() {
		t.Error("the mirror or the source has removed something")
	}
}

// A queue retains nothing for a mirror or sourcing stream that was deleted while the queue was unreachable. [J-93]
func TestSourcingStreamDeletedWhileEdgeWasAway(t *testing.T) {
	t.Parallel()
	p := hubOf(t, harness.CurrentNATS)
	p.edge.ask("CREATE.FROM", `{"name":"FROM","subjects":["a"],"retention":"interest"}`)
	p.hub.ask("CREATE.COPY", `{"name":"COPY","sources":[`+fromEdge+`]}`)
	consumers := func(n int) func() bool {
		return func() bool { return p.edge.ask("INFO.FROM", "").State.Consumers == n }
	}
	p.until("the hub reads", consumers(1))
	p.edge.server.Stop(t)
	harness.Request(t, p.hub.nc, "$JS.API.STREAM.DELETE.COPY", "")
	p.hub.restart(true)
	p.edge.start()
	p.until("nobody reads any more", consumers(0))
}

// The first messages for a mirror are lost with the link: they come again. [J-92]
func TestFirstMessagesAreLostOnTheWay(t *testing.T) {
	t.Parallel()
	p := hubOf(t, harness.CurrentNATS)
	p.edge.ask("CREATE.FROM", `{"name":"FROM","subjects":["a"],"retention":"interest"}`)
	p.hub.ask("CREATE.COPY", `{"name":"COPY","mirror":`+fromEdge+`}`)
	type consumer struct {
		Bound     bool `json:"push_bound"`
		Delivered struct {
			Stream int `json:"stream_seq"`
		}
	}
	reader := func() consumer {
		var a struct{ Consumers []consumer }
		harness.RequestJSON(t, p.edge.nc, "$JS.API.CONSUMER.LIST.FROM", "", &a)
		return append(a.Consumers, consumer{})[0]
	}
	p.until("the hub listens", func() bool { return reader().Bound })
	p.cable.DropTraffic()
	p.publish(3)
	p.until("they are sent", func() bool { return reader().Delivered.Stream == 3 })
	p.hub.restart(true)
	p.cable.CloseConns()
	p.awaitSourcedAndCompare()
}

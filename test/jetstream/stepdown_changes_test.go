package jetstream_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Requests that follow a step-down request without a pause reach the successor before it leads. The former leader
// accepts the first of them, and sees the others only as a follower. All must succeed, also if the client's server has
// no JetStream. [JC-23] [JC-40]
func TestPipelinedRequestsDuringStepDown(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const numRequests = 5
		c := startCabled(t, nil)
		cfg := jetstream.StreamConfig{Name: "S", Replicas: 3, Placement: onReplicas}
		c.createStream(cfg)
		for range numRequests {
			must[*jetstream.PubAck](t)(c.admin.Publish(t.Context(), "S", nil))
		}
		nc := c.connect(coreOnly).Conn()
		responses := harness.Subscribe(t, nc, "response.>")
		// "#" stands for a number that differs between the requests.
		for round, r := range []struct{ subject, body, want string }{
			{"CONSUMER.CREATE.S.c#", `{"stream_name":"S","config":{"durable_name":"c#","deliver_subject":"to.#"}}`, `"name":"c#"`},
			{"CONSUMER.NAMES.S", "", `"c#"`},
			{"CONSUMER.PAUSE.S.c#", `{"pause_until":"2200-01-01T00:00:00Z"}`, `"paused":true`},
			{"CONSUMER.DELETE.S.c#", "", `"success":true`},
			{"STREAM.MSG.DELETE.S", `{"seq":#}`, `"success":true`},
			{"STREAM.PURGE.S", "", `"success":true`},
			{"STREAM.UPDATE.S", string(must[[]byte](t)(json.Marshal(cfg))), `"name":"S"`},
		} {
			c.roles("S")
			check(t, nc.PublishRequest("$JS.API.STREAM.LEADER.STEPDOWN.S", nats.NewInbox(), nil))
			wants := make(map[string]string) // by reply subject
			for i := range numRequests {
				number := strings.NewReplacer("#", strconv.Itoa(i+1)).Replace
				reply := fmt.Sprintf("response.%d.%d", round, i)
				wants[reply] = number(r.want)
				check(t, nc.PublishRequest("$JS.API."+number(r.subject), reply, []byte(number(r.body))))
			}
			for len(wants) > 0 {
				m, err := responses.NextMsg(timeout)
				if err != nil {
					t.Fatalf("%s: %d requests have no response: %v", r.subject, len(wants), err)
				}
				if want := wants[m.Subject]; !strings.Contains(string(m.Data), want) {
					t.Errorf("%s: got %s, want %s in it", r.subject, m.Data, want)
				}
				delete(wants, m.Subject)
			}
		}
	})
}

// However a client reaches the API, each of its requests is executed once and in order, even one without a reply
// subject. [JC-20] [JC-21]
func TestRequestHasOneExecutorOnEveryPath(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		var gateways [numCabled + 1]int
		for i := range gateways {
			gateways[i] = harness.FreePort(t)
		}
		gateway := func(own string, i int, other string, j int) string {
			return fmt.Sprintf(`gateway { name: %s, listen: "127.0.0.1:%d", gateways: [{name: %s, url: "nats://127.0.0.1:%d"}] }`,
				own, gateways[i], other, gateways[j])
		}
		far := harness.StartEmbedded(t, "server_name: FAR1\n"+gateway("FAR", numCabled, "C", outsider)+cabledAccounts)
		c := startCabled(t, func(i int) string { return gateway("C", i, "FAR", numCabled) })
		leaf := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://a:a@%s"}] }`, c.servers[outsider].LeafAddr()))
		for _, path := range []struct {
			stream, prefix string
			nc             *nats.Conn
		}{
			{"REPLICA", "$JS.API.", c.connect(0).Conn()},
			{"DOMAIN", "$JS.D.API.", c.connect(outsider).Conn()},
			{"CORE", "$JS.API.", c.connect(coreOnly).Conn()},
			{"IMPORT", "from.A.", harness.Connect(t, c.servers[coreOnly], nats.UserInfo("b", "b"))},
			{"GATEWAY", "$JS.API.", connectAsA(t, far).Conn()},
			{"LEAFNODE", "$JS.D.API.", harness.Connect(t, leaf)},
		} {
			c.createStream(jetstream.StreamConfig{Name: path.stream, Replicas: 3, Placement: onReplicas})
			names := path.prefix + "CONSUMER.NAMES." + path.stream
			retry(t, path.stream+" is reached", func(ctx context.Context) error { return errOf(path.nc.RequestWithContext(ctx, names, nil)) })
			// Each execution of this request creates another consumer.
			const numRequests = 20
			create := fmt.Appendf(nil, `{"stream_name":%q,"config":{"inactive_threshold":%d}}`, path.stream, time.Hour)
			for i := range numRequests {
				if i == numRequests/2 {
					check(t, path.nc.PublishRequest(path.prefix+"STREAM.LEADER.STEPDOWN."+path.stream, nats.NewInbox(), nil))
				}
				check(t, path.nc.Publish(path.prefix+"CONSUMER.CREATE."+path.stream, create))
			}
			response := must[*nats.Msg](t)(path.nc.Request(names, nil, timeout))
			if want := fmt.Sprintf(`"total":%d,`, numRequests); !strings.Contains(string(response.Data), want) {
				t.Errorf("%s: got %s, want %s in it", path.stream, response.Data, want)
			}
		}
	})
}

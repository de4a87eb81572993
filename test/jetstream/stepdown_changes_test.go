package jetstream_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/test/harness"
)

// Requests that follow a step-down request without a pause reach the successor before it leads. The former leader accepts
// the first of them, and sees the others only as a follower. All must succeed, also those that must not be repeated, and
// also if the client's server has no JetStream and so repeats nothing. [JC-23] [JC-40]
func TestPipelinedRequestsDuringStepDown(t *testing.T) {
	t.Parallel()
	const numRequests = 5
	c := startCabled(t, nil)
	cfg := jetstream.StreamConfig{Name: "S", Replicas: 3, Placement: onReplicas}
	retry(t, "the stream is created", func(ctx context.Context) error {
		_, err := c.admin.CreateStream(ctx, cfg)
		return err
	})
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
}

// A former leader passes requests to its successor, which has usually executed them already. It must not execute them
// again: a second purge would remove a message that was published after the first. [JC-23]
func TestPurgeAfterStepDownIsExecutedOnce(t *testing.T) {
	t.Parallel()
	c := startCabled(t, nil)
	kv := c.createBucket("B")
	s := must[jetstream.Stream](t)(c.admin.Stream(t.Context(), "KV_B"))
	former, _, _ := c.roles("KV_B")
	requestWithoutError(t, c.admin.Conn(), &nats.Msg{Subject: "$JS.API.STREAM.LEADER.STEPDOWN.KV_B"})
	harness.WaitUpTo(t, timeout, "the stream has another leader", func() bool {
		leader, _, _ := c.roles("KV_B")
		return leader != former
	})
	const numKeys = 100
	for i := range numKeys {
		key := "key" + strconv.Itoa(i)
		check(t, s.Purge(t.Context(), jetstream.WithPurgeSubject("$KV.B."+key)))
		must[uint64](t)(kv.Put(t.Context(), key, nil))
	}
	if got := must[*jetstream.StreamInfo](t)(s.Info(t.Context())).State.Msgs; got != numKeys+1 {
		t.Errorf("the bucket has %d messages, want %d", got, numKeys+1)
	}
}

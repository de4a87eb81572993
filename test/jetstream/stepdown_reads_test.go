package jetstream_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/test/harness"
)

// Requests that the leader has accepted just before it steps down are served by its successor. The former leader, which
// has closed its consumers by then, must not report them as missing. [JC-23] [JC-40]
func TestRequestsDuringStepDown(t *testing.T) {
	t.Parallel()
	c := startCabled(t, nil)
	c.createBucket("B")
	must[jetstream.Consumer](t)(c.admin.CreateConsumer(t.Context(), "KV_B", jetstream.ConsumerConfig{Durable: "worker"}))
	nc := c.connect(outsider).Conn()
	for _, r := range []struct{ subject, body, want string }{
		{"CONSUMER.NAMES.KV_B", "", `"consumers":["worker"]`},
		{"CONSUMER.LIST.KV_B", "", `"name":"worker"`},
		{"CONSUMER.INFO.KV_B.worker", "", `"name":"worker"`},
		{"STREAM.INFO.KV_B", "", `"consumer_count":1`},
		{"STREAM.MSG.GET.KV_B", `{"seq":1}`, `"subject":"$KV.B.k"`},
		{"CONSUMER.CREATE.KV_B.worker", `{"stream_name":"KV_B","config":{"durable_name":"worker","ack_policy":"explicit"}}`, `"name":"worker"`},
	} {
		c.roles("KV_B")
		check(t, nc.PublishRequest("$JS.API.STREAM.LEADER.STEPDOWN.KV_B", nats.NewInbox(), nil))
		for range 50 {
			got := string(must[*nats.Msg](t)(nc.Request("$JS.API."+r.subject, []byte(r.body), timeout)).Data)
			if !strings.Contains(got, r.want) {
				t.Errorf("%s: got %s, want %s in it", r.subject, got, r.want)
			}
		}
	}
}

// A stream is listed exactly once while its leadership moves, although the servers are asked at different times. [JC-23]
func TestStreamListDuringStepDowns(t *testing.T) {
	t.Parallel()
	c := startCabled(t, nil)
	c.createBucket("B")
	nc := c.connect(outsider).Conn()
	for range 20 {
		c.roles("KV_B")
		check(t, nc.PublishRequest("$JS.API.STREAM.LEADER.STEPDOWN.KV_B", nats.NewInbox(), nil))
		for range 20 {
			got := string(must[*nats.Msg](t)(nc.Request("$JS.API.STREAM.LIST", nil, timeout)).Data)
			if strings.Count(got, `"name":"KV_B"`) != 1 || strings.Contains(got, `"missing"`) {
				t.Fatalf("got %s", got)
			}
		}
	}
}

// A server that has just failed still counts as online, and the followers still take it for their leader. Its replicated
// stream is described by the next leader. Its unreplicated stream is missing, but has an entry, because clients count
// the entries to find the next page. [JC-23] [JC-49]
func TestStreamListAfterTheLeaderFails(t *testing.T) {
	t.Parallel()
	c := startCabled(t, nil)
	c.createBucket("B")
	sys := harness.Connect(t, c.servers[outsider], nats.UserInfo("sys", "sys"))
	retry(t, "the outsider leads the meta group", func(ctx context.Context) error {
		if c.metaLeader() == outsider {
			return nil
		}
		_, err := sys.RequestWithContext(ctx, "$JS.API.META.LEADER.STEPDOWN", fmt.Appendf(nil, `{"placement":{"preferred":"N%d"}}`, outsider+1))
		return cmp.Or(err, errors.New("another server leads"))
	})
	leader, _, _ := c.roles("KV_B")
	onLeader := &jetstream.Placement{Tags: []string{fmt.Sprint("N", leader+1)}}
	retry(t, "the stream is created", func(ctx context.Context) error {
		return errOf(c.admin.CreateStream(ctx, jetstream.StreamConfig{Name: "ONE", Placement: onLeader}))
	})
	c.stallReplication(leader)
	var page struct {
		Streams []jetstream.StreamInfo
		Missing []string
	}
	got := must[*nats.Msg](t)(c.admin.Conn().Request("$JS.API.STREAM.LIST", nil, timeout)).Data
	check(t, json.Unmarshal(got, &page))
	if len(page.Streams) != 2 || page.Streams[0].State.Msgs != 1 || !slices.Equal(page.Missing, []string{"ONE"}) {
		t.Fatalf("got %s", got)
	}
}

package jetstream_test

import (
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A rate limit lets the largest message pass at once, and paces those that follow. [J-46]
func TestRateLimit(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	k := newPipelinedClient(t, srv)
	body := strings.Repeat("x", 1000)
	k.send(t, "$JS.API.STREAM.CREATE.FREE", `{"name":"FREE"}`)
	k.send(t, "$JS.API.STREAM.CREATE.TIGHT", `{"name":"TIGHT","max_msg_size":1000}`)
	k.expect(t, "to.1 stream_create", "to.2 stream_create")
	for _, stream := range []string{"FREE", "TIGHT"} {
		for range 3 {
			k.send(t, stream, body)
		}
		k.expect(t, "to.1 stored 1", "to.2 stored 2", "to.3 stored 3")
	}
	harness.Subscribe(t, k.nc, "to.push") // a subscription to to.* is not interest in the deliver subject
	// 3000 bytes would take 1500 seconds.
	k.send(t, "$JS.API.CONSUMER.CREATE.FREE.c", `{"stream_name":"FREE","config":{"name":"c","deliver_subject":"to.push","rate_limit_bps":16}}`)
	k.expect(t, "to.1 consumer_create", "FREE "+body, "FREE "+body, "FREE "+body)
	began := time.Now()
	k.send(t, "$JS.API.CONSUMER.CREATE.TIGHT.c", `{"stream_name":"TIGHT","config":{"name":"c","deliver_subject":"to.push","rate_limit_bps":80000}}`)
	k.expect(t, "to.1 consumer_create", "TIGHT "+body, "TIGHT "+body, "TIGHT "+body)
	if took, least := time.Since(began), 200*time.Millisecond; took < least {
		t.Errorf("2000 bytes behind the first 1000 took %v, want %v", took, least)
	}
}

// A no_wait pull does wait for messages that are replayed at their original pace. [J-49]
func TestReplayWithoutWaiting(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	k := newPipelinedClient(t, srv)
	k.send(t, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`)
	k.expect(t, "to.1 stream_create")
	k.send(t, "S", "one")
	k.expect(t, "to.1 stored 1")
	k.send(t, "S", "two")
	k.expect(t, "to.1 stored 2")
	k.send(t, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"name":"c","ack_policy":"explicit","replay_policy":"original"}}`)
	k.expect(t, "to.1 consumer_create")
	k.send(t, "$JS.API.CONSUMER.MSG.NEXT.S.c", `{"no_wait":true,"batch":3}`)
	k.expect(t, "S one", "S two", "to.1 404 No Messages")
}

package tracing_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// streamDropScenarios are scenarios in which a stream loses messages, by the drop reason. The stream is S, with the
// subject "job".
var streamDropScenarios = map[string]struct {
	stream  jetstream.StreamConfig
	n       int64
	unknown bool // the ledger cannot tell which message was lost
	tell    func(ctx context.Context, js jetstream.JetStream) error
}{
	"duplicate": {n: 1, tell: func(ctx context.Context, js jetstream.JetStream) error {
		return publish(ctx, js, jetstream.WithMsgID("1"), jetstream.WithMsgID("1"))
	}},
	"stream_limits": {
		n: 1, stream: jetstream.StreamConfig{MaxMsgs: 1, Discard: jetstream.DiscardNew}, tell: func(ctx context.Context, js jetstream.JetStream) error {
			return requireRefusal(publish(ctx, js, jetstream.WithMsgID("1"), jetstream.WithMsgID("2")))
		},
	},
	"stream_refused": {n: 1, tell: func(ctx context.Context, js jetstream.JetStream) error {
		return requireRefusal(publish(ctx, js, jetstream.WithExpectStream("OTHER")))
	}},
	"stream_no_interest": {
		n: 1, stream: jetstream.StreamConfig{Retention: jetstream.InterestPolicy}, tell: func(ctx context.Context, js jetstream.JetStream) error {
			return publish(ctx, js, jetstream.WithMsgID("1"))
		},
	},
	"expired": {
		n: 1, stream: jetstream.StreamConfig{MaxAge: 100 * time.Millisecond, Duplicates: 100 * time.Millisecond},
		tell: func(ctx context.Context, js jetstream.JetStream) error {
			if _, err := js.CreateConsumer(ctx, "S", jetstream.ConsumerConfig{Durable: "c"}); err != nil {
				return err
			}
			return publish(ctx, js, jetstream.WithMsgID("1"))
		},
	},
	"max_deliveries": {n: 1, tell: func(ctx context.Context, js jetstream.JetStream) error {
		c, err := js.CreateConsumer(ctx, "S", jetstream.ConsumerConfig{Durable: "c", MaxDeliver: 1, AckWait: 50 * time.Millisecond})
		if err != nil {
			return err
		}
		if err := publish(ctx, js, jetstream.WithMsgID("1")); err != nil {
			return err
		}
		_, err = c.Next()
		return err
	}},
}

// publish publishes one message with each of the options.
func publish(ctx context.Context, js jetstream.JetStream, options ...jetstream.PublishOpt) error {
	for _, o := range options {
		if _, err := js.Publish(ctx, "job", nil, o); err != nil {
			return err
		}
	}
	return nil
}

// requireRefusal returns an error if err is nil, that is, if the stream accepted a message that it should refuse.
func requireRefusal(err error) error {
	if err == nil {
		return fmt.Errorf("the stream has taken the message")
	}
	return nil
}

// Each drop reason of streams has a scenario.
func TestStreamReasons(t *testing.T) {
	for reason, s := range streamDropScenarios {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			srv := harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			js, err := jetstream.New(harness.Connect(t, srv))
			if err != nil {
				t.Fatal(err)
			}
			s.stream.Name, s.stream.Subjects = "S", []string{"job"}
			if _, err := js.CreateStream(ctx, s.stream); err != nil {
				t.Fatal(err)
			}
			if err := s.tell(ctx, js); err != nil {
				t.Fatal(err)
			}
			if x := expectDrops(t, srv, "$G", reason, s.n); x.Subject != "job" || !strings.HasPrefix(x.To.Name, "S") {
				t.Errorf("the example is %+v", x)
			}
		})
	}
}

// A stream refuses messages when its inbox is full.
func TestTooManyRequests(t *testing.T) {
	srv := harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q, max_buffered_msgs: 5 }", t.TempDir()))
	nc := harness.Connect(t, srv)
	harness.Request(t, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["job"]}`)
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"verbose":false,"name":"x"}|`)
	w.ExpectAlive(t)
	w.Send(t, strings.Repeat("PUB job 0||", 20))
	if x := expectDrops(t, srv, "$G", "too_many_requests", 0); x.Subject != "job" || x.From.Name != "x" {
		t.Errorf("the example is %+v", x)
	}
}

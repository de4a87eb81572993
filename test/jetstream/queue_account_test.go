package jetstream_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// queueExportConfig configures an account that exports its queues for sourcing, and one that imports them.
const queueExportConfig = `
accounts {
	ORIGIN { jetstream: enabled, users: [ { user: origin, password: pwd } ], exports: [
		{ service: "$JS.API.CONSUMER.>" }, { service: "$JS.FC.>" }, { stream: "copy.>" } ] }
	COPY { jetstream: enabled, users: [ { user: copy, password: pwd } ], imports: [
		{ service: { account: ORIGIN, subject: "$JS.API.CONSUMER.>" }, to: "ORIGIN.API.CONSUMER.>" },
		{ service: { account: ORIGIN, subject: "$JS.FC.>" } },
		{ stream: { account: ORIGIN, subject: "copy.>" } } ] }
}
`

// texts returns what a stream has.
func texts(ctx context.Context, t *testing.T, s jetstream.Stream) (list []string) {
	t.Helper()
	state := must[*jetstream.StreamInfo](t)(s.Info(ctx)).State
	for seq := state.FirstSeq; seq <= state.LastSeq; seq++ {
		if m, err := s.GetMsg(ctx, seq); err == nil {
			list = append(list, string(m.Data))
		}
	}
	return list
}

// An account sources queues of another from a start sequence. The server restarts, and the source is removed and added
// again: each message arrives once, and the queue keeps what has not been sourced. [J-27] [J-93]
func TestQueueIsSourcedByAnotherAccount(t *testing.T) {
	t.Parallel()
	conf := withStreams(t) + queueExportConfig
	srv := harness.Start(t, conf)
	var ctx context.Context
	var near, far jetstream.JetStream
	reopen := func() {
		as := func(user string) jetstream.JetStream {
			return must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, srv, nats.UserInfo(user, "pwd"))))
		}
		ctx = t.Context()
		near = as("origin")
		far = as("copy")
	}
	reopen()
	for _, kind := range []jetstream.RetentionPolicy{jetstream.WorkQueuePolicy, jetstream.InterestPolicy} {
		name := strings.ToUpper(kind.String())
		must[jetstream.Stream](t)(near.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}, Retention: kind}))
		sent := 0
		send := func(n int) {
			for range n {
				must[*jetstream.PubAck](t)(near.Publish(ctx, name+".job", fmt.Append(nil, sent)))
				sent++
			}
		}
		send(5)
		config := jetstream.StreamConfig{Name: "FROM_" + name, Subjects: []string{"own." + name}, Sources: []*jetstream.StreamSource{{
			Name: name, OptStartSeq: 4, External: &jetstream.ExternalStream{APIPrefix: "ORIGIN.API", DeliverPrefix: "copy." + name},
		}}}
		must[jetstream.Stream](t)(far.CreateStream(ctx, config))
		first, left := 3, uint64(3)
		has := func() {
			t.Helper()
			var want []string
			for i := first; i < sent; i++ {
				want = append(want, fmt.Sprint(i))
			}
			var got []string
			harness.WaitUntil(t, name+" is sourced", func() bool {
				got = texts(ctx, t, must[jetstream.Stream](t)(far.Stream(ctx, config.Name)))
				return len(got) >= len(want)
			})
			if !slices.Equal(got, want) {
				t.Errorf("the sourcing stream of %s has %q, want %q", name, got, want)
			}
			harness.WaitUntil(t, name+" keeps only what nobody sources", func() bool { return countMessages(ctx, t, near, name) == left })
		}
		if kind == jetstream.InterestPolicy {
			first, left = 5, 0 // the earlier messages had no interest, and were not kept
			harness.WaitUntil(t, "the source reads", func() bool {
				return must[*jetstream.StreamInfo](t)(must[jetstream.Stream](t)(near.Stream(ctx, name)).Info(ctx)).State.Consumers == 1
			})
		}
		send(5)
		has()
		srv.Stop(t)
		srv = harness.Start(t, conf)
		reopen()
		send(5)
		has()
		from := config.Sources
		config.Sources = nil
		must[jetstream.Stream](t)(far.UpdateStream(ctx, config))
		harness.WaitUntil(t, "nobody reads", func() bool {
			return must[*jetstream.StreamInfo](t)(must[jetstream.Stream](t)(near.Stream(ctx, name)).Info(ctx)).State.Consumers == 0
		})
		if kind == jetstream.WorkQueuePolicy {
			send(5)
		}
		config.Sources = from
		must[jetstream.Stream](t)(far.UpdateStream(ctx, config))
		harness.WaitUntil(t, "the source reads again", func() bool {
			return must[*jetstream.StreamInfo](t)(must[jetstream.Stream](t)(near.Stream(ctx, name)).Info(ctx)).State.Consumers == 1
		})
		send(5)
		has()
	}
}

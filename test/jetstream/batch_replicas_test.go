package jetstream_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// moveLeaderTo makes another replica the leader of a stream with three replicas.
func (s *jsCluster) moveLeaderTo(stream string, to int) {
	s.t.Helper()
	s.moveLeaderAmong(stream, 3, to)
}

// moveLeaderAmong is like moveLeaderTo for a stream of which numCurrent replicas are running.
func (s *jsCluster) moveLeaderAmong(stream string, numCurrent, to int) {
	s.t.Helper()
	s.await(fmt.Sprintf("N%d leads", to+1), func() error {
		if s.leaderOf(stream, numCurrent) == to {
			return nil
		}
		_, err := s.conns[to].Request("$JS.API.STREAM.LEADER.STEPDOWN."+stream, fmt.Appendf(nil, `{"placement":{"preferred":"N%d"}}`, to+1), clientTimeout)
		return fmt.Errorf("another server led; the step-down: %w", err)
	})
}

// A fast batch goes on under each next leader, which also knows the numbers that are stored already. [J-102]
func TestFastBatchAcrossLeaders(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		st := must[jetstream.Stream](t)(s.clients[0].CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Replicas: 3, AllowBatchPublish: true}))
		leader := s.leaderOf("S", 3)
		for i, step := range []struct {
			tokens string
			want   []string
		}{
			{"1.0", []string{`"ack","seq":0`, `"ack","seq":1`}},
			{"2.1", []string{`"ack","seq":2`}},
			{"3.1", []string{`"ack","seq":3`}},
			{"3.1", []string{`"gap","last_seq":4,"seq":3`, `"seq":3,"batch":"b","count":3`}}, // the first leader again
			{"4.1", []string{`"err_code":10208`}},
		} {
			at := (leader + i) % 3
			s.moveLeaderTo("S", at)
			reply := "fast.b.1.fail." + step.tokens + ".$FI"
			responses := must[*nats.Subscription](t)(s.conns[at].SubscribeSync(reply))
			check(t, s.conns[at].PublishRequest("S", reply, nil))
			for _, want := range step.want {
				if m := must[*nats.Msg](t)(responses.NextMsg(timeout)); !strings.Contains(string(m.Data), want) {
					t.Fatalf("message %s: %s, want %s", step.tokens, m.Data, want)
				}
			}
		}
		if n := must[*jetstream.StreamInfo](t)(st.Info(t.Context())).State.Msgs; n != 3 {
			t.Errorf("%d messages are stored", n)
		}
	})
}

// Every replica applies a rollup by wildcard. [J-28]
func TestRollupByWildcardOnReplicas(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s, ctx := startCluster(t, 3, 0), t.Context()
		st := must[jetstream.Stream](t)(s.clients[0].CreateStream(ctx,
			jetstream.StreamConfig{Name: "S", Subjects: []string{"k.>"}, Replicas: 3, AllowRollup: true}))
		for _, subject := range []string{"k.user.a", "k.other", "k.user.b"} {
			must[*jetstream.PubAck](t)(s.clients[0].Publish(ctx, subject, nil))
		}
		must[*jetstream.PubAck](t)(s.clients[0].PublishMsg(ctx, &nats.Msg{Subject: "k.user.*", Header: nats.Header{"Nats-Rollup": {"sub"}}}))
		for at := range 3 {
			s.moveLeaderTo("S", at)
			if got := must[*jetstream.StreamInfo](t)(st.Info(ctx,
				jetstream.WithSubjectFilter(">"))).State.Subjects; fmt.Sprint(got) != "map[k.other:1 k.user.*:1]" {
				t.Errorf("N%d has %v", at+1, got)
			}
		}
	})
}

package security_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/test"
)

// brokerServer is as much of a harness.Server as a bystander needs to join a server of the test broker as a leafnode.
type brokerServer struct {
	harness.Server
	server *test.Server
}

func (b brokerServer) URL() string           { return b.server.URL() }
func (b brokerServer) ClusterAddr() string   { return "" } // its routes have a password
func (b brokerServer) MonitorURL() string    { return "" }
func (b brokerServer) Log() string           { return "" }
func (b brokerServer) Done() <-chan struct{} { return nil }
func (b brokerServer) IsEmbedded() bool      { return true }
func (b brokerServer) LeafAddr() string {
	return testutil.Must(url.Parse(b.server.Embedded().PortsInfo(timeout).LeafNodes[0])).Host
}

// The test broker's faults, record and clock work as without a bystander, and its record reaches no user.
func TestTestBroker(t *testing.T) {
	t.Parallel()
	for name, hasBystander := range map[string]bool{"alone": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, s := test.NewCluster(t, 3, test.WithConfig(accounts)), new(system)
			for _, srv := range c.Servers() {
				s.servers = append(s.servers, brokerServer{server: srv})
			}
			if hasBystander {
				s.audience = bystander.Join(t, s.servers...)
			}
			_, js := s.connect(t, 1, "app")
			stream := fill(t, s, js, jetstream.StreamConfig{Name: "S", Subjects: []string{"secret.in.>"}, MaxAge: time.Hour})
			expectFilled(t, s, stream)
			for i, m := range c.WaitForMessages("secret.in.>", numMessages) {
				expectEqual(t, "recorded message", []any{string(m.Data), m.Outcome}, []any{secret(i), test.Stored})
			}

			c.Inject(test.Fault{Subject: "secret.in.late", Action: test.Delay, Delay: time.Millisecond})
			c.Inject(test.Fault{Subject: "secret.in.refused", Action: test.NoResponders})
			late := testutil.Must(js.Publish(t.Context(), "secret.in.late", []byte(secret(0))))
			expectEqual(t, "sequence of the delayed message", late.Sequence, numMessages+1)
			_, err := js.Publish(t.Context(), "secret.in.refused", []byte(secret(0)), jetstream.WithRetryAttempts(0))
			expectEqual(t, "error", err, jetstream.ErrNoStreamResponse)
			s.settle(t)
			expectEqual(t, "last sequence", testutil.Must(stream.Info(t.Context())).State.LastSeq, numMessages+1)
			c.Advance(2 * time.Hour)
			harness.WaitUntil(t, "the messages expire", func() bool { return testutil.Must(stream.Info(t.Context())).State.Msgs == 0 })
		})
	}
}

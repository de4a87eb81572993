package jetstream_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// The info of a mirrored stream lists the stream and its mirrors as alternates, those in the requester's cluster
// first. [JC-16]
func TestAlternates(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 1)
		alternates := func(server int, stream string) (list []string) {
			var info api.StreamInfo
			harness.RequestJSON(t, s.conns[server], api.Prefix+"STREAM.INFO."+stream, "", &info)
			for _, a := range info.Alternates {
				list = append(list, a.Name+" in "+a.Cluster)
			}
			return list
		}
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 2}, 0)
		s.create(jetstream.StreamConfig{Name: "SOURCE", Sources: []*jetstream.StreamSource{{Name: "S"}}}, 0)
		s.create(jetstream.StreamConfig{Name: "EXTERNAL", Mirror: &jetstream.StreamSource{Name: "S", Domain: "other"}}, 0)
		if got := alternates(0, "S"); got != nil {
			t.Errorf("without mirrors: %q", got)
		}
		for name, cluster := range map[string]string{"A": "NEAR", "B": "FAR"} {
			s.create(jetstream.StreamConfig{Name: name, Mirror: &jetstream.StreamSource{Name: "S"}, Placement: &jetstream.Placement{Cluster: cluster}}, 0)
		}
		for server, want := range map[int][]string{0: {"S in NEAR", "A in NEAR", "B in FAR"}, 2: {"B in FAR", "S in NEAR", "A in NEAR"}} {
			s.await("the alternates", func() error {
				if got := alternates(server, "S"); !slices.Equal(got, want) {
					return fmt.Errorf("at N%d they are %q, want %q", server+1, got, want)
				}
				return nil
			})
		}
		if got := alternates(0, "A"); got != nil {
			t.Errorf("of a mirror: %q", got)
		}
	})
}

// Each server with a replica describes the stream's consumers, whether or not it leads. [JC-101]
func TestJszDescribesConsumersOnFollowers(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		st := s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 3)
		c := must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C", Description: "kept", MemoryStorage: true}))
		must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "D"}))
		must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "GONE"}))
		check(t, st.DeleteConsumer(t.Context(), "GONE"))
		check(t, fetch(t, c, 2)[0].DoubleAck(t.Context()))
		leader := s.awaitPeers("S", 3)[0]
		for _, srv := range s.servers {
			s.await("the consumers in /jsz", func() error {
				var page api.Jsz
				harness.GetJSON(t, srv, "/jsz?acc=A&consumers=1&config=1", &page)
				var got []string
				for _, i := range page.Details[0].Streams[0].Consumers {
					got = append(got, fmt.Sprintf("%s %s: %d %d %d, %s", i.Name, i.Config.Description,
						i.Delivered.Stream, i.AckFloor.Stream, i.NumAckPending, i.Cluster.Leader))
				}
				if want := []string{"C kept: 2 1 1, " + leader, "D : 0 0 0, " + leader}; !slices.Equal(got, want) {
					return fmt.Errorf("they are %q, want %q", got, want)
				}
				return nil
			})
		}
	})
}

// Each replica of a memory stream counts the same bytes as an unreplicated stream does: in its state, against max_bytes
// and for the account. That also holds after a change of leader and a restart. [J-25]
func TestMemoryReplicasCountAsMemory(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		publish := func(name string, n int) {
			for i := range n {
				m := &nats.Msg{Subject: name, Data: []byte("0123456789")}
				if i%3 == 0 {
					m.Header = nats.Header{"Key": {"value"}}
				}
				must[*jetstream.PubAck](t)(s.clients[0].PublishMsg(t.Context(), m))
			}
		}
		for _, replicas := range []int{1, 3} {
			name := fmt.Sprint("R", replicas)
			s.create(jetstream.StreamConfig{Name: name, Replicas: replicas, Storage: jetstream.MemoryStorage, MaxBytes: 1000}, 0)
			publish(name, 40)
		}
		want := must[*jetstream.StreamInfo](t)(s.describe(s.clients[0], "R1")).State
		awaitSame := func() {
			for _, srv := range s.servers {
				s.await("the same state on each replica", func() error {
					var page api.Jsz
					harness.GetJSON(t, srv, "/jsz?acc=A&streams=1", &page)
					for _, d := range page.Details[0].Streams {
						if d.Name == "R3" && d.State.Bytes == want.Bytes && d.State.Messages == want.Msgs {
							return nil
						}
					}
					return fmt.Errorf("want %+v", want)
				})
			}
		}
		awaitSame()
		if got := must[*jetstream.AccountInfo](t)(s.clients[0].AccountInfo(t.Context())).Memory; got != 4*want.Bytes {
			t.Errorf("the account uses %d bytes, want 4 times %d", got, want.Bytes)
		}
		for i := range s.servers {
			s.stop(i)
			s.start(i)
			s.awaitHealth(i, "", 200, "ok")
		}
		s.awaitPeers("R3", 3)
		awaitSame()
	})
}

// An acknowledgement from before a reset is confirmed if its message is gone, but not if the message is still to be
// redelivered. [J-43]
func TestLateAckOfAMessageThatIsGone(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		ctx, js := open(t, harness.StartEmbedded(t, withStreams(t)))
		s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"}))
		c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C"}))
		for range 3 {
			must[*jetstream.PubAck](t)(js.Publish(ctx, "S", nil))
		}
		list, nc := fetch(t, c, 3), js.Conn()
		harness.Request(t, nc, api.Prefix+"CONSUMER.RESET.S.C", "")
		check(t, s.DeleteMsg(ctx, 2))
		unconfirmed := harness.Subscribe(t, nc, "unconfirmed")
		check(t, errors.Join(nc.PublishRequest(list[2].Reply(), "unconfirmed", nil), nc.PublishRequest("$JS.ACK.S.C.1.9.9.0.0", "unconfirmed", nil)))
		for _, ack := range []string{"+ACK", "+TERM"} {
			harness.Request(t, nc, list[1].Reply(), ack)
		}
		harness.ExpectNothing(t, nc, unconfirmed)
		if i := must[*jetstream.ConsumerInfo](t)(c.Info(ctx)); i.NumPending != 2 || i.AckFloor.Stream != 0 {
			t.Errorf("the consumer is at %+v", i)
		}
	})
}

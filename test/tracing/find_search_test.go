package tracing_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"

// fill stores n messages with the ids "<stream>-1" and up, on ten subjects.
func (s *system) fill(t *testing.T, stream string, n int) {
	t.Helper()
	payload := []byte(strings.Repeat("x", 128))
	for i := 1; i <= n; i++ {
		must[jetstream.PubAckFuture](t)(s.js.PublishAsync(fmt.Sprint(stream, ".", i%10), payload, jetstream.WithMsgID(fmt.Sprint(stream, "-", i))))
		if i%2000 == 0 || i == n {
			harness.Receive(t, "the acknowledgements", s.js.PublishAsyncComplete())
		}
	}
}

// Each flag selects or narrows, in each kind of store, also across the steps of a search. [I-20]
func TestSelectors(t *testing.T) {
	t.Parallel()
	const n = 50_000 // more than a segment
	for name, c := range map[string]struct {
		config jetstream.StreamConfig
		key    string
	}{
		"file":      {},
		"memory":    {config: jetstream.StreamConfig{Storage: jetstream.MemoryStorage}},
		"encrypted": {config: jetstream.StreamConfig{Compression: jetstream.S2Compression}, key: "a long secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := fmt.Sprintf("jetstream { store_dir: %q, key: %q }\n%s", t.TempDir(), c.key, findAccounts)
			s := &system{servers: []harness.Server{harness.StartEmbedded(t, strings.Replace(config, `, key: ""`, "", 1))}}
			s.js, c.config.Name = s.connect(t, "app"), "S"
			stream := s.createStream(t, c.config)
			s.publish(t, "S.first", "first", "Customer", "1", "Customer", "42", "Traceparent", "00-"+traceID+"-00f067aa0ba902b7-00")
			s.fill(t, "S", n)
			s.publish(t, "S.last", "", "Customer", "42", "Other", "Nats-Msg-Id: first")
			last := fmt.Sprint("S:", n+2)

			a := s.find(t, 0, "--id", "first")
			a.expect(t, "S:1")
			if len(a.Searched) != 1 || a.Searched[0].Messages != n+2 {
				t.Errorf("searched %+v", a.Searched)
			}
			s.find(t, 0, "--trace-id", strings.ToUpper(traceID)).expect(t, "S:1")
			s.find(t, 0, "--header", "customer: 42").expect(t, last+" S:1")
			s.find(t, 1, "--header", "Customer:4").expect(t, "")
			a = s.find(t, notDone, "--header", "Customer:42", "--limit", "1")
			if !a.More {
				t.Error("the limit is not reported")
			}
			a.expect(t, last)
			a = s.find(t, 0, "--id", "S-7", "--subject", "*.7")
			if a.Searched[0].Messages != n/10 {
				t.Errorf("searched %+v despite the subject", a.Searched)
			}
			a.expect(t, "S:8")
			s.find(t, 1, "--id", "S-7", "--subject", "S.8").expect(t, "")
			a = s.find(t, notDone, "--subject", "S.3", "--limit", "700")
			if len(a.Messages) != 700 || a.Messages[699].Seq != n+4-7000 {
				t.Errorf("found %d messages", len(a.Messages))
			}

			at := must[*jetstream.RawStreamMsg](t)(stream.GetMsg(t.Context(), n+2)).Time
			a = s.find(t, 0, "--header", "Customer:42", "--since", at.Format(time.RFC3339Nano))
			if a.Searched[0].Messages != 1 {
				t.Errorf("searched %+v despite the time", a.Searched)
			}
			a.expect(t, last)
			s.find(t, 0, "--header", "Customer:42", "--since", "1d", "--until", at.Add(-1).Format(time.RFC3339Nano)).expect(t, "S:1")
			s.find(t, 1, "--id", "first", "--until", "1h").expect(t, "")
		})
	}
}

// Copies are listed after their original, whatever selects it. [I-21]
func TestCopies(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		from := func(name string) *jetstream.StreamSource { return &jetstream.StreamSource{Name: name} }
		s.createStream(t, jetstream.StreamConfig{Name: "ORDERS"})
		s.createStream(t, jetstream.StreamConfig{Name: "OTHER"})
		s.publish(t, "OTHER.a", "")
		s.publish(t, "OTHER.a", "")
		renamed := from("ORDERS")
		renamed.SubjectTransforms = []jetstream.SubjectTransformConfig{{Source: "ORDERS.>", Destination: "all.>"}}
		all := s.createStream(t, jetstream.StreamConfig{Name: "ALL", Sources: []*jetstream.StreamSource{from("OTHER"), renamed}})
		awaitMessages(t, all, 2)
		backup := s.createStream(t, jetstream.StreamConfig{Name: "BACKUP", Mirror: from("ALL")})
		returns := s.createStream(t, jetstream.StreamConfig{Name: "RETURNS", Mirror: &jetstream.StreamSource{Name: "ORDERS", FilterSubject: "ORDERS.returned"}})
		s.publish(t, "ORDERS.returned", "o-1")
		s.publish(t, "ORDERS.new", "o-2")
		s.publish(t, "ORDERS.returned", "")
		awaitMessages(t, backup, 5)
		awaitMessages(t, returns, 2)
		for _, args := range [][]string{
			{"--id", "o-2"}, {"--id", "o-2", "--stream", "ORDERS"}, {"--stream", "ORDERS", "--seq", "2"}, {"--subject", "ORDERS.new"},
		} {
			s.find(t, 0, args...).expect(t, "ORDERS:2 ALL:4 BACKUP:4")
		}
		s.find(t, 0, "--stream", "ORDERS", "--seq", "3").expect(t, "ORDERS:3 ALL:5 BACKUP:5 RETURNS:3")
		expectText(t, s.run(t, 0, "--id", "o-2").Stdout(), "ALL 4  all.new", "a copy of ORDERS 2")

		// Whether a mirror with a filter has a copy tells the subject. [I-3]
		if resp := askStream(t, s.js.Conn(), "RETURNS", `{"copies_of":{"stream":"ORDERS","seqs":[1]}}`); !resp.Refused {
			t.Errorf("without a permit: %+v", resp)
		}

		// The copies of an earlier stream of the same name are other messages.
		check(t, s.js.DeleteStream(t.Context(), "ORDERS"))
		s.createStream(t, jetstream.StreamConfig{Name: "ORDERS"})
		s.publish(t, "ORDERS.new", "")
		for _, m := range s.find(t, anyVerdict, "--stream", "ORDERS", "--seq", "1").Messages {
			if m.ID == "o-1" {
				t.Errorf("%+v is listed as a copy", m)
			}
		}
	})
}

// Text from publishers stays text, also where it is shortened to fit a response. [I-3]
func TestPublishersTextStaysText(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "max_payload: 2048")
	createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "S", Storage: jetstream.MemoryStorage}), jetstream.ConsumerConfig{Durable: "c"})
	s.publish(t, "S.a", strings.Repeat("<", 1900), "K", "v")
	s.publish(t, "S.\x1b[2J\u202e", "\x1b]0;title\x07", "K", "v")
	s.publish(t, "S.\x1b[2J\u202e", "\x1b]0;title\x07")
	s.find(t, notDone, "--header", "K:v").expect(t, "S:2 S:1")
	text := s.run(t, notDone, "--header", "K:v").Stdout()
	if strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
		t.Errorf("the output has control characters: %q", text)
	}
}

// Publishes and other API requests are served while more clients search than the API has workers. [I-3] [I-20]
func TestSearchesStallNobody(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S", MaxMsgs: 100_000})
	s.fill(t, "S", 100_000)
	first := askWithPermit(t, s.js.Conn(), "S", `{"id":"none"}`)
	if first.Next == 0 || first.Searched == 0 {
		t.Fatalf("one step has searched %d messages", first.Searched)
	}
	var searches []*harness.Command
	for range 20 {
		searches = append(searches,
			harness.StartCommand(t, append([]string{"find", "-s", s.servers[0].URL()}, as("app", "--id", "S-50000", "--timeout", "1m")...)...))
	}
	for _, c := range searches {
		s.publish(t, "S.more", "") // which removes the oldest message
		must[*jetstream.StreamInfo](t)(stream.Info(t.Context()))
		if status := c.Wait(t); status != 0 {
			t.Errorf("exit status %d", status)
		}
	}
}

// A stream whose server is away is named, and the others are searched. [I-1]
func TestFindNamesOfflineStream(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 3, "")
	s.createStream(t, jetstream.StreamConfig{Name: "SAFE"})
	s.publish(t, "SAFE.a", "x")
	lone := s.createStream(t, jetstream.StreamConfig{Name: "LONE", Replicas: 1})
	away := int(lone.CachedInfo().Cluster.Leader[1] - '0')
	s.servers[away].Stop(t)
	s.servers = append(s.servers[:away], s.servers[away+1:]...)
	js := must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, s.servers[1], nats.UserInfo("app", "app"))))
	harness.WaitUpTo(t, timeout, "the leaders", func() bool {
		_, err := js.Publish(t.Context(), "SAFE.a", nil)
		_, accountErr := js.AccountInfo(t.Context())
		return err == nil && accountErr == nil
	})
	a := s.find(t, notDone, "--id", "x")
	a.expect(t, "SAFE:1")
	if len(a.Unknown) == 0 || a.Unknown[0].Stream != "LONE" || !strings.Contains(a.Unknown[0].Reason, "offline") {
		t.Errorf("unknown: %+v", a.Unknown)
	}
	a = s.find(t, 2, "--id", "y")
	if len(a.Searched) != 1 || len(a.Unknown) == 0 {
		t.Errorf("%+v", a)
	}
	expectText(t, s.run(t, 2, "--stream", "LONE", "--seq", "1").Stderr(), "LONE", "offline")

	s.servers[0].Stop(t) // which leaves SAFE without a majority
	expectText(t, s.run(t, 2, "--stream", "SAFE", "--id", "x").Stderr(), "SAFE", "no leader")
}

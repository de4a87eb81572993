package jetstream_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Every server of a cluster has streams, and every client reaches all of them, whatever
// server it is on. [JC-11] [JC-20] [JC-21]
func TestClusteredStreams(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx := t.Context()
		on := make(map[string]int)
		var names []string
		for i := range 6 {
			name := fmt.Sprint("S", i)
			names = append(names, name)
			st, err := s.clients[i%3].CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".>"}, AllowDirect: true})
			if err != nil {
				t.Fatalf("create %s at N%d: %v", name, i%3+1, err)
			}
			c := st.CachedInfo().Cluster
			if c == nil || c.Name != "C" {
				t.Fatalf("%s is in the cluster %+v", name, c)
			}
			on[c.Leader]++
		}
		if len(on) != 3 {
			t.Errorf("the streams are on %v", on)
		}
		for i, js := range s.clients {
			var got []string
			for name := range js.StreamNames(ctx).Name() {
				got = append(got, name)
			}
			if !slices.Equal(got, names) {
				t.Errorf("N%d knows of %q", i+1, got)
			}
			count := 0
			for range js.ListStreams(ctx).Info() {
				count++
			}
			if count != len(names) {
				t.Errorf("N%d lists %d streams", i+1, count)
			}
			for _, name := range names {
				if _, err := js.Publish(ctx, name+".x", []byte(name)); err != nil {
					t.Fatalf("publish to %s at N%d: %v", name, i+1, err)
				}
			}
		}
		for i, js := range s.clients {
			for _, name := range names {
				st, err := js.Stream(ctx, name)
				if err != nil {
					t.Fatalf("%s at N%d: %v", name, i+1, err)
				}
				if n := st.CachedInfo().State.Msgs; n != 3 {
					t.Errorf("%s has %d messages", name, n)
				}
				if m, err := st.GetLastMsgForSubject(ctx, name+".x"); err != nil || string(m.Data) != name {
					t.Errorf("the last message of %s is %v: %v", name, m, err)
				}
				c, err := st.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: fmt.Sprint("C", i), AckPolicy: jetstream.AckExplicitPolicy})
				if err != nil {
					t.Fatalf("consumer of %s at N%d: %v", name, i+1, err)
				}
				m, err := c.Next()
				if err == nil {
					err = m.DoubleAck(ctx)
				}
				if err != nil {
					t.Errorf("consume %s at N%d: %v", name, i+1, err)
				}
			}
		}
		info, err := s.clients[1].AccountInfo(ctx)
		if err != nil || info.Streams != 6 || info.Consumers != 18 {
			t.Errorf("the account has %+v: %v", info, err)
		}
		if _, err := s.clients[0].CreateStream(ctx, jetstream.StreamConfig{Name: "OTHER", Subjects: []string{"S5.x"}}); !isError(err, 10065) {
			t.Errorf("a stream with a subject of another server's: %v", err)
		}
		if _, err := s.clients[0].CreateStream(ctx, jetstream.StreamConfig{Name: "S5", Subjects: []string{"other"}}); !isError(err, 10058) {
			t.Errorf("a stream with a name of another server's: %v", err)
		}
		if _, err := s.clients[2].UpdateStream(ctx, jetstream.StreamConfig{Name: "S0", Subjects: []string{"S0.>", "more"}, AllowDirect: true}); err != nil {
			t.Errorf("update: %v", err)
		}
		if _, err := s.clients[1].UpdateStream(ctx, jetstream.StreamConfig{Name: "S1", Subjects: []string{"more"}, AllowDirect: true}); !isError(err, 10065) {
			t.Errorf("an update with a subject of another server's: %v", err)
		}
		for i, name := range names {
			if err := s.clients[(i+1)%3].DeleteStream(ctx, name); err != nil {
				t.Errorf("delete %s: %v", name, err)
			}
			if _, err := s.clients[i%3].Stream(ctx, name); !errors.Is(err, jetstream.ErrStreamNotFound) {
				t.Errorf("%s was deleted: %v", name, err)
			}
		}
	})
}

func isError(err error, code int) bool {
	var api *jetstream.APIError
	return errors.As(err, &api) && int(api.ErrorCode) == code
}

// The streams of a server that is away stay assigned and keep their names and subjects. They can be deleted, and are
// gone when it returns; the others have all that they had. [JC-49]
func TestStreamsOfAServerThatIsAway(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx := t.Context()
		at := make(map[int]string) // a stream on each server
		for i := 0; len(at) < 3 && i < 9; i++ {
			name := fmt.Sprint("S", i)
			st, err := s.clients[0].CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name}})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.clients[0].Publish(ctx, name, []byte("kept")); err != nil {
				t.Fatal(err)
			}
			at[int(st.CachedInfo().Cluster.Leader[1]-'1')] = name
		}
		for away := range 3 {
			here := s.clients[(away+1)%3]
			s.servers[away].Stop(t)
			s.await("the stream is offline", func() error {
				if _, err := here.Stream(ctx, at[away]); !isError(err, 10118) {
					return fmt.Errorf("its info says %w", err)
				}
				return nil
			})
			if _, err := here.CreateStream(ctx, jetstream.StreamConfig{Name: "OTHER", Subjects: []string{at[away]}}); !isError(err, 10065) {
				t.Errorf("a stream with its subject: %v", err)
			}
			var missing struct{ Missing []string }
			m, err := s.conns[(away+1)%3].Request("$JS.API.STREAM.LIST", nil, 5*time.Second)
			if err == nil {
				err = json.Unmarshal(m.Data, &missing)
			}
			if err != nil || !slices.Contains(missing.Missing, at[away]) {
				t.Errorf("the list misses %q: %v", missing.Missing, err)
			}
			if away == 2 {
				if err := here.DeleteStream(ctx, at[away]); err != nil {
					t.Errorf("delete: %v", err)
				}
			}
			s.start(away)
			s.await("the server is back", func() error {
				st, err := here.Stream(ctx, at[away])
				if away == 2 {
					if !errors.Is(err, jetstream.ErrStreamNotFound) {
						return fmt.Errorf("a deleted stream: %w", err)
					}
					return nil
				}
				if err == nil && st.CachedInfo().State.Msgs != 1 {
					t.Fatalf("it has %+v", st.CachedInfo().State)
				}
				return err
			})
		}
	})
}

// A memory stream with one replica outlasts its messages. After an orderly stop, it leaves out no sequence. [JC-59]
func TestClusteredStreamsInMemory(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 2, 0)
		ctx := t.Context()
		at := make(map[string]int)
		for name, retention := range map[string]jetstream.RetentionPolicy{
			"BUCKET": jetstream.LimitsPolicy, "JOBS": jetstream.WorkQueuePolicy, "NEWS": jetstream.InterestPolicy,
		} {
			st, err := s.clients[0].CreateStream(ctx,
				jetstream.StreamConfig{Name: name, Subjects: []string{name}, Retention: retention, Storage: jetstream.MemoryStorage})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.clients[0].Publish(ctx, name, nil); err != nil {
				t.Fatal(err)
			}
			at[name] = int(st.CachedInfo().Cluster.Leader[1] - '1')
		}
		for i := range s.servers {
			s.servers[i].Stop(t)
			s.start(i)
		}
		for name, i := range at {
			other := s.clients[1-i]
			s.await("it is there again", func() error {
				a, err := other.Publish(ctx, name, nil)
				if err == nil && a.Sequence != 2 {
					t.Fatalf("%s has a message %d", name, a.Sequence)
				}
				return err
			})
		}
	})
}

// A mirror that is on a different server than its origin does not serve the origin's direct gets. It may lack messages
// that the origin has, or still have messages that the origin has purged. [J-94]
func TestMirrorElsewhereLeavesReadsToItsOrigin(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 2, 0)
		ctx, js := t.Context(), s.clients[0]
		create := func(c jetstream.StreamConfig) string {
			t.Helper()
			c.AllowDirect = true
			st, err := js.CreateStream(ctx, c)
			if err != nil {
				t.Fatal(err)
			}
			return st.CachedInfo().Cluster.Leader
		}
		at := create(jetstream.StreamConfig{Name: "ORIGIN", Subjects: []string{"o.*"}})
		for _, subject := range []string{"o.key", "o.password"} {
			if _, err := js.Publish(ctx, subject, nil); err != nil {
				t.Fatal(err)
			}
		}
		for _, c := range []jetstream.StreamConfig{{Name: "ALL"}, {Name: "LAST", MaxMsgs: 1}} {
			c.Mirror = &jetstream.StreamSource{Name: "ORIGIN"}
			if create(c) == at {
				create(jetstream.StreamConfig{Name: "BALANCE" + c.Name}) // the next one goes elsewhere
			}
		}
		s.await("the mirrors have what they keep", func() error {
			for name, want := range map[string]uint64{"ALL": 2, "LAST": 1} {
				if st, err := js.Stream(ctx, name); err != nil || st.CachedInfo().State.Msgs != want || st.CachedInfo().State.LastSeq != 2 {
					return fmt.Errorf("%s: %w", name, errors.Join(err, errors.New("it has not")))
				}
			}
			return nil
		})
		origin, err := js.Stream(ctx, "ORIGIN")
		if err == nil {
			err = origin.Purge(ctx, jetstream.WithPurgeSubject("o.password"))
		}
		if err != nil {
			t.Fatal(err)
		}
		for i := range 100 {
			for subject, want := range map[string]string{"o.key": "", "o.password": "404"} {
				m, err := s.conns[i%2].Request("$JS.API.DIRECT.GET.ORIGIN."+subject, nil, 5*time.Second)
				if err != nil {
					t.Fatal(err)
				}
				if got := m.Header.Get("Status"); got != want {
					t.Fatalf("%s at N%d: status %q from %q", subject, i%2+1, got, m.Header.Get("Nats-Stream"))
				}
			}
		}
	})
}

// Streams on different servers belong to one account: they mirror and source each other, and share its limits. [JC-60]
func TestClusteredStreamsOfOneAccount(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 2, 0)
		ctx := t.Context()
		servers := make(map[string]bool)
		create := func(c jetstream.StreamConfig) {
			t.Helper()
			st, err := s.clients[0].CreateStream(ctx, c)
			if err != nil {
				t.Fatal(err)
			}
			servers[st.CachedInfo().Cluster.Leader] = true
		}
		create(jetstream.StreamConfig{Name: "ORIGIN", Subjects: []string{"o.>"}})
		create(jetstream.StreamConfig{Name: "MIRROR", Mirror: &jetstream.StreamSource{Name: "ORIGIN"}})
		create(jetstream.StreamConfig{Name: "SUM", Sources: []*jetstream.StreamSource{{Name: "MIRROR"}}})
		if len(servers) != 2 {
			t.Errorf("all streams are on %v", servers)
		}
		payload := make([]byte, 100_000)
		for range 3 {
			if _, err := s.clients[1].Publish(ctx, "o.x", payload); err != nil {
				t.Fatal(err)
			}
		}
		s.await("the mirror and the source are complete", func() error {
			for name, want := range map[string]uint64{"MIRROR": 3, "SUM": 3} {
				st, err := s.clients[1].Stream(ctx, name)
				if err != nil {
					return err
				}
				if n := st.CachedInfo().State.Msgs; n != want {
					return fmt.Errorf("%s has %d messages", name, n)
				}
			}
			return nil
		})
		info, err := s.clients[0].AccountInfo(ctx)
		if err != nil || info.Store < 9*uint64(len(payload)) || info.Streams != 3 {
			t.Errorf("the account has stored %+v: %v", info, err)
		}
		s.await("the account is full", func() error {
			_, err := s.clients[0].Publish(ctx, "o.x", payload)
			if isError(err, 10002) {
				return nil
			}
			return fmt.Errorf("a message beyond its limit of 2 MB: %w", err)
		})
		info, err = s.clients[0].AccountInfo(ctx)
		if err != nil || info.Store > 3_500_000 {
			t.Errorf("the account may have 2 MB and has %d: %v", info.Store, err)
		}
	})
}

// An active server and its standby become a JetStream cluster. Nothing is lost, and of two streams with one name the
// one that was served wins.
func TestStandbyPairBecomesACluster(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := &jsCluster{
			t: t, servers: make([]harness.Server, 2), dirs: []string{t.TempDir(), t.TempDir()},
			clients: make([]jetstream.JetStream, 2), conns: make([]*nats.Conn, 2),
		}
		ctx := t.Context()
		// Each server first runs standalone, and gets its own stream S.
		for i := range 2 {
			s.alone = true
			s.start(i)
			for _, name := range []string{"S", fmt.Sprint("ONLY", i)} {
				if _, err := s.clients[i].CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name}}); err != nil {
					t.Fatal(err)
				}
				if _, err := s.clients[i].Publish(ctx, name, []byte(fmt.Sprint(i))); err != nil {
					t.Fatal(err)
				}
			}
			s.servers[i].Stop(t)
			s.servers[i] = nil
		}
		// Simulate that N1 was then the active server and N2 its standby: earlier versions recorded that in the
		// standby's "leader" file.
		s.alone = false
		if err := metafile.Write(vfs.OS{}, s.dirs[1], "leader", []byte(`{"leader":"N1"}`)); err != nil {
			t.Fatal(err)
		}
		s.start(1)
		s.start(0)
		s.await("all streams are there", func() error {
			for _, name := range []string{"S", "ONLY0", "ONLY1"} {
				if _, err := s.clients[1].Stream(ctx, name); err != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
			}
			return nil
		})
		st, err := s.clients[1].Stream(ctx, "S")
		if err != nil {
			t.Fatal(err)
		}
		if m, err := st.GetMsg(ctx, 1); err != nil || string(m.Data) != "0" {
			t.Errorf("S has the message %v of the server that stood by: %v", m, err)
		}
		harness.WaitUntil(t, "the other S is reported", func() bool {
			return strings.Contains(s.servers[1].Log(),
				"stream 'A > S' is offline: another server of this system has a stream with the same name, or with a subject in common")
		})
	})
}

// Clusters that are joined by gateways have one meta group. A stream goes to the cluster of the client that asks for
// it, or to the one that its placement names. [JC-20] [JC-30]
func TestStreamsOfTwoClusters(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 4, 2)
		ctx := t.Context()
		for i, js := range s.clients {
			near, other := "NEAR", "FAR"
			if i >= 2 {
				near, other = other, near
			}
			for _, want := range []string{near, other} {
				c := jetstream.StreamConfig{Name: fmt.Sprint("S", i, want), Subjects: []string{fmt.Sprint("s.", i, want)}}
				if want == other {
					c.Placement = &jetstream.Placement{Cluster: other}
				}
				st, err := js.CreateStream(ctx, c)
				if err != nil {
					t.Fatalf("create %s at N%d: %v", c.Name, i+1, err)
				}
				if got := st.CachedInfo().Cluster.Name; got != want {
					t.Errorf("%s of N%d is in %s", c.Name, i+1, got)
				}
			}
		}
		for i, js := range s.clients {
			count := 0
			for info := range js.ListStreams(ctx).Info() {
				count++
				if _, err := js.Publish(ctx, info.Config.Subjects[0], nil); err != nil {
					t.Errorf("publish to %s at N%d: %v", info.Config.Name, i+1, err)
				}
			}
			if count != 8 {
				t.Errorf("N%d lists %d streams", i+1, count)
			}
		}
	})
}

// Requests that arrive during the election of a meta leader wait for it. [JC-23]
func TestRequestsThroughAMetaElection(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		for i := range 3 {
			s.servers[i].Stop(t)
			if _, err := s.clients[(i+1)%3].CreateStream(t.Context(), jetstream.StreamConfig{Name: fmt.Sprint("S", i)}); err != nil {
				t.Errorf("create a stream when N%d has left: %v", i+1, err)
			}
			s.start(i)
			s.await("it is back", func() error {
				_, err := s.clients[i].AccountInfo(t.Context())
				return err
			})
		}
	})
}

// A stream whose files are lost is reported, and can be deleted to free its name.
func TestClusteredStreamThatIsLost(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 2, 0)
		ctx := t.Context()
		st, err := s.clients[0].CreateStream(ctx, jetstream.StreamConfig{Name: "S"})
		if err != nil {
			t.Fatal(err)
		}
		at := int(st.CachedInfo().Cluster.Leader[1] - '1')
		s.servers[at].Stop(t)
		if err := os.RemoveAll(filepath.Join(s.dirs[at], "jetstream", "A")); err != nil {
			t.Fatal(err)
		}
		s.start(at)
		s.await("the loss is told", func() error {
			if _, err := s.clients[1-at].Stream(ctx, "S"); !isError(err, 10194) {
				return fmt.Errorf("info: %w", err)
			}
			return nil
		})
		if err := s.clients[1-at].DeleteStream(ctx, "S"); err != nil {
			t.Errorf("delete: %v", err)
		}
		if _, err := s.clients[at].CreateStream(ctx, jetstream.StreamConfig{Name: "S"}); err != nil {
			t.Errorf("create it again: %v", err)
		}
	})
}

// Requests that are in flight while a server stops all get a response, if only "offline", and do not time out. [JC-23]
func TestRequestsWhileAServerStops(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		subjects := []string{"$JS.API.INFO"}
		for i := range 4 {
			c := jetstream.StreamConfig{Name: fmt.Sprint("S", i), Replicas: 1 + i/3*2}
			if _, err := s.clients[0].CreateStream(t.Context(), c); err != nil {
				t.Fatal(err)
			}
			subjects = append(subjects, "$JS.API.STREAM.INFO."+c.Name)
		}
		ctx, stop := context.WithCancel(t.Context())
		var askers sync.WaitGroup
		for _, subject := range subjects {
			askers.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(requestPause) {
					if _, err := s.conns[1].Request(subject, nil, 10*time.Second); err != nil {
						t.Errorf("%s: %v", subject, err)
					}
				}
			})
		}
		s.servers[0].Stop(t)
		stop()
		askers.Wait()
	})
}

// What was just created can be used at once, on every server and without retries: the response does not overtake the
// interest in its subjects. [JC-20]
func TestCreatedIsUsableAtOnce(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx := t.Context()
		for i := range 60 {
			name, js := fmt.Sprint("S", i), s.clients[i%3]
			st, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Storage: jetstream.MemoryStorage})
			if err == nil {
				_, err = js.Publish(ctx, name, nil, jetstream.WithRetryAttempts(0))
			}
			for n := 0; n < 5 && err == nil; n++ {
				var c jetstream.Consumer
				c, err = st.CreateConsumer(ctx, jetstream.ConsumerConfig{})
				if err == nil {
					_, err = c.Next()
				}
			}
			if err != nil {
				t.Fatalf("%s at N%d: %v", name, i%3+1, err)
			}
		}
	})
}

// A stream that is deleted and immediately recreated gets a new placement: it avoids a server that has become the
// busiest one meanwhile.
func TestRecreatedStreamIsPlacedAgain(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0, "server_tags: [$server_name]")
		js := s.clients[0]
		create := func(name string, place *jetstream.Placement) (server string) {
			st, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Placement: place})
			check(t, err)
			return st.CachedInfo().Cluster.Leader
		}
		first := create("S", nil)
		for i := range 3 {
			create(fmt.Sprint("OTHER", i), &jetstream.Placement{Tags: []string{first}})
		}
		check(t, js.DeleteStream(t.Context(), "S"))
		if again := create("S", nil); again == first {
			t.Errorf("S is on %s again, which has three streams where the others have none", again)
		}
	})
}

// The response to a delete comes from the server that carries it out. The meta leader, which may get to the request
// when the stream is gone, does not say "not found" instead. [JC-21]
func TestDeleteGetsOneResponse(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		leader := indexOf(s.describeMeta(0).Leader)
		nc := s.conns[(leader+1)%3]
		for i := range 3 {
			name := fmt.Sprint("S", i)
			if _, err := s.clients[0].CreateStream(t.Context(), jetstream.StreamConfig{Name: name}); err != nil {
				t.Fatal(err)
			}
		}
		audits := harness.Subscribe(t, nc, "$JS.EVENT.ADVISORY.API")
		for _, other := range s.conns {
			harness.AwaitDelivery(t, other, nc, "ready") // so each server also knows the earlier subscription
		}
		for i := range 3 {
			for range 200 { // these requests delay only the meta leader
				check(t, nc.PublishRequest("$JS.API.STREAM.LIST", "nobody", nil))
			}
			if m := harness.Request(t, nc, fmt.Sprint("$JS.API.STREAM.DELETE.S", i), ""); !strings.Contains(string(m.Data), `"success":true`) {
				t.Fatalf("delete S%d: %s", i, m.Data)
			}
		}
		harness.Request(t, nc, "$JS.API.STREAM.INFO.LAST", "") // the leader responds to it after all the others
		for {
			event := string(harness.Next(t, audits).Data)
			if strings.Contains(event, "STREAM.INFO.LAST") {
				return
			}
			if strings.Contains(event, "stream not found") {
				t.Fatalf("a second response: %s", event)
			}
		}
	})
}

package jetstream_test

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/trace"
)

// outsider returns a server that is not among the given ones.
func (c *processes) outsider(servers []int) int {
	for i := 0; ; i++ {
		if !slices.Contains(servers, i) {
			return i
		}
	}
}

// putObject stores size random bytes through a server, and compares the digest.
func putObject(t *testing.T, srv harness.Server, name string, size int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*timeout+time.Duration(size>>20)*time.Second/2)
	defer cancel()
	js := must[jetstream.JetStream](t)(jetstream.NewWithDomain(harness.Connect(t, srv), "hub"))
	var bucket jetstream.ObjectStore
	harness.WaitUpTo(t, timeout, "the bucket is found", func() bool {
		var err error
		bucket, err = js.ObjectStore(t.Context(), "FILES") // with the default timeout
		return err == nil
	})
	sum := sha256.New()
	info, err := bucket.Put(ctx, jetstream.ObjectMeta{Name: name}, io.TeeReader(io.LimitReader(rand.NewChaCha8([32]byte{}), size), sum))
	if err != nil {
		t.Fatalf("put through the %s: %v", name, err)
	}
	if want := "SHA-256=" + base64.URLEncoding.EncodeToString(sum.Sum(nil)); info.Digest != want {
		t.Errorf("the object has the digest %s, want %s", info.Digest, want)
	}
	s := must[jetstream.Stream](t)(js.Stream(ctx, "OBJ_FILES"))
	chunks := "$O.FILES.C." + info.NUID
	if got := must[*jetstream.StreamInfo](t)(s.Info(ctx, jetstream.WithSubjectFilter(chunks))).State.Subjects[chunks]; got != uint64(info.Chunks) {
		t.Errorf("%d of %d chunks are stored", got, info.Chunks)
	}
	check(t, s.Purge(ctx, jetstream.WithPurgeSubject(chunks)))
}

// An object many times larger than a stream's inbox is stored, whichever server the client uses: the
// client does not repeat a chunk that gets 429, so it has to be slowed down. MIDGE_OBJECT_MB=2048 runs
// the test with the default inbox and objects of that size. [J-30]
func TestLargeObjects(t *testing.T) {
	size, options := int64(32<<20), "domain: hub, max_buffered_size: 4MB"
	if mb, err := strconv.ParseInt(os.Getenv("MIDGE_OBJECT_MB"), 10, 64); err == nil {
		size, options = mb<<20, "domain: hub"
	}
	c := startProcesses(t, 4, options)
	ctx, js := open(t, c.Servers[0])
	c.create(func() error {
		_, err := js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "FILES", Replicas: 3})
		return err
	})
	roles := c.roles(js, "OBJ_FILES", 3)
	leaf := harness.StartBinary(t, fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://%s" }] }`, c.Servers[roles[1]].LeafAddr()))
	for name, srv := range map[string]harness.Server{
		"leader": c.Servers[roles[0]], "follower": c.Servers[roles[1]], "outsider": c.Servers[c.outsider(roles)], "leafnode": leaf,
	} {
		t.Run(name, func(t *testing.T) { putObject(t, srv, name, size) })
	}
}

// The publisher of a stream whose server is frozen is held back for a few seconds at most.
func TestFrozenStreamReleasesItsPublisher(t *testing.T) {
	c := startProcesses(t, 3, "max_buffered_size: 4MB")
	ctx, js := open(t, c.Servers[0])
	c.create(func() error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
		return err
	})
	roles := c.roles(js, "S", 1)
	srv := c.Servers[c.outsider(roles)]
	nc := harness.Connect(t, srv)
	harness.WaitUntil(t, "the stream is reached", func() bool { _, err := nc.Request("s", nil, time.Second); return err == nil })
	defer harness.Pause(t, c.Servers[roles[0]])()
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < 128 && err == nil; i++ {
			err = nc.PublishRequest("s", "ack", make([]byte, 128<<10))
		}
		done <- errors.Join(err, nc.FlushTimeout(2*timeout))
	}()
	select {
	case err := <-done:
		check(t, err)
	case <-time.After(2 * timeout):
		t.Fatal("the publisher is still held back")
	}
}

// A message for a stream without a leader gets "no responders", and is counted and traced with that reason, also on a
// server without a replica.
func TestStreamWithoutLeaderIsTheReason(t *testing.T) {
	t.Parallel()
	c := startProcesses(t, 4, "")
	ctx, js := open(t, c.Servers[0])
	for _, name := range []string{"GONE", "ORDERS"} {
		c.create(func() error {
			_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{strings.ToLower(name) + ".>"}, Replicas: 3})
			return err
		})
	}
	harness.WaitUntil(t, "a stream is deleted", func() bool { return js.DeleteStream(ctx, "GONE") == nil })
	roles := c.roles(js, "ORDERS", 3)
	harness.AwaitHealthy(t, c.Servers...)
	harness.Kill(t, c.Servers[roles[0]])
	harness.Kill(t, c.Servers[roles[1]])
	for _, srv := range []harness.Server{c.Servers[roles[2]], c.Servers[c.outsider(roles)]} {
		nc := harness.Connect(t, srv)
		harness.WaitUntil(t, "no responders", func() bool {
			_, err := nc.Request("orders.new", nil, time.Second)
			return errors.Is(err, nats.ErrNoResponders)
		})
		before := droppedOn(t, srv)
		traces := harness.Subscribe(t, nc, "traces")
		for range 10 { // all but the first are a burst
			harness.Publish(t, nc, "orders.new", "text")
		}
		harness.Publish(t, nc, "gone.new", "text")
		harness.PublishMsg(t, nc, &nats.Msg{Subject: "orders.new", Header: nats.Header{trace.DestHeader: {"traces"}, trace.OnlyHeader: {"true"}}})
		if got := string(harness.Next(t, traces).Data); !strings.Contains(got, `"stream":"ORDERS"`) || !strings.Contains(got, trace.NoLeader) {
			t.Errorf("the trace does not name the stream and why: %s", got)
		}
		harness.Flush(t, nc)
		after := droppedOn(t, srv)
		if before["stream_no_leader"] != 1 || after["stream_no_leader"] != 11 || after["no_interest"] != before["no_interest"]+1 {
			t.Errorf("dropped %v and then %v, want 1 and 11 without a leader, and one more without interest", before, after)
		}
		for _, subject := range []string{"$JS.API.CONSUMER.MSG.NEXT.%s.C", "$JS.ACK.%s.C.1.1.1.1.0", "$JS.ACK._.hash.%s.C.1.1.1.1.0"} {
			harness.WaitUntil(t, subject+" is traced as without a leader", func() bool { // once the servers count as offline
				harness.PublishMsg(t, nc,
					&nats.Msg{Subject: fmt.Sprintf(subject, "ORDERS"), Header: nats.Header{trace.DestHeader: {"traces"}, trace.OnlyHeader: {"true"}}})
				return strings.Contains(string(harness.Next(t, traces).Data), trace.NoLeader)
			})
			before = droppedOn(t, srv)
			harness.Publish(t, nc, fmt.Sprintf(subject, "ORDERS"), "")
			harness.Publish(t, nc, fmt.Sprintf(subject, "GONE"), "")
			harness.Flush(t, nc)
			if after := droppedOn(t, srv); after["stream_no_leader"] != before["stream_no_leader"]+1 || after["no_interest"] != before["no_interest"]+1 {
				t.Errorf("%s: dropped %v and then %v, want one more of each", subject, before, after)
			}
		}
	}
	expectLossDespiteSubscriber(t, c.Servers[roles[2]], c.Servers[c.outsider(roles)])
}

// expectLossDespiteSubscriber checks that the servers count and trace the messages that the leaderless stream ORDERS
// misses, although a client of the first server subscribes to the stream's subject.
func expectLossDespiteSubscriber(t *testing.T, servers ...harness.Server) {
	t.Helper()
	receiver := harness.Connect(t, servers[0])
	harness.Subscribe(t, receiver, "orders.>")
	for i, srv := range servers {
		nc := harness.Connect(t, srv)
		harness.AwaitDelivery(t, nc, receiver, fmt.Sprint("probe.", i))
		harness.WaitUntil(t, "each message of a burst is counted once", func() bool {
			before := droppedOn(t, srv)["stream_no_leader"]
			for range 10 {
				check(t, nc.Publish("orders.new", nil))
			}
			harness.Flush(t, nc)
			return droppedOn(t, srv)["stream_no_leader"] == before+10
		})
		traces := harness.Subscribe(t, nc, nc.NewInbox())
		harness.WaitUntil(t, "a trace shows the loss", func() bool {
			harness.PublishMsg(t, nc, &nats.Msg{Subject: "orders.new", Header: nats.Header{trace.DestHeader: {traces.Subject}}})
			return strings.Contains(string(harness.Next(t, traces).Data), trace.NoLeader)
		})
	}
}

// droppedOn returns what a server has discarded in the global account, by reason.
func droppedOn(t *testing.T, srv harness.Server) map[string]int {
	t.Helper()
	var page struct {
		Accounts []struct{ Dropped map[string]int }
	}
	harness.GetJSON(t, srv, "/dropz?acc=$G", &page)
	if len(page.Accounts) != 1 {
		t.Fatalf("/dropz has %+v", page)
	}
	return page.Accounts[0].Dropped
}

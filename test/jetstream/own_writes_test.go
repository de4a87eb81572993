package jetstream_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Every form of direct get sees the connection's write on every server, while one replica does not get
// it. Other connections show that the replica is behind. [JC-83]
func TestOwnWritesOnEveryServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.createBucket("B")
		leader, follower, _ := c.roles("KV_B")
		c.lag(follower, leader)
		for i := range c.servers {
			nc := c.connect(i, nats.CustomInboxPrefix(fmt.Sprint("my.inbox", i))).Conn()
			value, seq := fmt.Sprint("new", i), i+2
			put(t, nc, "$KV.B.k", value)
			sendGets(t, nc, directGetSubject("B", "k"), "").expect(value)
			const subject = "$JS.API.DIRECT.GET.KV_B"
			sendGets(t, nc, subject, `{"last_by_subj":"$KV.B.k"}`).expect(value)
			sendGets(t, nc, subject, fmt.Sprintf(`{"seq":%d}`, seq)).expect(value)
			sendGets(t, nc, subject, fmt.Sprintf(`{"seq":%d,"next_by_subj":"$KV.B.>"}`, seq)).expect(value)
			sendGets(t, nc, subject, fmt.Sprintf(`{"seq":%d,"batch":5}`, seq)).expect(value, "204")
			sendGets(t, nc, subject, `{"multi_last":["$KV.B.>"]}`).expect(value, "204")
			nc.Close()
			awaitStaleGet(t, c.connect(i).Conn(), directGetSubject("B", "k"), "old") // as after a reconnect
		}
	})
}

// A direct get sees every kind of write. Each kind is tested on a connection that has made no other write. [JC-83]
func TestOwnWritesOfEveryKind(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c, ctx := startCabled(t, nil), t.Context()
		c.createBucket("B")
		configs := []jetstream.StreamConfig{
			{Name: "S", AllowAtomicPublish: true, AllowBatchPublish: true}, {Name: "COUNT", AllowMsgCounter: true},
			{Name: "QUEUE", Retention: jetstream.WorkQueuePolicy},
		}
		for i := range configs {
			cfg := &configs[i]
			cfg.Subjects = []string{cfg.Name + ".*"}
			cfg.Replicas = 3
			cfg.AllowDirect = true
			cfg.Placement = onReplicas
			c.createStream(*cfg)
		}
		for _, subject := range []string{"S.deleted", "S.purged", "S.limited", "S.last", "QUEUE.job"} {
			put(t, c.admin.Conn(), subject, "old")
		}
		bucket := func(js jetstream.JetStream) jetstream.KeyValue {
			return must[jetstream.KeyValue](t)(js.KeyValue(ctx, "B"))
		}
		stream := func(js jetstream.JetStream) jetstream.Stream { return must[jetstream.Stream](t)(js.Stream(ctx, "S")) }
		var leader, follower int
		kinds := []struct {
			stream, subject, want string
			write                 func(js jetstream.JetStream) error
		}{
			{"KV_B", "$KV.B.k", "updated", func(js jetstream.JetStream) error { return errOf(bucket(js).Update(ctx, "k", []byte("updated"), 1)) }},
			{"KV_B", "$KV.B.c", "created", func(js jetstream.JetStream) error { return errOf(bucket(js).Create(ctx, "c", []byte("created"))) }},
			{"KV_B", "$KV.B.c", "created", func(js jetstream.JetStream) error { // a refused update also reveals a write to the client
				if _, err := bucket(js).Update(ctx, "c", nil, 1); err == nil {
					return errors.New("a wrong revision is accepted")
				}
				return nil
			}},
			{"KV_B", "$KV.B.k", "DEL", func(js jetstream.JetStream) error { return bucket(js).Delete(ctx, "k") }},
			{"KV_B", "$KV.B.k", "PURGE", func(js jetstream.JetStream) error { return bucket(js).Purge(ctx, "k") }},
			{"S", "S.deleted", "404", func(js jetstream.JetStream) error { return stream(js).DeleteMsg(ctx, 1) }},
			{"S", "S.purged", "404", func(js jetstream.JetStream) error {
				return stream(js).Purge(ctx, jetstream.WithPurgeSubject("S.purged"))
			}},
			{"S", "S.limited", "404", func(js jetstream.JetStream) error {
				configs[0].MaxMsgs = 1
				return errOf(js.UpdateStream(ctx, configs[0]))
			}},
			{"S", "S.async", "99", func(js jetstream.JetStream) error {
				for i := range 100 {
					must[jetstream.PubAckFuture](t)(js.PublishAsync("S.async", fmt.Append(nil, i)))
				}
				harness.Receive(t, "the acknowledgements", js.PublishAsyncComplete())
				return nil
			}},
			{"S", "S.batch", "second", func(js jetstream.JetStream) error {
				header := nats.Header{"Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {"1"}}
				harness.PublishMsg(t, js.Conn(), &nats.Msg{Subject: "S.batch", Header: header, Data: []byte("first")})
				header["Nats-Batch-Sequence"], header["Nats-Batch-Commit"] = []string{"2"}, []string{"1"}
				return errOf(js.PublishMsg(ctx, &nats.Msg{Subject: "S.batch", Header: header, Data: []byte("second")}))
			}},
			{"S", "S.fast", "begun", func(js jetstream.JetStream) error { // the acknowledgement of a part of the batch
				inbox := nats.NewInbox()
				acks := harness.Subscribe(t, js.Conn(), inbox+".>")
				harness.AwaitDelivery(t, c.connect(leader).Conn(), js.Conn(), nats.NewInbox())
				for seq, op := range []int{0, 1} {
					check(t, js.Conn().PublishRequest("S.fast", fmt.Sprintf("%s.id.1.ok.%d.%d.$FI", inbox, seq+1, op), []byte("begun")))
				}
				for !strings.Contains(string(harness.Next(t, acks).Data), `"seq":2`) {
				}
				return nil
			}},
			{"COUNT", "COUNT.n", `{"val":"7"}`, func(js jetstream.JetStream) error {
				return errOf(js.PublishMsg(ctx, &nats.Msg{Subject: "COUNT.n", Header: nats.Header{"Nats-Incr": {"+7"}}}))
			}},
			{"QUEUE", "QUEUE.job", "404", func(js jetstream.JetStream) error {
				consumer := must[jetstream.Consumer](t)(js.CreateConsumer(ctx, "QUEUE", jetstream.ConsumerConfig{Durable: "C"}))
				return fetch(t, consumer, 1)[0].DoubleAck(ctx)
			}},
		}
		held := ""
		for _, k := range kinds {
			if k.stream != held {
				c.release()
				c.awaitServingGets(k.stream)
				leader, follower, _ = c.roles(k.stream)
				c.lag(follower, leader)
				held = k.stream
			}
			js := c.connect(outsider)
			if err := k.write(js); err != nil {
				t.Fatalf("%s: %v", k.subject, err)
			}
			sendGets(t, js.Conn(), "$JS.API.DIRECT.GET."+k.stream+"."+k.subject, "").expect(k.want)
		}
	})
}

func errOf[T any](_ T, err error) error { return err }

// A connection can read an object as soon as it has put it. [JC-83]
func TestOwnObjects(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c, ctx := startCabled(t, nil), t.Context()
		retry(t, "the object store is created", func(ctx context.Context) error {
			return errOf(c.admin.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "O", Replicas: 3, Placement: onReplicas}))
		})
		c.awaitServingGets("OBJ_O")
		objects := must[jetstream.ObjectStore](t)(c.connect(outsider).ObjectStore(ctx, "O"))
		leader, follower, _ := c.roles("OBJ_O")
		c.lag(follower, leader)
		for i := range 15 {
			text := strings.Repeat(fmt.Sprint(i%10), 150_000+i) // two chunks
			stored := must[*jetstream.ObjectInfo](t)(objects.PutString(ctx, "o", text))
			if info, err := objects.GetInfo(ctx, "o"); err != nil || info.NUID != stored.NUID {
				t.Fatalf("put %d: info %+v, %v", i, info, err)
			}
			if got, err := objects.GetString(ctx, "o"); err != nil || got != text {
				t.Fatalf("put %d: %d bytes, %v", i, len(got), err)
			}
		}
		check(t, objects.Delete(ctx, "o"))
		for range 15 {
			if _, err := objects.GetInfo(ctx, "o"); !errors.Is(err, jetstream.ErrObjectNotFound) {
				t.Fatalf("a deleted object: %v", err)
			}
		}
	})
}

// A connection's key listings, histories and watchers include a key as soon as it has put it. [JC-83]
func TestOwnKeys(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c, ctx := startCabled(t, nil), t.Context()
		c.createBucket("B")
		kv := must[jetstream.KeyValue](t)(c.connect(outsider).KeyValue(ctx, "B"))
		leader, follower, _ := c.roles("KV_B")
		c.lag(follower, leader)
		for i := range 10 {
			key := fmt.Sprint("key", i)
			revision := must[uint64](t)(kv.PutString(ctx, key, "v"))
			if keys, err := kv.Keys(ctx); err != nil || !slices.Contains(keys, key) {
				t.Fatalf("keys after %s: %v, %v", key, keys, err)
			}
			if history, err := kv.History(ctx, key); err != nil || history[0].Revision() != revision {
				t.Fatalf("history of %s: %v, %v", key, history, err)
			}
			w := must[jetstream.KeyWatcher](t)(kv.Watch(ctx, key))
			if e := harness.Receive(t, "the first update", w.Updates()); e == nil || e.Revision() != revision {
				t.Fatalf("watch of %s begins with %v", key, e)
			}
			check(t, w.Stop())
		}
	})
}

// A direct get sees the connection's write after a change of leader. A former leader that has not noticed its successor
// does not respond with stale data. A replica that cannot reach any other waits, and finally refuses the get. [JC-83]
func TestOwnWritesThroughAChangeOfLeader(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.createBucket("B")
		nc := c.connect(outsider).Conn()
		leader, follower, _ := c.roles("KV_B")
		c.lag(follower, leader)
		put(t, nc, "$KV.B.k", "first")
		requestWithoutError(t, nc, &nats.Msg{Subject: "$JS.API.STREAM.LEADER.STEPDOWN.KV_B"})
		sendGets(t, nc, directGetSubject("B", "k"), "").expect("first")

		c.release()
		c.awaitServingGets("KV_B")
		leader, _, _ = c.roles("KV_B")
		c.stallReplication(leader)
		retry(t, "the next leader takes a write", func(ctx context.Context) error {
			return errOf(must[jetstream.JetStream](t)(jetstream.New(nc)).Publish(ctx, "$KV.B.k", []byte("second")))
		})
		if counts := sendGets(t, nc, directGetSubject("B", "k"), "").count(); counts["second"] == 0 || counts["second"]+counts["503"] != numGets {
			t.Errorf("with a replica cut off: %v", counts)
		}
		waiting := sendGets(t, nc, directGetSubject("B", "k"), "")
		c.release()
		waiting.expect("second")
	})
}

// A replica of a deleted stream serves neither the connection that has deleted it, nor one that has
// created, restored or written to its successor. [JC-83]
func TestOwnWritesToAStreamCreatedAgain(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c, ctx := startCabled(t, nil), t.Context()
		c.createBucket("B")
		deleter := c.connect(outsider)
		creator := c.connect(outsider)
		writer := c.connect(outsider)
		earlier := c.connect(outsider)
		for range 5 { // so the old stream has the higher index
			put(t, earlier.Conn(), "$KV.B.k", "old")
		}
		c.awaitServingGets("KV_B")
		restorer := c.connect(outsider).Conn()
		c.createBucket("R")
		about, chunks := backup(t, c.admin.Conn(), "KV_R")
		about.Config = bytes.Replace(about.Config, []byte(`"num_replicas":3`), []byte(`"num_replicas":1`), 1)
		put(t, c.admin.Conn(), "$KV.R.k", "after the backup")
		c.awaitServingGets("KV_R")
		_, follower, _ := c.roles("KV_B")
		c.stallReplication(follower)
		check(t, deleter.DeleteKeyValue(ctx, "B"))
		awaitStaleGet(t, c.connect(outsider).Conn(), directGetSubject("B", "k"), "old") // until it counts as cut off
		sendGets(t, deleter.Conn(), directGetSubject("B", "k"), "").expect("503")
		check(t, deleter.DeleteKeyValue(ctx, "R"))
		restore(t, restorer, "KV_R", about, chunks)
		retry(t, "the bucket is created again", func(ctx context.Context) error {
			return errOf(creator.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "B"}))
		})
		put(t, writer.Conn(), "$KV.B.other", "new")
		waiting := []gets{sendGets(t, creator.Conn(), directGetSubject("B", "k"), ""), sendGets(t, writer.Conn(), directGetSubject("B", "k"), "")}
		restored := sendGets(t, restorer, directGetSubject("R", "k"), "")
		c.release()
		restored.expect("old")
		for _, g := range waiting {
			g.expect("404")
		}
		// Writes to the old stream do not make a connection's gets wait on the new one. That connection has no
		// guarantee of seeing the new stream, so the follower may still respond with 404 from its old replica.
		counts := sendGets(t, earlier.Conn(), directGetSubject("B", "other"), "").count()
		if counts["new"] == 0 || counts["new"]+counts["404"] != numGets {
			t.Errorf("after writes to the old stream: %v", counts)
		}
	})
}

// Readers need no other server, and neither does a writer whose replicas have caught up: with all
// traffic between servers' JetStream stalled, each replica serves its share. [JC-83]
func TestReadsStayWithTheirReplica(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.createBucket("B")
		c.createBucket("OTHER")
		reader := c.connect(outsider).Conn()
		writer := c.connect(outsider).Conn()
		elsewhere := c.connect(outsider).Conn()
		put(t, writer, "$KV.B.k", "new")
		put(t, elsewhere, "$KV.OTHER.k", "new")
		c.awaitServingGets("KV_B")
		for i := range c.servers {
			c.stallReplication(i)
		}
		received := func(server int) int {
			var stats struct {
				Accounts []struct {
					Acc      string
					Received struct{ Msgs int }
				} `json:"account_statz"`
			}
			harness.GetJSON(t, c.servers[server], "/accstatz?unused=1", &stats)
			for _, a := range stats.Accounts {
				if a.Acc == "A" {
					return a.Received.Msgs
				}
			}
			return 0
		}
		for _, nc := range []*nats.Conn{reader, writer, elsewhere} {
			before := [...]int{received(0), received(1), received(2)}
			// One series may miss a replica; see awaitStaleGet.
			harness.WaitUntil(t, "each replica has counted a share", func() bool {
				sendGets(t, nc, directGetSubject("B", "k"), "").expect("new")
				a := received(0) - before[0]
				b := received(1) - before[1]
				c := received(2) - before[2]
				return min(a, b, c) > 0 && a+b+c >= numGets
			})
		}
	})
}

// A client that writes and reads without a pause never gets an older value, while its stream goes from
// memory to three replicas, changes its leader, has a server restart and catch up, and goes back to one
// replica. [JC-83]
func TestOwnWritesWhileReplicasChange(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		config := jetstream.StreamConfig{Name: "S", AllowDirect: true, Storage: jetstream.MemoryStorage, MaxMsgsPerSubject: 1}
		s.create(config, 0)
		nc := connectAsA(t, s.servers[0]).Conn()
		var seen atomic.Int64
		var client sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		defer client.Wait()
		defer stop()
		client.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				time.Sleep(requestPause)
				value := fmt.Sprint(i)
				if ack, err := nc.Request("S", []byte(value), time.Second); err != nil || bytes.Contains(ack.Data, []byte("error")) {
					continue
				}
				m, err := nc.Request("$JS.API.DIRECT.GET.S.S", nil, time.Second)
				if err != nil || m.Header.Get("Status") == "500" { // it may fail while a replica closes
					continue
				}
				seen.Add(1)
				if string(m.Data) != value {
					t.Errorf("wrote %s, read %q %v", value, m.Data, m.Header)
					return
				}
			}
		})
		for _, step := range []func(){
			func() {},
			func() { s.scale(config, 3) },
			func() { s.moveLeader("S") },
			func() { s.stop(2) },
			func() { s.start(2); s.awaitPeers("S", 3) },
			func() { s.scale(config, 1) },
		} {
			step()
			for goal := seen.Load() + 100; seen.Load() < goal && !t.Failed(); {
				last := seen.Load()
				harness.WaitUpTo(t, timeout, "the client continues", func() bool { return seen.Load() > last || t.Failed() })
			}
		}
	})
}

package replica

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/protocol"
)

const groupName = "S"

// broker holds the parts of a server that a stream needs, the stream itself, and a client that publishes to it.
type broker struct {
	group   group.Group
	core    *core.Broker
	account *core.Account
	client  *core.Publisher
	stream  *stream.Stream
}

// host is a stub for the stream's Host. It enforces no storage limits.
type host struct{}

func (host) AddUsage(*api.StreamConfig, int64)                      {}
func (host) CheckStorageLimits(*api.StreamConfig, int64) *api.Error { return nil }
func (host) RecordRefusedWrite(error)                               {}
func (host) MaxAckPending(*api.StreamConfig) int                    { return 0 }
func (host) SubscribeDirectGetsForOrigin(*stream.Stream, string, string) ([]*core.Subscription, error) {
	return nil, nil
}

func (host) SubscribeDirectGets(*stream.Stream) ([]*core.Subscription, error) {
	return nil, nil
}

// newBroker opens a stream on a disk. The payloads of messages to "_INBOX.*" are sent to the responses channel.
func newBroker(t *testing.T, disk vfs.FS, cfg *api.StreamConfig, responses chan<- string) *broker {
	t.Helper()
	b, log := new(broker), new(testutil.Log)
	b.core = core.New(&b.group, log)
	b.account, b.client = b.core.Account("APP"), b.core.NewPublisher(core.KindJetStream)
	limits := new(api.AssetLimits)
	b.stream = stream.New(&stream.Env{
		Options: stream.Options{
			FS: disk, Wall: time.Time.UnixNano, MaxPayload: 1 << 20, MaxBufferedMsgs: 1000, MaxBufferedBytes: 1 << 20,
			Limits: func() *api.AssetLimits { return limits },
		},
		Account: b.account, Broker: b.core, Log: log, Interest: new(consumer.InterestNotifier), Batches: new(stream.OpenBatches), Host: host{},
	}, cfg, time.Now(), "data")
	b.stream.StoreIdentity, b.stream.Replicated = 7, true
	if err := b.stream.Open(cfg); err != nil {
		t.Fatal(err)
	}
	_, err := b.account.AddHandler("_INBOX.*", "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		responses <- string(m.Payload())
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// trio is three servers with all their goroutines, and a stream that has a replica on each.
type trio struct {
	t             *testing.T
	brokers       [3]*broker
	replicas      [3]*Replica
	disks         [3]*vfs.Mem
	logs          [3]*testutil.Log
	registries    [3]Registry
	responses     chan string  // to publishers
	dropsRequests atomic.Bool  // replicas do not respond to each other's requests
	isN1Offline   atomic.Bool  // the second server reports that its replica is not open
	published     atomic.Int64 // calls of publish
	// requestHook is a hook that is called with each request to another replica. If it returns false, the request is
	// not delivered and the response is empty.
	requestHook atomic.Pointer[func(server string, q *catchup.Request) bool]

	firstSeq   uint64
	perSubject int64 // max_msgs_per_subject
	unsynced   bool  // acknowledgements do not wait for the disk

	mu         sync.Mutex // guards the fields below
	nodes      [3]*cluster.Node
	dropFilter func(to string) bool // reports whether to drop a Raft message to a server; nil drops none
}

func (x *trio) node(i int) *cluster.Node {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.nodes[i]
}

func (x *trio) setDropFilter(lost func(to string) bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.dropFilter = lost
}

func (x *trio) dropsMessagesTo(to string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.dropFilter != nil && x.dropFilter(to)
}

// start starts a server with its replica.
func (x *trio) start(i int) {
	x.t.Helper()
	cfg := &api.StreamConfig{
		Name: "S", Subjects: []string{"s.>"}, Storage: api.FileStorage, Duplicates: time.Hour, Replicas: 3,
		FirstSeq: x.firstSeq, MaxMsgsPerSubject: x.perSubject,
	}
	cfg.AllowAtomicPublish = true
	if err := cfg.Prepare(&api.StreamEnv{Account: api.Unlimited, MaxPayload: 1 << 20}, false); err != nil {
		x.t.Fatal(err)
	}
	if x.disks[i] == nil {
		x.disks[i] = vfs.NewMem()
	}
	disk := x.disks[i]
	b := newBroker(x.t, disk, cfg, x.responses)
	log := new(testutil.Log)
	b.stream.Env.Log, x.logs[i] = log, log
	node, err := cluster.Open(cluster.Options{
		Broker: b.core,
		Server: fmt.Sprint("N", i), ClusterSize: 3, Store: file.Options{FS: disk, Dir: "cluster"}, Unsynced: x.unsynced, Log: log,
		Place: func() cluster.PlacementInfo { return cluster.PlacementInfo{} }, OnCommitted: func(meta.Key, *meta.Record) {},
		Send: func(_ *core.Publisher, to string, m []byte) {
			if o := x.node(int(to[1] - '0')); o != nil && !x.dropsMessagesTo(to) {
				_ = o.Receive(slices.Clone(m), false) // Raft tolerates lost messages
			}
		},
		Broadcast: func(m []byte) {
			for k := range x.nodes {
				if o := x.node(k); o != nil && k != i {
					_ = o.HandleAnnouncement(m)
				}
			}
		},
		Join: x.registries[i].HandleAddedToGroup, OnDiskReverted: func() { x.t.Errorf("N%d takes its journal for an old copy", i) },
	})
	if err != nil {
		x.t.Fatal(err)
	}
	rep, err := New(b.stream, Options{
		MayJoin: func() bool { return true }, LacksReplica: func(server string) bool { return server == "N1" && x.isN1Offline.Load() },
		Server: fmt.Sprint("N", i), Group: groupName, Groups: node, OnLead: func() {}, OnRemoved: func() {},
		SendRequest: func(server string, q *catchup.Request, a *catchup.Response) error {
			if x.dropsRequests.Load() {
				return rpc.ErrNoResponse
			}
			if f := x.requestHook.Load(); f != nil && !(*f)(server, q) {
				return nil
			}
			*a = *x.registries[server[1]-'0'].serveRequest(q)
			return nil
		},
	})
	if err != nil {
		x.t.Fatal(err)
	}
	x.registries[i].Add(rep)
	b.stream.Start()
	x.brokers[i], x.replicas[i] = b, rep
	x.mu.Lock()
	x.nodes[i] = node
	x.mu.Unlock()
}

// stop ends a server.
func (x *trio) stop(i int) {
	node := x.node(i)
	x.mu.Lock()
	x.nodes[i] = nil
	x.mu.Unlock()
	if err := node.Close(); err != nil {
		x.t.Error(err)
	}
	b := x.brokers[i]
	b.stream.StopServing()
	b.stream.EndPullsForShutdown()
	b.stream.Stop()
	// The store of a failed replica reports that failure again.
	if err := b.stream.Messages.Close(); err != nil && x.replicas[i].FailedAt() == nil {
		x.t.Error(err)
	}
	b.core.CloseAll(protocol.ServerShutdown)
	b.group.Wait()
}

// publish publishes text on every running server, retries until it is acknowledged, and returns its sequence number.
func (x *trio) publish(text string) (seq uint64) {
	x.t.Helper()
	responses := make(chan string, 300) // one channel per call: a retried publish may be acknowledged late, or twice
	reply := fmt.Sprint("reply.", x.published.Add(1))
	for _, b := range x.brokers {
		sub, err := b.account.AddHandler(reply, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			responses <- string(m.Payload())
			return true
		})
		if err != nil {
			x.t.Fatal(err)
		}
		defer b.account.RemoveHandler(sub)
	}
	for range 100 {
		for i, b := range x.brokers {
			if x.node(i) == nil {
				continue
			}
			header := fmt.Sprintf("%s\r\nNats-Msg-Id: %s\r\n\r\n", api.HeaderVersion, text)
			b.client.PublishToUserSubject(b.account, []byte("s.x"), []byte(reply), nil, []byte(header), []byte(text))
			b.client.EndBatch()
		}
		select {
		case response := <-responses:
			var a struct {
				Seq   uint64
				Error *api.Error
			}
			if err := json.Unmarshal([]byte(response), &a); err != nil || a.Error != nil {
				x.t.Fatalf("the response to %q is %q", text, response)
			}
			return a.Seq
		case <-time.After(100 * time.Millisecond):
		}
	}
	x.t.Fatalf("nobody stores %q", text)
	return 0
}

// startTrio starts three servers, the first of which leads a stream that is assigned to all.
func startTrio(t *testing.T) *trio {
	return (&trio{t: t, responses: make(chan string, 100)}).startAndBootstrap()
}

// startDurableTrio is startTrio on disks that lose nothing, which are cheaper for a test that writes much.
func startDurableTrio(t *testing.T) *trio {
	x := &trio{t: t, responses: make(chan string, 100)}
	for i := range x.disks {
		x.disks[i] = vfs.NewDurableMem()
	}
	return x.startAndBootstrap()
}

// startUnsyncedTrio is startTrio with a sync_interval.
func startUnsyncedTrio(t *testing.T) *trio {
	return (&trio{t: t, responses: make(chan string, 100), unsynced: true}).startAndBootstrap()
}

func (x *trio) startAndBootstrap() *trio {
	t := x.t
	for i := range x.nodes {
		x.start(i)
	}
	if err := x.replicas[0].Bootstrap(); err != nil {
		t.Fatal(err)
	}
	x.replicas[0].SetDesiredServers([]string{"N0", "N1", "N2"})
	if !x.replicas[0].AwaitLeadership(10 * time.Second) {
		t.Fatal("the first server does not lead")
	}
	return x
}

// A stream with three replicas keeps working when its leader stops, and still has every message that was acknowledged
// before. [JC-43] [JC-44]
func TestStreamOutlivesItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startTrio(t)
		<-time.After(time.Second)
		if found, err := x.replicas[1].RestartGroup(); err != nil || !found { // the leader has already added this replica
			t.Errorf("a replica that was already added does not continue: %t, %v", found, err)
		}
		if n := len(x.replicas[0].Progress()); n < 1 {
			t.Errorf("it serves with %d other replicas", n)
		}
		for n := range 50 {
			if seq := x.publish(fmt.Sprint("text ", n)); seq != uint64(n+1) {
				t.Fatalf("text %d is message %d", n, seq)
			}
		}
		<-time.After(10 * time.Second) // all replicas have joined
		x.stop(0)
		for n := 50; n < 100; n++ {
			if seq := x.publish(fmt.Sprint("text ", n)); seq != uint64(n+1) {
				t.Fatalf("text %d is message %d without the first leader", n, seq)
			}
		}
		<-time.After(time.Second)
		for i := 1; i < 3; i++ {
			var got []string
			s := x.brokers[i].stream
			var r store.Record
			for seq := uint64(1); ; seq = r.Seq + 1 {
				if _, err := s.Messages.Next(nil, seq, &r); err != nil {
					break
				}
				got = append(got, string(r.Payload))
			}
			if len(got) != 100 || got[99] != "text 99" || !slices.Contains(got, "text 0") {
				t.Errorf("N%d has %d messages: %q", i, len(got), got)
			}
		}
		x.stop(1)
		x.stop(2)
	})
}

// A leader that reaches no other server shuts down without waiting for them.
func TestIsolatedLeaderShutsDownWithoutWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startTrio(t)
		<-time.After(10 * time.Second) // all replicas have joined
		x.mu.Lock()
		others := x.nodes
		x.nodes[1], x.nodes[2] = nil, nil
		x.mu.Unlock()
		b := x.brokers[0]
		b.client.PublishToUserSubject(b.account, []byte("s.x"), nil, nil, nil, []byte("text"))
		b.client.EndBatch()
		stopped := make(chan bool)
		go func() {
			x.stop(0)
			close(stopped)
		}()
		select {
		case <-stopped:
		case <-time.After(time.Minute):
			t.Fatal("it waits for the other servers")
		}
		x.mu.Lock()
		x.nodes[1], x.nodes[2] = others[1], others[2]
		x.mu.Unlock()
		x.stop(1)
		x.stop(2)
	})
}

// startTrioWithCorruptMessage starts three servers with 20 messages, of which "text 7" is damaged on the second.
func startTrioWithCorruptMessage(t *testing.T) *trio {
	x := startTrio(t)
	for n := range 20 {
		x.publish(fmt.Sprint("text ", n))
	}
	<-time.After(10 * time.Second) // all replicas have joined
	x.stop(1)
	x.registries[1].Remove(x.replicas[1])
	if n := x.corruptMessage(1, "text 7"); n != 1 {
		t.Fatalf("the message is on the disk %d times", n)
	}
	x.start(1)
	if found, err := x.replicas[1].RestartGroup(); err != nil || !found {
		t.Fatalf("the replica does not continue: %v", err)
	}
	<-time.After(10 * time.Second)
	return x
}

// An idle replica that could not be repaired is tried again within a minute.
func TestIdleReplicaIsRepairedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startTrioWithCorruptMessage(t)
		s, tick := x.brokers[1].stream, 0
		lostAfter := func(ticks int) uint64 {
			for range ticks {
				tick++
				s.RunMaintenance(tick, 0)
				<-time.After(time.Second)
			}
			return s.Messages.State().Lost.Count
		}
		x.dropsRequests.Store(true)
		_ = s.Messages.Load(8, new(store.Record)) // finds the damage
		if n := lostAfter(30); n != 1 {
			t.Errorf("%d messages are lost while no other replica responds, want 1", n)
		}
		x.dropsRequests.Store(false)
		if n := lostAfter(60); n != 0 {
			t.Errorf("%d messages are lost a minute after the others are back", n)
		}
		for i := range x.nodes {
			x.stop(i)
		}
	})
}

// A message that is corrupted on one server's disk is fetched from another server, and the local copy is repaired.
// [JC-114]
func TestCorruptMessageIsRepairedFromReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startTrioWithCorruptMessage(t)
		s := x.brokers[1].stream
		var r store.Record
		if err := s.Messages.Load(8, &r); err != nil || string(r.Payload) != "text 7" {
			t.Errorf("the damaged message is read as %q, %v", r.Payload, err)
		}
		x.replicas[1].Maintain()
		if log := x.logs[1].String(); !strings.Contains(log, "'APP > S': messages are damaged on this server's disk: 1 were read from other replicas") {
			t.Errorf("the log says\n%s", log)
		}
		s.MaintainStore()
		if st := s.Messages.State(); st.Lost.Count > 0 || st.Messages != 20 {
			t.Errorf("it has %d messages, lost are %v", st.Messages, st.Lost.Seqs)
		}
		if n := x.corruptMessage(1, "text 7"); n != 1 {
			t.Errorf("the message is on the disk %d times after that", n)
		}
		for i := range x.nodes {
			x.stop(i)
		}
	})
}

// corruptMessage corrupts a message wherever the stream has it on a server's disk, and returns the number of places.
func (x *trio) corruptMessage(i int, text string) (n int) {
	for _, name := range x.disks[i].Files() {
		if !strings.HasPrefix(name, "data/") || !strings.HasSuffix(name, ".seg") {
			continue
		}
		if at := bytes.Index(x.disks[i].Bytes(name), []byte("s.x"+api.HeaderVersion+"\r\nNats-Msg-Id: "+text+"\r\n\r\n"+text)); at >= 0 {
			x.disks[i].Bytes(name)[at] ^= 4
			n++
		}
	}
	return n
}

// A new stream waits for no tick or poll, even if the leader adds servers before they have created their replicas.
func TestNewStreamWaitsForNoTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &trio{t: t, responses: make(chan string, 100)}
		for i := range x.nodes {
			x.start(i)
			defer x.stop(i)
		}
		<-time.After(5*time.Second + time.Millisecond) // the servers meet; the next tick is far away
		x.registries[1].Remove(x.replicas[1])
		x.registries[2].Remove(x.replicas[2])
		if err := x.replicas[0].Bootstrap(); err != nil {
			t.Fatal(err)
		}
		x.replicas[0].SetDesiredServers([]string{"N0", "N1", "N2"})
		began, leads := time.Now(), make(chan bool)
		go func() { leads <- x.replicas[0].AwaitLeadership(time.Second) }()
		for i := 1; i < len(x.nodes); i++ {
			synctest.Wait()
			x.registries[i].Add(x.replicas[i])
			x.replicas[i].JoinGroupIfAdded()
		}
		if ok := <-leads; !ok || time.Since(began) != 0 {
			t.Errorf("leads: %t, after %v on the fake clock", ok, time.Since(began))
		}
	})
}

// A new replicated stream accepts no messages while it has only one replica, whatever its first sequence number is.
func TestNewStreamWaitsForItsSecondReplica(t *testing.T) {
	for _, first := range []uint64{0, 1, 10} {
		synctest.Test(t, func(t *testing.T) {
			x := &trio{t: t, responses: make(chan string, 100), firstSeq: first}
			x.setDropFilter(func(string) bool { return true })
			for i := range x.nodes {
				x.start(i)
			}
			if err := x.replicas[0].Bootstrap(); err != nil {
				t.Fatal(err)
			}
			x.replicas[0].SetDesiredServers([]string{"N0", "N1", "N2"})
			if x.replicas[0].AwaitLeadership(5 * time.Second) {
				t.Errorf("with first_seq %d the stream is served by one replica", first)
			}
			x.setDropFilter(nil)
			if !x.replicas[0].AwaitLeadership(10 * time.Second) {
				t.Errorf("with first_seq %d the stream is not served", first)
			} else if seq := x.publish("text"); seq != max(first, 1) {
				t.Errorf("with first_seq %d the first message is %d", first, seq)
			}
			for i := range x.nodes {
				x.stop(i)
			}
		})
	}
}

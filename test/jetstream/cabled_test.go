package jetstream_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// cabledCluster is a cluster in which the routes between each pair of servers pass through a harness.FaultProxy, a TCP
// proxy that can stall traffic. The system account has its own route connections, so replication can be stalled while
// clients' messages still get through.
type cabledCluster struct {
	t       *testing.T
	servers []harness.Server
	cables  map[[2]int]*harness.FaultProxy // by pair of server indexes, the higher one first
	admin   jetstream.JetStream            // on the outsider
}

// The servers of a cabled cluster. The first three have the replicas.
const (
	outsider  = 3 // has JetStream, but no replicas
	coreOnly  = 4 // has no JetStream
	numCabled = 5
)

const cabledAccounts = `
	system_account: SYS
	accounts {
		A {
			jetstream: enabled, users: [{user: a, password: a}]
			exports: [{service: "$JS.API.>", response_type: stream}, {service: "$KV.>"}]
		}
		B {
			users: [{user: b, password: b}]
			imports: [
				{service: {account: A, subject: "$JS.API.>"}, to: "from.A.>"}
				{service: {account: A, subject: "$KV.>"}, to: "from.A.$KV.>"}
			]
		}
		SYS { users: [{user: sys, password: sys}] }
	}`

// startCabled starts the cluster. more returns further configuration of a server, unless it is nil.
func startCabled(t *testing.T, more func(server int) string) *cabledCluster {
	t.Helper()
	c := &cabledCluster{t: t, cables: make(map[[2]int]*harness.FaultProxy)}
	for i := range numCabled {
		var routes []string
		for j, srv := range c.servers {
			c.cables[[2]int{i, j}] = harness.NewFaultProxy(t, srv.ClusterAddr())
			routes = append(routes, c.cables[[2]int{i, j}].Addr())
		}
		// The advertised address is dead, or the other servers would bypass the cables.
		nowhere := harness.NewFaultProxy(t, "127.0.0.1:0").Addr()
		config := fmt.Sprintf(`server_name: N%d, leafnodes { listen: "127.0.0.1:-1" }`, i+1) +
			harness.Cluster{Advertise: nowhere, Routes: routes}.String()
		if i != coreOnly {
			config += fmt.Sprintf("\njetstream { store_dir: %q, cluster_size: 4, domain: D, sync_interval: 1m }", t.TempDir())
		}
		if i < outsider {
			config += fmt.Sprintf("\nserver_tags: [replica, N%d]", i+1)
		}
		if more != nil {
			config += "\n" + more(i)
		}
		c.servers = append(c.servers, harness.StartEmbedded(t, config+cabledAccounts))
	}
	t.Cleanup(c.release) // before the servers stop
	harness.AwaitHealthy(t, c.servers[:coreOnly]...)
	from := c.connect(coreOnly).Conn() // whose routes no health check covers
	for i := range coreOnly {
		to := c.connect(i).Conn()
		harness.AwaitDelivery(t, from, to, nats.NewInbox())
		to.Close()
	}
	from.Close()
	c.admin = c.connect(outsider)
	return c
}

// connect returns a new client of account A.
func (c *cabledCluster) connect(server int, options ...nats.Option) jetstream.JetStream {
	c.t.Helper()
	return connectAsA(c.t, c.servers[server], options...)
}

func connectAsA(t *testing.T, srv harness.Server, options ...nats.Option) jetstream.JetStream {
	t.Helper()
	return must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, srv, append(options, nats.UserInfo("a", "a"))...)))
}

var onReplicas = &jetstream.Placement{Tags: []string{"replica"}}

// retry calls f until it succeeds, each time with a short timeout.
func retry(t *testing.T, what string, f func(ctx context.Context) error) {
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Log(err)
		}
	}()
	harness.WaitUpTo(t, 2*timeout, what, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		err = f(ctx)
		return err == nil
	})
}

// createStream creates a stream, however many attempts that takes.
func (c *cabledCluster) createStream(config jetstream.StreamConfig) (info *jetstream.StreamInfo) {
	c.t.Helper()
	retry(c.t, config.Name+" is created", func(ctx context.Context) error {
		s, err := c.admin.CreateStream(ctx, config)
		if err == nil {
			info = s.CachedInfo()
		}
		return err
	})
	return info
}

// createBucket makes a bucket with three replicas, in which key k is "old" on each.
func (c *cabledCluster) createBucket(name string) jetstream.KeyValue {
	c.t.Helper()
	var kv jetstream.KeyValue
	retry(c.t, "the bucket is created", func(ctx context.Context) (err error) {
		kv, err = c.admin.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: name, Replicas: 3, History: 5, Placement: onReplicas})
		if err == nil {
			// An attempt that timed out may have stored the value, and tests count on its revision being 1.
			_, err = c.admin.Publish(ctx, "$KV."+name+".k", []byte("old"), jetstream.WithMsgID("old"))
		}
		return err
	})
	c.awaitServingGets("KV_" + name)
	return kv
}

// roles waits until a stream's three replicas are current, and returns their servers: the leader, a
// follower that does not lead the meta group, and the other one.
func (c *cabledCluster) roles(stream string) (leader, follower, other int) {
	c.t.Helper()
	var servers []int
	retry(c.t, "all replicas are current", func(ctx context.Context) error {
		s, err := c.admin.Stream(ctx, stream)
		if err != nil {
			return err
		}
		info := s.CachedInfo().Cluster
		if info.Leader == "" || len(info.Replicas) != 2 || slices.ContainsFunc(info.Replicas, func(r *jetstream.PeerInfo) bool { return !r.Current }) {
			return fmt.Errorf("it is on %+v", info)
		}
		servers = []int{indexOf(info.Leader), indexOf(info.Replicas[0].Name), indexOf(info.Replicas[1].Name)}
		return nil
	})
	if c.metaLeader() == servers[1] {
		return servers[0], servers[2], servers[1]
	}
	return servers[0], servers[1], servers[2]
}

// metaLeader returns the meta leader as the outsider sees it, or -1 if there is none.
func (c *cabledCluster) metaLeader() int {
	var jsz struct {
		Meta struct{ Leader string } `json:"meta_cluster"`
	}
	harness.GetJSON(c.t, c.servers[outsider], "/jsz", &jsz)
	if jsz.Meta.Leader == "" {
		return -1
	}
	return indexOf(jsz.Meta.Leader)
}

// awaitServingGets waits until the three replicas of a stream have all that its leader has, and each
// server can send direct gets to them.
func (c *cabledCluster) awaitServingGets(stream string) {
	c.t.Helper()
	c.roles(stream)
	last := must[jetstream.Stream](c.t)(c.admin.Stream(c.t.Context(), stream)).CachedInfo().State.LastSeq
	for i := range outsider {
		harness.WaitUpTo(c.t, timeout, "the replica serves direct gets", func() bool {
			return c.countServingGets(i, stream) > 0 && c.lastSeqOn(i, stream) >= last
		})
		nc := c.connect(i).Conn()
		for j := range c.servers { // interest travels in order
			to := c.connect(j).Conn()
			harness.AwaitDelivery(c.t, to, nc, nats.NewInbox())
			to.Close()
		}
		nc.Close()
	}
}

// countServingGets returns how many streams on a server take the direct gets of a name.
func (c *cabledCluster) countServingGets(server int, stream string) (n int) {
	var subsz struct {
		List []struct {
			Subject string
			CID     int
		} `json:"subscriptions_list"`
	}
	harness.GetJSON(c.t, c.servers[server], "/subsz?subs=1&acc=A&test=$JS.API.DIRECT.GET."+stream+".x", &subsz)
	for _, s := range subsz.List {
		if s.CID == 0 && strings.Contains(s.Subject, "DIRECT") {
			n++
		}
	}
	return n
}

// lastSeqOn returns the last sequence of a server's own replica.
func (c *cabledCluster) lastSeqOn(server int, stream string) uint64 {
	var jsz struct {
		Accounts []struct {
			Streams []struct {
				Name  string
				State jetstream.StreamState
			} `json:"stream_detail"`
		} `json:"account_details"`
	}
	harness.GetJSON(c.t, c.servers[server], "/jsz?streams=1", &jsz)
	for _, a := range jsz.Accounts {
		for _, s := range a.Streams {
			if s.Name == stream {
				return s.State.LastSeq
			}
		}
	}
	return 0
}

// stallReplication stalls replication, and all else in the system account, between a server and others; all
// others if none is named.
func (c *cabledCluster) stallReplication(server int, others ...int) {
	for pair, cable := range c.cables {
		if i := slices.Index(pair[:], server); i >= 0 && (len(others) == 0 || slices.Contains(others, pair[1-i])) {
			cable.StallOnText("$SYS._STREAMS.")
		}
	}
}

// lag makes a follower fall behind by stalling its traffic with the leader. It also stalls the API requests from the
// outsider server, which the follower would soon refuse for lack of a leader.
func (c *cabledCluster) lag(follower, leader int) { c.stallReplication(follower, leader, outsider) }

func (c *cabledCluster) release() {
	for _, cable := range c.cables {
		cable.EndStall()
	}
}

// numGets is the number of direct gets to send so that each of three or four servers almost certainly receives at least
// one.
const numGets = 60

// gets are direct gets that were sent at once.
type gets struct {
	t         *testing.T
	responses *nats.Subscription
	sendAgain func() gets
}

// sendGets sends numGets requests to a subject.
func sendGets(t *testing.T, nc *nats.Conn, subject, body string) gets {
	t.Helper()
	inbox := nc.NewRespInbox() // whose interest all servers know
	g := gets{t, harness.Subscribe(t, nc, inbox), func() gets { return sendGets(t, nc, subject, body) }}
	for range numGets {
		check(t, nc.PublishRequest(subject, inbox, []byte(body)))
	}
	harness.Flush(t, nc)
	return g
}

// next returns the payload of the next response, or else its status.
func (g gets) next() string {
	g.t.Helper()
	m, err := g.responses.NextMsg(timeout)
	if errors.Is(err, nats.ErrNoResponders) {
		return "503"
	}
	check(g.t, err)
	return cmp.Or(string(m.Data), m.Header.Get("Status")+m.Header.Get("KV-Operation"))
}

// count reads a response to each get, and counts the equal ones.
func (g gets) count() map[string]int {
	g.t.Helper()
	counts := make(map[string]int)
	for range numGets {
		counts[g.next()]++
	}
	return counts
}

// expect checks that each get has these responses, and no others. It sends the gets again after a 503: at the moment
// when their server finds a stalled one silent, it refuses those under way. It cannot repeat gets that share a reply
// subject. [JC-141]
func (g gets) expect(want ...string) {
	g.t.Helper()
	harness.WaitUpTo(g.t, timeout, "no get is refused", func() bool {
		counts := make(map[string]int)
		for range numGets * len(want) {
			switch got := g.next(); {
			case slices.Contains(want, got):
				counts[got]++
			case got == "503":
				g = g.sendAgain()
				return false
			default:
				g.t.Fatalf("the response %q follows %v, want %q", got, counts, want)
			}
		}
		if slices.ContainsFunc(want, func(w string) bool { return counts[w] != numGets }) {
			g.t.Errorf("responses %v, want %d times %q", counts, numGets, want)
		}
		return true
	})
}

// awaitStaleGet sends direct gets until a replica that is behind responds with the old value. One series may miss it:
// when its server is found silent, it gets no requests until its route has responded to a PING.
func awaitStaleGet(t *testing.T, nc *nats.Conn, subject, old string) {
	t.Helper()
	harness.WaitUpTo(t, timeout, "a replica responds with "+old, func() bool {
		return sendGets(t, nc, subject, "").count()[old] > 0
	})
}

// directGetSubject returns the subject of a direct get for a key.
func directGetSubject(bucket, key string) string {
	return "$JS.API.DIRECT.GET.KV_" + bucket + ".$KV." + bucket + "." + key
}

// requestWithoutError sends a request, and fails if the response is an error.
func requestWithoutError(t *testing.T, nc *nats.Conn, m *nats.Msg) {
	t.Helper()
	var a apiResponse
	response := must[*nats.Msg](t)(nc.RequestMsg(m, timeout))
	if err := json.Unmarshal(response.Data, &a); err != nil || a.Error != nil {
		t.Fatalf("%s: %s", m.Subject, response.Data)
	}
}

func put(t *testing.T, nc *nats.Conn, subject, value string) {
	t.Helper()
	requestWithoutError(t, nc, &nats.Msg{Subject: subject, Data: []byte(value)})
}

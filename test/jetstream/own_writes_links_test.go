package jetstream_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A direct get sees the connection's own write through a domain's prefix, an import of the API, a gateway and a
// leafnode. [JC-83]
func TestOwnWritesAcrossLinksAndImports(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		var gateways [numCabled + 1]int
		for i := range gateways {
			gateways[i] = harness.FreePort(t)
		}
		gateway := func(own string, i int, other string, j int) string {
			return fmt.Sprintf(`gateway { name: %s, listen: "127.0.0.1:%d", gateways: [{name: %s, url: "nats://127.0.0.1:%d"}] }`,
				own, gateways[i], other, gateways[j])
		}
		far := harness.StartEmbedded(t, "server_name: FAR1\n"+gateway("FAR", numCabled, "C", outsider)+cabledAccounts)
		c := startCabled(t, func(i int) string { return gateway("C", i, "FAR", numCabled) })
		leaf := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://a:a@%s"}] }`, c.servers[outsider].LeafAddr()))
		c.createBucket("B")
		clients := []struct {
			name, prefix string
			nc           *nats.Conn
		}{
			{"domain", "$JS.D.API.", c.connect(outsider).Conn()},
			{"import", "from.A.", harness.Connect(t, c.servers[coreOnly], nats.UserInfo("b", "b"))},
			{"gateway", "", connectAsA(t, far).Conn()},
			{"gateway and import", "from.A.", harness.Connect(t, far, nats.UserInfo("b", "b"))},
			{"leafnode", "$JS.D.API.", harness.Connect(t, leaf)},
		}
		subjectOf := func(prefix string) string {
			if prefix == "" {
				return directGetSubject("B", "k")
			}
			return strings.Replace(directGetSubject("B", "k"), "$JS.API.", prefix, 1)
		}
		for _, x := range clients {
			for i := range outsider {
				if x.name == "gateway" { // wait until each replica's server can reach the client
					harness.AwaitDelivery(t, c.connect(i).Conn(), x.nc, nats.NewInbox())
				}
			}
			retry(t, x.name+" reaches the bucket", func(ctx context.Context) error { return errOf(x.nc.RequestWithContext(ctx, subjectOf(x.prefix), nil)) })
		}
		leader, follower, _ := c.roles("KV_B")
		c.lag(follower, leader)
		for _, x := range clients {
			awaitStaleGet(t, x.nc, subjectOf(x.prefix), "old")
			for range 2 { // the second response across a gateway may find plain interest
				put(t, x.nc, x.prefix+"$KV.B.k", x.name)
				sendGets(t, x.nc, subjectOf(x.prefix), "").expect(x.name)
			}
		}
	})
}

// A mirror that serves direct gets for its origin never returns data from before the connection's own write. A direct
// get under the mirror's own name may return such data. [JC-83] [J-94]
func TestOwnWritesAndMirrors(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.createBucket("B")
		c.createStream(jetstream.StreamConfig{
			Name: "M", Mirror: &jetstream.StreamSource{Name: "KV_B"}, Replicas: 3, Placement: onReplicas, AllowDirect: true, MirrorDirect: true,
		})
		harness.WaitUntil(t, "the mirror has the key", func() bool { return c.lastSeqOn(0, "M") == 1 })
		var leader, mirror int
		harness.WaitUpTo(t, timeout, "the two streams have different leaders", func() bool {
			leader, _, _ = c.roles("KV_B")
			mirror, _, _ = c.roles("M")
			if mirror == leader {
				requestWithoutError(t, c.admin.Conn(), &nats.Msg{Subject: "$JS.API.STREAM.LEADER.STEPDOWN.M"})
			}
			return mirror != leader
		})
		c.awaitServingGets("M")
		harness.WaitUpTo(t, timeout, "the mirror serves direct gets for its origin", func() bool { return c.countServingGets(mirror, "KV_B") == 2 })
		// Keep the write from the mirror's leader, so that both the mirror and the origin's replica on that server lack
		// it.
		c.stallReplication(mirror, leader)
		c.cables[[2]int{max(mirror, leader), min(mirror, leader)}].StallOnText("$")
		nc := c.connect(outsider).Conn()
		put(t, nc, "$KV.B.k", "new")
		sendGets(t, nc, directGetSubject("B", "k"), "").expect("new")
		sendGets(t, nc, "$JS.API.DIRECT.GET.M.$KV.B.k", "").expect("old")
	})
}

// When a connection has written to more streams than it tracks, the leaders decide what it must see. [JC-83]
func TestOwnWritesToVeryManyStreams(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.createBucket("B")
		nc := c.connect(outsider).Conn()
		// Creating that many streams would take long. Instead the test poses as a route, and sends acknowledgements
		// that report writes to them.
		inbox := harness.Subscribe(t, nc, "acks")
		route := harness.OpenRoute(t, c.servers[outsider])
		route.Send(t, `CONNECT {"server_id":"T","name":"T","cluster":"C","headers":true}|`+
			`INFO {"server_id":"T","server_name":"T","proto":3,"host":"127.0.0.1","port":1,"headers":true,"cluster":"C","midge_envelopes":true}|`)
		for i := range 1024 {
			position := fmt.Appendf(nil, "\x02\x19W%08d%s", i, make([]byte, 16)) // the field of an envelope [P-31]
			route.SendBytes(t, fmt.Appendf(nil, "RMSG A acks | $_M:%s 0\r\n\r\n", base64.RawURLEncoding.EncodeToString(position)))
			harness.Next(t, inbox)
		}
		leader, follower, _ := c.roles("KV_B")
		c.lag(follower, leader)
		put(t, nc, "$KV.B.k", "new")
		waiting := sendGets(t, nc, directGetSubject("B", "k"), "")
		awaitStaleGet(t, c.connect(outsider).Conn(), directGetSubject("B", "k"), "old")
		c.release()
		waiting.expect("new")
	})
}

// Servers attach write positions to messages, so that a direct get sees the connection's own writes. No subscriber sees
// a position, and no queue group name can pose as one. [JC-83]
func TestPositionsAreHidden(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.createBucket("B")
		nc, spy := c.connect(outsider).Conn(), c.connect(coreOnly).Conn()
		all := harness.Subscribe(t, spy, ">")
		for i := range coreOnly {
			harness.AwaitDelivery(t, c.connect(i).Conn(), spy, "probe")
		}
		put(t, nc, "$KV.B.k", "new")
		harness.Request(t, nc, directGetSubject("B", "k"), "")
		for seen := 0; seen < 4; { // the write, the get, and their responses
			m := harness.Next(t, all)
			if m.Subject == "probe" || strings.HasPrefix(m.Subject, "$JS.EVENT") {
				continue
			}
			seen++
			if strings.Contains(fmt.Sprint(m.Subject, m.Reply, m.Header, string(m.Data)), "$_M:") {
				t.Errorf("a subscriber gets %+v", m)
			}
		}
		w := harness.OpenWire(t, c.servers[coreOnly])
		w.Send(t, `CONNECT {"user":"a","pass":"a","verbose":false}|SUB x $_M:A 1|`)
		w.ExpectLines(t, "-ERR 'Invalid Subject'")
	})
}

// Buckets work for the clients of the last release, and of a nats-server, which does not know the write
// positions that make direct gets see a connection's own writes.
func TestBucketAmongOtherVersions(t *testing.T) {
	t.Parallel()
	harness.NATSServerBinary(t, harness.CurrentNATS) // skips the test where there is none
	var servers []harness.Server
	for i, start := range []harness.Starter{harness.StartEmbedded, harness.StartEmbedded, harness.StartLastRelease, startCurrent} {
		config := fmt.Sprint("server_name: N", i+1, harness.Cluster{}.WithRoutesTo(servers...))
		if i < 2 {
			config += fmt.Sprintf("\njetstream { store_dir: %q, cluster_size: 2 }", t.TempDir())
		}
		servers = append(servers, start(t, config+cabledAccounts))
	}
	js := connectAsA(t, servers[0])
	retry(t, "the bucket is created", func(ctx context.Context) error {
		return errOf(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "B", Replicas: 2}))
	})
	for round := range 3 { // under several leaders
		for i, srv := range servers {
			nc, value := connectAsA(t, srv).Conn(), fmt.Sprint(round, i)
			retry(t, "the write is seen", func(ctx context.Context) error {
				if _, err := nc.RequestWithContext(ctx, "$KV.B.k", []byte(value)); err != nil {
					return err
				}
				if counts := sendGets(t, nc, directGetSubject("B", "k"), "").count(); counts[value] != numGets {
					return fmt.Errorf("on N%d: %v", i+1, counts)
				}
				return nil
			})
		}
		retry(t, "the leader steps down", func(ctx context.Context) error {
			return errOf(js.Conn().RequestWithContext(ctx, "$JS.API.STREAM.LEADER.STEPDOWN.KV_B", nil))
		})
	}
}

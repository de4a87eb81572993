package simulation

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// transfer is an amount of data that has to cross a link.
type transfer struct {
	bytesPerSecond      int
	roundTrip           time.Duration
	count, messageBytes int
}

func (x transfer) String() string {
	return fmt.Sprintf("%dKBps_%v_%dx%dKB", x.bytesPerSecond/1000, x.roundTrip, x.count, x.messageBytes/1000)
}

// idealTime returns how long the messages alone would occupy the link.
func (x transfer) idealTime() time.Duration {
	return time.Duration(x.count*x.messageBytes) * time.Second / time.Duration(x.bytesPerSecond)
}

// startupAllowance is the time for connecting, for finding the end of a log and for opening the window.
func (x transfer) startupAllowance() time.Duration { return time.Second + 12*x.roundTrip }

// check waits until the server has want messages. They must have used 80 % of its link, and crossed it about once.
func (x transfer) check(to *node, want int) {
	t := to.t
	t.Helper()
	began, before := time.Now(), to.received.Load()
	var halfway time.Time
	to.await("the messages", 5*x.idealTime()+time.Minute, func() bool {
		if halfway.IsZero() && 2*(to.received.Load()-before) >= int64(x.count*x.messageBytes) {
			halfway = time.Now()
		}
		return to.countMessages() >= want
	})
	if !halfway.IsZero() { // it is zero if most of the bytes had arrived before
		share := 100 * x.idealTime() / 2 / max(time.Since(halfway), 1)
		t.Logf("the second half has used %d %% of the link", share)
		if share < 80 {
			t.Error("want at least 80 %")
		}
	}
	took, carried := time.Since(began), float64(to.received.Load()-before)/float64(x.count*x.messageBytes)
	t.Logf("%v for what needs %v; each byte was carried %.2f times", took, x.idealTime(), carried)
	if limit := x.idealTime()*10/8 + x.startupAllowance(); took > limit || carried > 1.15 {
		t.Errorf("want at most %v and 1.15 times", limit)
	}
}

var runsLargeTransfers = flag.Bool("large", false, "also run the transfers that need a gigabyte of memory; make random does")

var transfers = []transfer{
	{100_000, 0, 200, 10_000},
	{100_000, 200 * time.Millisecond, 2, 2_000_000},
	{1_000_000, 20 * time.Millisecond, 32, 256_000},
	{1_000_000, 200 * time.Millisecond, 500, 20_000},
	{10_000_000, 200 * time.Millisecond, 60, 1_050_000},
}

func runTransfers(t *testing.T, list []transfer, test func(c *cluster, x transfer)) {
	for _, x := range list {
		if size := x.count * x.messageBytes; (testing.Short() && size > 5_000_000) || (!*runsLargeTransfers && size > 50_000_000) {
			continue
		}
		t.Run(x.String(), func(t *testing.T) { inBubble(t, func(t *testing.T) { test(newCluster(t), x) }) })
	}
}

// leaveBehind stops the third server, and publishes to the streams while it is away for the given time.
func leaveBehind(c *cluster, x transfer, away time.Duration, streams ...string) *node {
	leader, late := c.nodes[0], c.nodes[2]
	for _, name := range streams {
		leader.createStream(name, object{})
	}
	late.stop()
	for _, name := range streams {
		leader.publish(name, x.count/len(streams), x.messageBytes)
	}
	time.Sleep(away)
	late.limitLinks(x.bytesPerSecond, x.roundTrip)
	late.metaLeaders.Store(0)
	late.start()
	return late
}

// untilLogIsTruncated is longer than the time between two saves of a replica.
const untilLogIsTruncated = 70 * time.Second

func checkCatchUp(c *cluster, x transfer, away time.Duration, streams ...string) {
	late := leaveBehind(c, x, away, streams...)
	x.check(late, x.count)
	if n := late.metaLeaders.Load(); n != 1 {
		c.t.Errorf("the server has found the meta leader %d times, so heartbeats were held up", n)
	}
}

func TestLogEntriesFillAThinLink(t *testing.T) {
	runTransfers(t, transfers, func(c *cluster, x transfer) { checkCatchUp(c, x, 0, "S") })
}

func TestSnapshotFillsAThinLink(t *testing.T) {
	runTransfers(t, transfers, func(c *cluster, x transfer) { checkCatchUp(c, x, untilLogIsTruncated, "S") })
}

// The logs of these streams are more than a server keeps in memory for one link.
func TestStreamsShareAThinLink(t *testing.T) {
	for _, away := range []time.Duration{0, untilLogIsTruncated} {
		runTransfers(t, []transfer{{1_000_000, 50 * time.Millisecond, 96, 256_000}}, func(c *cluster, x transfer) {
			checkCatchUp(c, x, away, "A", "B", "C", "D", "E", "F")
		})
	}
}

func TestStreamsAreCreatedWhileAServerCatchesUp(t *testing.T) {
	runTransfers(t, []transfer{{100_000, 200 * time.Millisecond, 32, 256_000}}, func(c *cluster, x transfer) {
		late := leaveBehind(c, x, 0, "S")
		for i := range 10 {
			time.Sleep(3 * time.Second)
			name := fmt.Sprint("T", i)
			c.nodes[1].callAPI("STREAM.CREATE."+name, object{"name": name, "num_replicas": 3})
			c.nodes[1].publish(name, 1, 10)
		}
		if late.countMessages() >= x.count {
			c.t.Error("the server has caught up too early for this test")
		}
	})
}

func TestMoveFillsAThinLink(t *testing.T) {
	runTransfers(t, transfers[:4], func(c *cluster, x transfer) {
		from, to := c.nodes[0], c.nodes[2]
		from.callAPI("STREAM.CREATE.S", object{"name": "S", "placement": object{"tags": []string{from.name}}})
		from.publish("S", x.count, x.messageBytes)
		to.limitLinks(x.bytesPerSecond, x.roundTrip)
		from.callAPI("STREAM.UPDATE.S", object{"name": "S", "placement": object{"tags": []string{to.name}}})
		x.check(to, x.count)
		c.await("the end of the move", time.Minute, func() bool { return from.countMessages() == 0 })
	})
}

func TestMirrorsAndSourcesFillAThinLink(t *testing.T) {
	origin := object{"name": "S"}
	for key, value := range (object{"mirror": origin, "sources": []object{origin}}) {
		t.Run(key, func(t *testing.T) {
			runTransfers(t, transfers, func(c *cluster, x transfer) {
				from, to := c.nodes[0], c.nodes[2]
				from.callAPI("STREAM.CREATE.S", object{"name": "S", "placement": object{"tags": []string{from.name}}})
				from.publish("S", x.count, x.messageBytes)
				to.limitLinks(x.bytesPerSecond, x.roundTrip)
				to.callAPI("STREAM.CREATE.M", object{"name": "M", key: value, "placement": object{"tags": []string{to.name}}})
				x.check(to, x.count)
			})
		})
	}
}

// A gateway carries all accounts on one connection, so a mirror must leave room for the rest.
func TestMirrorLetsOtherTrafficPass(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newSupercluster(t)
		from, to := c.nodes[0], c.nodes[3]
		from.callAPI("STREAM.CREATE.S", object{"name": "S", "placement": object{"tags": []string{from.name}}})
		from.publish("S", 300, 10_000)
		from.limitLinks(100_000, 200*time.Millisecond)
		to.callAPI("STREAM.CREATE.M", object{"name": "M", "mirror": object{"name": "S"}, "placement": object{"tags": []string{to.name}}})
		var longest time.Duration
		c.await("the messages", time.Minute, func() bool {
			began := time.Now()
			to.callAPI("STREAM.INFO.S", nil)
			longest = max(longest, time.Since(began))
			return to.countMessages() == 300
		})
		t.Logf("a request took up to %v", longest)
		if longest > 2*time.Second {
			t.Error("want at most 2s")
		}
	})
}

// backUp returns the chunks of a stream's archive.
func (n *node) backUp(stream string, request object) (chunks [][]byte) {
	arrived := make(chan *nats.Msg, 1000)
	if _, err := n.client.ChanSubscribe("archive", arrived); err != nil {
		n.t.Fatal(err)
	}
	request["deliver_subject"] = "archive"
	n.callAPI("STREAM.SNAPSHOT."+stream, request)
	for {
		select {
		case m := <-arrived:
			if status := m.Header.Get("Status"); status != "" && status != "204" {
				n.t.Fatal("the backup has failed:", m.Header)
			}
			if len(m.Data) == 0 {
				return chunks
			}
			chunks = append(chunks, m.Data)
			if err := m.Respond(nil); err != nil && m.Reply != "" { // the last chunk needs no response
				n.t.Fatal(err)
			}
		case <-time.After(time.Minute):
			n.t.Fatal("the backup has stopped")
		}
	}
}

// The backup crosses the thin link, and so does the third replica of the restored stream.
func TestBackupAndRestoreOverAThinLink(t *testing.T) {
	runTransfers(t, []transfer{{100_000, 200 * time.Millisecond, 100, 30_000}}, func(c *cluster, x transfer) {
		near, far := c.nodes[0], c.nodes[2]
		near.callAPI("STREAM.CREATE.S", object{"name": "S", "placement": object{"tags": []string{near.name}}})
		near.publish("S", x.count, x.messageBytes)
		far.limitLinks(x.bytesPerSecond, x.roundTrip)
		chunks := far.backUp("S", object{})
		near.callAPI("STREAM.DELETE.S", nil)
		upload := near.callAPI("STREAM.RESTORE.S", object{"config": object{"name": "S", "num_replicas": 3}}).DeliverSubject
		for _, chunk := range append(chunks, nil) {
			if _, err := near.request(upload, chunk, requestTimeout); err != nil {
				c.t.Fatal(err)
			}
		}
		x.check(far, x.count)
	})
}

// The response crosses the system account's route, and the chunks cross another. Behind a window of chunks, the
// response would come after the client's timeout. [J-120]
func TestBackupResponsePrecedesItsChunks(t *testing.T) {
	runTransfers(t, []transfer{{100_000, 200 * time.Millisecond, 100, 30_000}}, func(c *cluster, x transfer) {
		near, far := c.nodes[0], c.nodes[2]
		near.callAPI("STREAM.CREATE.S", object{"name": "S", "placement": object{"tags": []string{near.name}}})
		near.publish("S", x.count, x.messageBytes)
		far.limitLinks(x.bytesPerSecond, x.roundTrip)
		near.slowWrite.Store(new("stream_snapshot_response"))
		if got := len(slices.Concat(far.backUp("S", object{})...)); got < x.count*x.messageBytes {
			c.t.Errorf("the archive has only %d bytes", got)
		}
	})
}

// Each chunk takes ten seconds, which is twice as long as a silent client is waited for.
func TestLargeChunksCrossAThinLink(t *testing.T) {
	runTransfers(t, []transfer{{100_000, 200 * time.Millisecond, 25, 100_000}}, func(c *cluster, x transfer) {
		near, far := c.nodes[0], c.nodes[2]
		config := object{"name": "S", "placement": object{"tags": []string{near.name}}}
		near.callAPI("STREAM.CREATE.S", config)
		near.publish("S", x.count, x.messageBytes)
		far.limitLinks(x.bytesPerSecond, x.roundTrip)
		chunks := far.backUp("S", object{"chunk_size": 1 << 20, "window_size": 1 << 20})
		near.callAPI("STREAM.DELETE.S", nil)
		c.await("the end of the stream", time.Minute, func() bool {
			_, err := far.request("$JS.API.STREAM.INFO.S", nil, requestTimeout)
			return err != nil && strings.Contains(err.Error(), "not found")
		})
		upload := far.callAPI("STREAM.RESTORE.S", object{"config": config}).DeliverSubject
		for _, chunk := range append(chunks, nil) {
			if _, err := far.request(upload, chunk, time.Minute); err != nil {
				c.t.Fatal(err)
			}
		}
		if got := near.countMessages(); got != x.count {
			c.t.Errorf("%d messages were restored, want %d", got, x.count)
		}
	})
}

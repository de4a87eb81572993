package jetstream

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// An edge server stores messages, and a hub mirrors or sources them into stream DEST. Meanwhile links fail, disks fill
// up, servers are killed and lose unsynced data, and the sourcing consumer is reset manually. At every moment, each
// acknowledged message must be in one of the two streams, or have been read from DEST. In the end, DEST must have
// received each message once and in order, and the edge must hold what its retention policy requires. [J-27] [J-92]
// [J-93]
func TestSourcingLosesNothing(t *testing.T) {
	from, to := testutil.SeedRange(36)
	for seed := from; seed < to; seed++ {
		synctest.Test(t, func(t *testing.T) {
			p := newEdgeHubPair(seed)
			defer p.stop()
			err := p.run()
			if err != nil {
				t.Fatalf("seed %d (%s): %v (MIDGE_SEED=%d runs it alone)\nedge:\n%s\nhub:\n%s", seed, p, err, seed, p.edge.logged, p.hub.logged)
			}
		})
	}
}

// edgeHubPair is two test servers: an edge with the origin stream FROM, and a hub whose stream DEST mirrors or sources
// FROM.
type edgeHubPair struct {
	rng               *rand.Rand
	retention         string // of the edge's stream
	mirror, narrow    bool   // mirror: DEST is a mirror; narrow: DEST has a small limit and discards new messages
	edge, hub         *bench
	edgeDisk, hubDisk *vfs.Mem
	edgeFull, hubFull atomic.Bool // there is no space for messages
	hubInterest       *hubInterestTracker

	published    int      // messages that were sent to the edge
	acked        []string // payloads that the edge has acknowledged, in order
	taken        []string // what was read from the hub's stream and purged there
	lastTakenSeq uint64   // the last sequence that was taken from the hub's stream
}

func newEdgeHubPair(seed uint64) *edgeHubPair {
	return &edgeHubPair{
		rng: rand.New(rand.NewPCG(seed, 7)), retention: []string{"workqueue", "interest", "limits"}[seed%3],
		mirror: seed/3%2 == 1, narrow: seed/6%2 == 1, edgeDisk: vfs.NewMem(), hubDisk: vfs.NewMem(),
	}
}

func (p *edgeHubPair) String() string {
	return fmt.Sprintf("%s, mirror %v, narrow %v", p.retention, p.mirror, p.narrow)
}

func (p *edgeHubPair) stop() {
	if p.hubInterest != nil {
		p.hubInterest.disconnect()
	}
	for _, b := range []*bench{p.edge, p.hub} {
		if b != nil {
			b.stop()
		}
	}
}

func (p *edgeHubPair) run() error {
	if err := errors.Join(p.startEdge(), p.startHub(), p.connect()); err != nil {
		return err
	}
	if err := p.edge.createStream(streamConfig{"name": "FROM", "subjects": []string{"a"}, "retention": p.retention}); err != nil {
		return err
	}
	if err := p.hub.createStream(p.hubConfig()); err != nil {
		return err
	}
	<-time.After(time.Second) // wait for the hub's consumer; without it, an interest stream keeps nothing
	for range 40 {
		if err := p.step(); err != nil {
			return err
		}
	}
	return p.catchUpAndCompare()
}

func (p *edgeHubPair) hubConfig() streamConfig {
	from := map[string]any{"name": "FROM", "external": map[string]any{"api": "FAR.API"}}
	c := streamConfig{"name": "DEST", "sources": []any{from}}
	if p.mirror {
		c = streamConfig{"name": "DEST", "mirror": from}
	}
	if p.narrow {
		c["discard"], c["max_msgs"] = "new", 20
	}
	return c
}

func (p *edgeHubPair) startEdge() (err error) {
	p.edge, err = newBench(fillableDisk(p.edgeDisk, &p.edgeFull), func(o *Options) { o.Domain = "EDGE" })
	return err
}

func (p *edgeHubPair) startHub() error { return p.startHubOn(fillableDisk(p.hubDisk, &p.hubFull)) }

func (p *edgeHubPair) startHubOn(disk vfs.FS) (err error) {
	p.hubInterest = &hubInterestTracker{subjects: map[string]int32{}}
	p.hub, err = newBench(disk, func(o *Options) { o.Domain = "HUB" }, p.hubInterest)
	return err
}

// fillableDisk returns a disk that has no space for messages while full is set.
func fillableDisk(disk *vfs.Mem, full *atomic.Bool) vfs.FS {
	return &vfs.Faults{FS: disk, Hook: func(_ int, op vfs.Op, file string) error {
		if full.Load() && (op == vfs.OpWrite || op == vfs.OpCreate) && strings.Contains(file, ".seg") {
			return vfs.ErrNoSpace
		}
		return nil
	}}
}

func (p *edgeHubPair) connect() error {
	p.hubInterest.disconnect()
	_, err := p.hubInterest.connect(p.edge, p.hub)
	return err
}

// step performs one random event.
func (p *edgeHubPair) step() error {
	switch n := p.rng.IntN(21); {
	case n < 9:
		return p.publish(1 + p.rng.IntN(60))
	case n < 11:
		<-time.After(time.Duration(p.rng.IntN(4000)) * time.Millisecond)
		return nil
	case n < 13:
		if p.hubInterest.wire != nil {
			p.hubInterest.wire.dropAllMessages()
		}
		return p.publish(p.rng.IntN(30))
	case n < 15:
		return p.connect()
	case n < 16:
		p.hubInterest.disconnect()
		return p.audit()
	case n < 17:
		return p.resetConsumer()
	case n < 18:
		return p.takeFromHub()
	case n < 19:
		return p.fillDisk()
	case n < 20:
		p.hubInterest.disconnect()
		old := p.edge
		p.edgeDisk = killOrCut(p.edgeDisk, p.rng)
		old.stop()
		return errors.Join(p.startEdge(), p.audit(), p.connect())
	}
	p.hubInterest.disconnect()
	old := p.hub
	p.hubDisk = killOrCut(p.hubDisk, p.rng)
	old.stop()
	return errors.Join(p.startHub(), p.audit(), p.connect())
}

// publish sends n messages to the edge, which may refuse them if its disk is full.
func (p *edgeHubPair) publish(n int) error {
	var list []*inbox
	first := p.published
	for range n {
		list = append(list, p.edge.request("a", "", fmt.Append(nil, p.published)))
		p.published++
	}
	for i, in := range list {
		switch _, err := in.ack(); {
		case err == nil:
			p.acked = append(p.acked, fmt.Sprint(first+i))
		case apiErrorCode(err) != 10023 || !p.edgeFull.Load():
			return fmt.Errorf("message %d: %w", first+i, err)
		}
	}
	return nil
}

// fillDisk makes the disk of one side full for a while.
func (p *edgeHubPair) fillDisk() error {
	full := &p.hubFull
	if p.rng.IntN(2) == 0 {
		full = &p.edgeFull
	}
	full.Store(true)
	err := p.publish(p.rng.IntN(60))
	<-time.After(time.Duration(p.rng.IntN(10_000)) * time.Millisecond)
	err = errors.Join(err, p.audit())
	full.Store(false)
	<-time.After(time.Second) // the next commit may still report an earlier failed write
	return err
}

// resetConsumer resets the sourcing consumer to a random sequence.
func (p *edgeHubPair) resetConsumer() error {
	var names struct{ Consumers []string }
	if err := p.edge.requestAPI("CONSUMER.NAMES.FROM", nil, &names); err != nil {
		return err
	}
	for _, name := range names.Consumers {
		var body any
		if p.rng.IntN(2) == 0 {
			body = map[string]any{"seq": 1 + p.rng.IntN(len(p.acked)+1)}
		}
		if err := p.edge.requestAPI("CONSUMER.RESET.FROM."+name, body, nil); err != nil {
			return err
		}
	}
	return nil
}

// takeFromHub reads the hub's stream, and purges it there.
func (p *edgeHubPair) takeFromHub() error {
	got, last := payloadsAfter(p.hub, "DEST", p.lastTakenSeq)
	if len(got) == 0 {
		return nil
	}
	p.taken, p.lastTakenSeq = append(p.taken, got...), last
	return p.hub.requestAPI("STREAM.PURGE.DEST", map[string]any{"seq": last + 1}, nil)
}

// payloadsAfter returns the messages of a stream after a sequence, and the last sequence.
func payloadsAfter(b *bench, name string, behind uint64) (list []string, last uint64) {
	s := b.engine.account("APP").stream(name)
	var rec store.Record
	for last = behind; ; {
		seq, err := s.Messages.Next(nil, last+1, &rec)
		if err != nil {
			return list, last
		}
		list, last = append(list, string(rec.Payload)), seq
	}
}

// audit checks that no acknowledged message is lost.
func (p *edgeHubPair) audit() error {
	synctest.Wait()
	kept, _ := payloadsAfter(p.edge, "FROM", 0)
	sourced, _ := payloadsAfter(p.hub, "DEST", p.lastTakenSeq)
	for _, id := range p.acked {
		if !slices.Contains(kept, id) && !slices.Contains(sourced, id) && !slices.Contains(p.taken, id) {
			return fmt.Errorf("message %s of %d is nowhere: the edge has %d, the hub %d, taken were %d",
				id, len(p.acked), len(kept), len(sourced), len(p.taken))
		}
	}
	return nil
}

// catchUpAndCompare lets both sides run without faults, and compares them.
func (p *edgeHubPair) catchUpAndCompare() error {
	if err := p.connect(); err != nil {
		return err
	}
	for range 600 {
		<-time.After(time.Second)
		if err := p.takeFromHub(); err != nil {
			return err
		}
		if len(p.taken) >= len(p.acked) {
			break
		}
	}
	if !slices.Equal(p.taken, p.acked) {
		return fmt.Errorf("the hub has had %d messages, the edge took %d: %v", len(p.taken), len(p.acked), firstDifference(p.taken, p.acked))
	}
	<-time.After(5 * time.Second)
	kept, _ := payloadsAfter(p.edge, "FROM", 0)
	if want := len(p.acked); (p.retention == "limits" && len(kept) != want) || (p.retention != "limits" && len(kept) != 0) {
		return fmt.Errorf("the edge keeps %d messages of %d", len(kept), want)
	}
	return nil
}

func firstDifference(got, want []string) string {
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			return fmt.Sprintf("number %d is %s, not %s", i, got[i], want[i])
		}
	}
	return "one ends before the other"
}

// A work queue has two sourcing consumers and no worker, and keeps its messages for the consumer that does not read.
// When that consumer is deleted, the messages that the other consumer has already sourced are removed from the queue,
// and the rest stay. [J-27]
func TestWorkQueueOfEndedSource(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"q.*"}, "retention": "workqueue"}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "AWAY", "ack_policy": "flow_control", "deliver_subject": "nobody", "sourcing": true}))
	must(t, b.createStream(streamConfig{"name": "DEST", "sources": []any{map[string]any{"name": "S", "filter_subject": "q.sourced"}}}))
	fill(t, b, "q.sourced", "q.other", "q.sourced")
	for sourced := false; !sourced; {
		info, err := b.streamInfo("DEST")
		must(t, err)
		consumers, err := b.streamInfo("S")
		must(t, err)
		sourced = info.State.Messages == 2 && consumers.State.Consumers == 2
	}
	expectStreamState(t, b, "while one source is away", 3, 1)
	must(t, b.requestAPI("CONSUMER.DELETE.S.AWAY", nil, nil))
	for left := uint64(3); left != 1; {
		info, err := b.streamInfo("S")
		must(t, err)
		left = info.State.Messages
	}
	expectStreamState(t, b, "when it has ended", 1, 2)
}

// A stream with a duplicate window stores a message id once, whichever source has it. [J-23] [J-93]
func TestSourcedDuplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "A", "subjects": []string{"a"}}))
		must(t, b.createStream(streamConfig{"name": "B", "subjects": []string{"b"}}))
		must(t, b.createStream(streamConfig{
			"name": "S", "duplicate_window": time.Minute, "sources": []any{map[string]any{"name": "A"}, map[string]any{"name": "B"}},
		}))
		for _, m := range []struct{ subject, id string }{{"a", "1"}, {"b", "1"}, {"b", "2"}} {
			_, err := b.put(m.subject, m.subject+m.id, "Nats-Msg-Id", m.id)
			must(t, err)
			<-time.After(time.Second)
		}
		if got, _ := payloadsAfter(b, "S", 0); !slices.Equal(got, []string{"a1", "b2"}) {
			t.Errorf("the stream has %q, want a1 and b2", got)
		}
	})
}

// A source with several transforms applies to each message the one that matches it, and leaves out the messages that
// match none. [J-93]
func TestSourceWithSeveralTransforms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "FROM", "subjects": []string{"a.*", "b.*", "kept.*", "other.*"}}))
		fill(t, b, "b.x", "other.x", "a.x", "kept.x")
		must(t, b.createStream(streamConfig{"name": "S", "sources": []any{map[string]any{"name": "FROM", "subject_transforms": []any{
			map[string]any{"src": "a.*", "dest": "one.$1"}, map[string]any{"src": "b.*", "dest": "two.$1"}, map[string]any{"src": "kept.*"},
		}}}}))
		<-time.After(time.Second)
		expectStreamState(t, b, "after sourcing", 3, 1)
		for i, want := range []string{"two.x", "one.x", "kept.x"} {
			var got struct{ Message struct{ Subject string } }
			must(t, b.requestAPI("STREAM.MSG.GET.S", map[string]any{"seq": i + 1}, &got))
			if got.Message.Subject != want {
				t.Errorf("message %d has the subject %s, want %s", i+1, got.Message.Subject, want)
			}
		}
	})
}

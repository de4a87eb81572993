package stream

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/protocol"
)

// bench is a test fixture: a stream, and a client that records all responses. The stream has no goroutine of its own.
// The test runs each of its turns (rounds of handling the queued input), and nothing happens on any other goroutine.
type bench struct {
	group        group.Group
	broker       *core.Broker
	account      *core.Account
	client       *core.Publisher
	disk         *vfs.Faults
	stream       *Stream
	replicas     [2]*Stream // both replicas, one of which is stream; nil if the stream is not replicated
	changes      []change   // log entries of the leader's uncommitted turns
	skipRollback bool       // injected fault: a leader that steps down does not roll back

	watch                 func(m *core.Msg) // if not nil, is called with the client's messages, which are then not recorded
	received              []string          // the messages that the client has received
	committing            bool              // the messages that waited for a commit are being sent
	uncommittedDeliveries []string          // deliveries that count against max_deliver and were sent uncommitted
	numCommitted          int               // how many of the received messages depend only on committed turns
	ackSubjects           map[string]string

	origin fakeOrigin
}

// fakeOrigin fakes the origin stream FROM, as a mirror or source sees it.
type fakeOrigin struct {
	messages uint64 // number of messages in the origin
	deliver  string // the deliver subject of the sourcing consumer
	next     uint64 // stream sequence of the next message to deliver
	sent     uint64 // number of messages that the current consumer has delivered
}

// host is a Host without limits.
type host struct{}

func (host) AddUsage(*api.StreamConfig, int64)                      {}
func (host) CheckStorageLimits(*api.StreamConfig, int64) *api.Error { return nil }
func (host) RecordRefusedWrite(error)                               {}
func (host) MaxAckPending(*api.StreamConfig) int                    { return 0 }
func (host) SubscribeDirectGetsForOrigin(*Stream, string, string) ([]*core.Subscription, error) {
	return nil, nil
}

func (host) SubscribeDirectGets(*Stream) ([]*core.Subscription, error) {
	return nil, nil
}

// newBench creates a stream on a new in-memory disk.
func newBench(t *testing.T, cfg *api.StreamConfig) *bench { return newBenchOn(t, vfs.NewMem(), cfg) }

// newBenchOn opens a stream on a disk, or creates one.
func newBenchOn(t *testing.T, disk vfs.FS, cfg *api.StreamConfig) *bench {
	t.Helper()
	b := &bench{disk: &vfs.Faults{FS: disk}, ackSubjects: map[string]string{}}
	log := new(testutil.Log)
	b.broker = core.New(&b.group, log)
	b.account = b.broker.Account("APP")
	b.client = b.broker.NewPublisher(core.KindJetStream)
	limits := &api.AssetLimits{MaxBatchInflightPerStream: 1000, MaxBatchInflightTotal: 1000, MaxBatchSize: 100, MaxBatchTimeout: 10 * time.Second}
	env := &Env{
		Options: Options{
			FS: b.disk, Wall: time.Time.UnixNano, MaxPayload: 1 << 20, MaxBufferedMsgs: 1000, MaxBufferedBytes: 1 << 20,
			Limits: func() *api.AssetLimits { return limits },
		},
		Account: b.account, Broker: b.broker, Log: log, Interest: new(consumer.InterestNotifier), Batches: new(OpenBatches), Host: host{},
		ConsumerCleaner: source.NewConsumerCleaner(b.account, b.broker, noFile{}),
	}
	b.stream = New(env, cfg, time.Now(), "data")
	b.stream.StoreIdentity, b.stream.Replicated = 7, cfg.Replicas > 1
	b.stream.busy.Lock()
	err := b.stream.Open(cfg)
	if err == nil {
		err = b.stream.Serve()
	}
	if err != nil {
		t.Fatal(err)
	}
	for subj, handler := range map[string]core.MsgHandler{
		"_INBOX.*": b.recordReceived, "push": b.recordReceived, api.Prefix + "CONSUMER.CREATE.FROM": b.handleOriginConsumerCreate,
	} {
		if _, err := b.account.AddHandler(subj, "", handler); err != nil {
			t.Fatal(err)
		}
	}
	b.stream.reconcileSources()
	return b
}

// noFile is a source.DeletionsFile that discards what is saved.
type noFile struct{}

func (noFile) Load() ([]byte, error) { return nil, nil }
func (noFile) Save([]byte) error     { return nil }

// handleOriginConsumerCreate handles the consumer create request of a mirror or source.
func (b *bench) handleOriginConsumerCreate(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	var q api.ConsumerRequest
	if err := json.Unmarshal(m.Payload(), &q); err != nil {
		panic(err) // cannot happen: the server encoded this request itself
	}
	b.origin.deliver = q.Config.DeliverSubject
	b.origin.next = max(q.Config.OptStartSeq, 1)
	b.origin.sent = 0
	response := fmt.Sprintf(`{"num_pending":%d,"config":{"ack_policy":"none","deliver_subject":%q}}`, b.origin.messages+1-b.origin.next, b.origin.deliver)
	p.PublishToUserSubject(b.account, bytes.Clone(m.Reply), nil, nil, nil, []byte(response))
	return true
}

// deliverFromOrigin sends the messages that the mirror or source lacks, if it is subscribed.
func (b *bench) deliverFromOrigin() {
	f := &b.origin
	for f.deliver != "" && f.next <= f.messages {
		reply := fmt.Sprintf("$JS.ACK.FROM.C.1.%d.%d.%d.%d", f.next, f.sent+1, time.Now().UnixNano(), f.messages-f.next)
		if !b.client.PublishToUserSubject(b.account, []byte(f.deliver), []byte(reply), fmt.Append(nil, "s.", f.next%3), nil, fmt.Append(nil, "from ", f.next)) {
			return
		}
		f.next, f.sent = f.next+1, f.sent+1
	}
}

// numSourced returns how many messages of FROM the stream has stored.
func (b *bench) numSourced() uint64 {
	if src := b.stream.sources[0]; !src.IsMirror() {
		return src.Info().Seq
	}
	return b.stream.lastSeq
}

func (b *bench) stop() {
	b.stream.StopServing()
	for _, s := range append(b.replicas[:], b.stream) {
		if s != nil {
			s.Messages.Close()
		}
	}
	b.broker.CloseAll(protocol.ServerShutdown)
	b.group.Wait()
}

// recordReceived records what the client receives, without the consumer sequences, which depend on the delivery order.
func (b *bench) recordReceived(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	if b.watch != nil {
		b.watch(m)
		return true
	}
	text := fmt.Sprintf("%s: %q %q", m.Subject, m.Header(), m.Payload())
	if t, ok := acksubject.Parse(m.Reply); ok {
		name := strings.Split(string(m.Reply), ".")[3]
		b.ackSubjects[fmt.Sprintf("%s %06d", name, t.StreamSeq)] = string(m.Reply)
		if b.replicas[0] != nil && !b.committing && (t.Deliveries > 1 || name != "ALL") { // ALL has no max_deliver
			b.uncommittedDeliveries = append(b.uncommittedDeliveries, text)
		}
		text = fmt.Sprintf("%s %s %d for the %d. time: %s", name, m.DeliverSubject, t.StreamSeq, t.Deliveries, text)
	}
	b.received = append(b.received, text)
	return true
}

// delivered returns which messages consumers have delivered.
func (b *bench) delivered() []string { return slices.Sorted(maps.Keys(b.ackSubjects)) }

// publish sends a message from the client.
func (b *bench) publish(subj, reply, header, payload string) {
	b.client.PublishWithIntent(core.IntentServer, b.account, []byte(subj), []byte(reply), []byte(header), []byte(payload))
}

// call queues fn for the stream's next turn, as an API request does.
func (b *bench) call(fn func()) {
	b.stream.inbox.push(inboxItem{kind: itemCall, call: func() {
		b.stream.mustCommit = true
		fn()
	}})
}

// turn performs a client action and runs one turn of the stream.
func (b *bench) turn(a action) {
	a.do(b)
	b.client.EndBatch()
	s := b.stream
	s.input = s.inbox.takeAll(s.reusableTurnInput())
	s.runTurn()
	s.publisher.EndBatch()
}

// deliver lets the consumers deliver all they can.
func (b *bench) deliver() {
	for len(b.stream.runnable) > 0 {
		if !b.stream.HasRoomForChanges() {
			b.stream.commitTurn()
		}
		b.stream.runConsumerDeliveries(deliveryBudget)
	}
	b.stream.publisher.EndBatch()
}

// manualLog is the log of a replicated stream whose turns are committed when the test decides.
type manualLog struct {
	messages *file.Store
	bench    *bench
}

type change struct {
	index uint64
	bytes []byte
}

func (l manualLog) Commit(index uint64, changed bool, notes []metadataChange, _ *commitTiming) (uint64, bool, error) {
	if changed || len(notes) > 0 {
		index++
	}
	changes, err := l.messages.Changes(index)
	if err != nil {
		return index, false, err
	}
	text, err := encodeEntry(notes, changes)
	if text != nil {
		l.bench.changes = append(l.bench.changes, change{index, text})
	}
	return index, false, err
}

// ReadIndex implements entryLog. It does not confirm leadership, because the test decides which replica leads.
func (manualLog) ReadIndex() uint64 { return 0 }

// replicate gives the stream a second replica, with a disk of its own. From then on the leader's turns stay
// uncommitted until commit is called.
func (b *bench) replicate(t *testing.T) {
	t.Helper()
	if err := errors.Join(b.stream.stopLeading(b.stream.commitChanges), b.stream.Messages.Close()); err != nil {
		t.Fatal(err)
	}
	second := b.disk.FS.(*vfs.Mem).Crash(rand.New(rand.NewPCG(0, 0)))
	for i, disk := range []vfs.FS{b.disk, second} {
		env := *b.stream.Env
		env.FS = disk
		s := New(&env, b.stream.Config(), b.stream.Created, "data")
		s.busy.Lock()
		if err := s.Open(s.Config()); err != nil {
			t.Fatal(err)
		}
		if err := s.stopLeading(s.commitChanges); err != nil {
			t.Fatal(err)
		}
		s.log = manualLog{s.Messages.(*file.Store), b}
		b.replicas[i] = s
	}
	b.stream = b.replicas[0]
	if err := b.lead(); err != nil {
		t.Fatal(err)
	}
}

// lead makes the stream the leader.
func (b *bench) lead() error {
	s := b.stream
	s.initLeaderState()
	if err := errors.Join(s.remover.setStoreLimits(layout.LimitsOf(s.Config())), s.RecoverConsumers(), s.Serve()); err != nil {
		return err
	}
	s.ResumeAfterRecovery()
	s.reconcileSources()
	s.publisher.EndBatch()
	return nil
}

// commit commits all turns so far and applies them to the follower.
func (b *bench) commit() error {
	s := b.stream
	s.mustCommit = true
	s.commitTurn()
	if b.replicas[0] != nil {
		for _, c := range b.changes {
			if _, err := b.follower().applyEntry(c.index, c.bytes); err != nil {
				return err
			}
		}
		b.changes, b.committing = nil, true
		err := s.completeTurns(s.index)
		b.committing = false
		if err != nil {
			return err
		}
	}
	s.publisher.EndBatch()
	b.numCommitted = len(b.received)
	return nil
}

// follower returns the replica that does not lead.
func (b *bench) follower() *Stream {
	if b.stream == b.replicas[0] {
		return b.replicas[1]
	}
	return b.replicas[0]
}

// stepDownAndElect makes the leader step down, and elects the other replica or the same one again. The client
// forgets the messages that depended on uncommitted turns.
func (b *bench) stepDownAndElect(another bool) error {
	s := b.stream
	take := s.Messages.(*file.Store).Rollback
	if b.skipRollback {
		take = func() error { return s.Messages.(*file.Store).WriteCommitted(s.index) }
	}
	if err := s.stopLeading(take); err != nil {
		return err
	}
	if another {
		b.stream = b.follower()
	}
	b.changes, b.received = nil, b.received[:b.numCommitted]
	return b.lead()
}

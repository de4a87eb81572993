package jetstream

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/protocol"
)

// bench is a test server: an engine with one account on a given file system, and a client in the same process. The
// client publishes through package core, and receives responses in inboxes.
type bench struct {
	group          *group.Group
	broker         *core.Broker
	account        *core.Account
	engine         *Engine
	publish        *core.Publisher // used only by the test's goroutine
	responsesEnded chan struct{}   // closed when no more responses will arrive
	logged         *testutil.Log
	shuttingDown   atomic.Bool // errors are due to the engine's shutdown

	mu          sync.Mutex
	inboxes     map[string]*inbox
	lastInboxID int
}

// inbox collects what is sent to one reply subject.
type inbox struct {
	subject string
	bench   *bench
	arrived chan struct{}

	mu   sync.Mutex
	list []message
	sub  *core.Subscription // set by bench.listen; nil for a reply inbox
}

// message is what a client receives.
type message struct {
	subject, reply, header, payload string
}

// status returns the code and text of a status message, such as "404 No Messages", or "" for an ordinary message.
func (m *message) status() string {
	line, _, _ := strings.Cut(m.header, "\r\n")
	return strings.TrimPrefix(strings.TrimPrefix(line, api.HeaderVersion), " ")
}

var (
	errResponseTimeout = errors.New("no response")
	errPoweredOff      = errors.New("the power is off")
)

// waitTimeout is how long a test waits for something that should happen at once.
const waitTimeout = 20 * time.Second

// newBench starts an engine on a disk.
func newBench(fs vfs.FS, change func(*Options), watch ...core.SubscriptionObserver) (*bench, error) {
	log := new(testutil.Log)
	b := &bench{group: new(group.Group), responsesEnded: make(chan struct{}), logged: log, inboxes: map[string]*inbox{}}
	b.broker = core.New(b.group, log)
	system := b.broker.Account("$SYS")
	b.account = b.broker.Account("APP")
	o := Options{FS: fs, Dir: "data", SyncAlways: true, Strict: true, ServerName: "bench", MaxPayload: 1 << 20}
	if change != nil {
		change(&o)
	}
	b.engine = New(b.broker, system, o)
	b.broker.AddSubscriptionObserver(b.engine)
	for _, w := range watch {
		b.broker.AddSubscriptionObserver(w)
	}
	nobody, _ := net.Pipe() // no response goes through the connection
	b.publish = b.broker.NewConn(nobody, core.KindClient, nil).Publisher()
	export := &core.Export{Subject: "$JS.API.>", IsService: true}
	var list []*core.ServiceImport
	for _, subj := range api.Imported {
		im, err := core.NewServiceImport(system, subj, subj, true, export)
		if err != nil {
			return nil, err
		}
		list = append(list, im)
	}
	if err := b.account.SetServiceImports(list); err != nil {
		return nil, err
	}
	if _, err := b.account.AddHandler("_INBOX.*", "", b.receive); err != nil {
		return nil, err
	}
	if err := b.engine.EnableAccount(b.account, api.Unlimited, nil); err != nil {
		return nil, err
	}
	if o.MigrationSource != nil {
		b.engine.MigrateFromNATSServer(nil)
	}
	return b, b.engine.Start()
}

// startBench is like newBench, but fails the test on an error, and stops the engine when the test ends.
func startBench(t testing.TB, fs vfs.FS, change func(*Options)) *bench {
	t.Helper()
	b, err := newBench(fs, change)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.stop)
	return b
}

// stop stops the engine. All responses that it has sent are in the inboxes then.
func (b *bench) stop() {
	b.engine.Stop()
	b.broker.CloseAll(protocol.ServerShutdown)
	b.group.Wait()
}

func (b *bench) receive(_ *core.Publisher, s *core.Subscription, m *core.Msg) bool {
	b.mu.Lock()
	in := b.inboxes[string(m.Subject)]
	b.mu.Unlock()
	return in != nil && in.add(m)
}

func (in *inbox) add(m *core.Msg) bool {
	subj := m.Subject
	if len(m.DeliverSubject) > 0 {
		subj = m.DeliverSubject
	}
	in.mu.Lock()
	in.list = append(in.list, message{string(subj), string(m.Reply), string(m.Header()), string(m.Payload())})
	in.mu.Unlock()
	select {
	case in.arrived <- struct{}{}:
	default:
	}
	return true
}

// inbox returns a new inbox with a unique reply subject.
func (b *bench) inbox() *inbox {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastInboxID++
	in := &inbox{subject: fmt.Sprintf("_INBOX.%d", b.lastInboxID), bench: b, arrived: make(chan struct{}, 1)}
	b.inboxes[in.subject] = in
	return in
}

// listen collects what is sent to a subject.
func (b *bench) listen(subj string) *inbox {
	in := &inbox{subject: subj, bench: b, arrived: make(chan struct{}, 1)}
	var err error
	in.sub, err = b.account.AddHandler(subj, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool { return in.add(m) })
	if err != nil {
		panic(err) // the test's subject is wrong
	}
	return in
}

// close unsubscribes the inbox.
func (in *inbox) close() {
	in.bench.mu.Lock()
	defer in.bench.mu.Unlock()
	delete(in.bench.inboxes, in.subject)
	if in.sub != nil {
		in.bench.account.RemoveHandler(in.sub)
	}
}

// next waits for a message.
func (in *inbox) next() (message, error) {
	if m, ok := in.poll(); ok {
		return m, nil
	}
	late := time.NewTimer(waitTimeout)
	defer late.Stop()
	for {
		select {
		case <-in.arrived:
		case <-in.bench.responsesEnded:
			if m, ok := in.poll(); ok {
				return m, nil
			}
			return message{}, errPoweredOff
		case <-late.C:
			return message{}, errResponseTimeout
		}
		if m, ok := in.poll(); ok {
			return m, nil
		}
	}
}

// poll returns the next message if one has arrived.
func (in *inbox) poll() (message, bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.list) == 0 {
		return message{}, false
	}
	m := in.list[0]
	in.list = in.list[1:]
	return m, true
}

// send publishes a message. It is on its way when send returns.
func (b *bench) send(subj, reply, header string, payload []byte) bool {
	ok := b.publish.PublishWithIntent(core.IntentServer, b.account, []byte(subj), []byte(reply), []byte(header), payload)
	b.publish.EndBatch()
	return ok
}

// headerBlock makes a header block of names and values.
func headerBlock(pairs ...string) string {
	if len(pairs) == 0 {
		return ""
	}
	var s strings.Builder
	s.WriteString(api.HeaderVersion + "\r\n")
	for i := 0; i < len(pairs); i += 2 {
		fmt.Fprintf(&s, "%s: %s\r\n", pairs[i], pairs[i+1])
	}
	return s.String() + "\r\n"
}

// pubAck is the response to a publish.
type pubAck struct {
	Stream    string     `json:"stream"`
	Seq       uint64     `json:"seq"`
	Duplicate bool       `json:"duplicate"`
	Batch     string     `json:"batch"`
	Count     int        `json:"count"`
	Error     *api.Error `json:"error"`
}

// request publishes a message with a new inbox as its reply subject.
func (b *bench) request(subj, header string, payload []byte) *inbox {
	in := b.inbox()
	if !b.send(subj, in.subject, header, payload) {
		in.add(&core.Msg{Wire: []byte(api.HeaderVersion + " 503\r\n\r\n\r\n"), HdrLen: len(api.HeaderVersion) + 8})
	}
	return in
}

// ack waits for the response to a publish. It returns an error if the stream refused the message or if there is no
// response.
func (in *inbox) ack() (pubAck, error) {
	var a pubAck
	m, err := in.next()
	in.close()
	if err != nil {
		return a, err
	}
	if s := m.status(); strings.HasPrefix(s, "503") {
		return a, in.bench.refusal(errors.New("no responders"))
	}
	if m.payload == "" {
		return a, nil // an empty response means that the message was staged in a batch
	}
	if err := json.Unmarshal([]byte(m.payload), &a); err != nil {
		return a, fmt.Errorf("acknowledgement %q: %w", m.payload, err)
	}
	if a.Error != nil {
		return a, in.bench.refusal(a.Error)
	}
	return a, nil
}

// refusal returns the error of a response, or errPoweredOff if the engine is shutting down.
func (b *bench) refusal(err error) error {
	if b.shuttingDown.Load() {
		return errPoweredOff
	}
	return err
}

// put publishes and waits for the acknowledgement.
func (b *bench) put(subj, payload string, header ...string) (pubAck, error) {
	return b.request(subj, headerBlock(header...), []byte(payload)).ack()
}

// requestAPI sends an API request and decodes the response.
func (b *bench) requestAPI(subj string, body, into any) error {
	return b.requestAPIWithHeader(subj, "", body, into)
}

// withExtensions is the header block of a request that asks for midge's own members.
const withExtensions = api.HeaderVersion + "\r\n" + api.ExtensionsHeader + ": true\r\n\r\n"

func (b *bench) requestAPIWithHeader(subj, header string, body, into any) error {
	var text []byte
	if body != nil {
		var err error
		text, err = json.Marshal(body)
		if err != nil {
			return err
		}
	}
	in := b.request(api.Prefix+subj, header, text)
	defer in.close()
	m, err := in.next()
	if err != nil {
		return err
	}
	if strings.HasPrefix(m.status(), "503") {
		return b.refusal(errors.New("no responders"))
	}
	var head struct {
		Error *api.Error `json:"error"`
	}
	if err := json.Unmarshal([]byte(m.payload), &head); err != nil {
		return fmt.Errorf("response %q: %w", m.payload, err)
	}
	if head.Error != nil {
		return b.refusal(head.Error)
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal([]byte(m.payload), into)
}

// streamConfig is a stream configuration as JSON fields.
type streamConfig map[string]any

func (b *bench) createStream(cfg streamConfig) error {
	return b.requestAPI("STREAM.CREATE."+cfg["name"].(string), cfg, nil)
}

func (b *bench) createConsumer(stream string, cfg map[string]any) error {
	name := cfg["durable_name"].(string)
	return b.requestAPI("CONSUMER.CREATE."+stream+"."+name, map[string]any{"stream_name": stream, "config": cfg}, nil)
}

func (b *bench) consumerInfo(stream, name string) (*api.ConsumerInfo, error) {
	var resp api.ConsumerResponse
	err := b.requestAPI("CONSUMER.INFO."+stream+"."+name, nil, &resp)
	return resp.ConsumerInfo, err
}

func (b *bench) streamInfo(name string) (*api.StreamInfo, error) {
	var resp api.StreamInfoResponse
	err := b.requestAPIWithHeader("STREAM.INFO."+name, withExtensions, nil, &resp)
	return &resp.StreamInfo, err
}

// fetch pulls up to n messages that are available now. A status message ends the pull.
func (b *bench) fetch(stream, consumer string, n int) ([]message, error) {
	in := b.inbox()
	defer in.close()
	body := fmt.Sprintf(`{"batch":%d,"no_wait":true}`, n)
	if !b.send(api.Prefix+api.PullPrefix+stream+"."+consumer, in.subject, "", []byte(body)) {
		return nil, b.refusal(errors.New("no responders"))
	}
	var got []message
	for len(got) < n {
		m, err := in.next()
		if err != nil {
			return got, err
		}
		if m.reply == "" {
			if !strings.HasPrefix(m.status(), "404") && !strings.HasPrefix(m.status(), "408") {
				return got, b.refusal(fmt.Errorf("pull ended with %q", m.status()))
			}
			break
		}
		got = append(got, m)
	}
	return got, nil
}

// seq returns the stream sequence of a delivered message.
func (m *message) seq() uint64 {
	t, _ := acksubject.Parse([]byte(m.reply))
	return t.StreamSeq
}

// This is a smoke test of the bench: published messages can be read back, even after a restart.
func TestBench(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	if err := b.createStream(streamConfig{"name": "S", "subjects": []string{"a.>"}}); err != nil {
		t.Fatal(err)
	}
	if err := b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}); err != nil {
		t.Fatal(err)
	}
	if a, err := b.put("a.1", "one"); err != nil || a.Seq != 1 {
		t.Fatalf("acknowledgement %+v, %v", a, err)
	}
	b.stop()
	b = startBench(t, disk, nil)
	got, err := b.fetch("S", "C", 5)
	if err != nil || len(got) != 1 || got[0].payload != "one" || got[0].subject != "a.1" || got[0].seq() != 1 {
		t.Errorf("fetched %+v, %v", got, err)
	}
}

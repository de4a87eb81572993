package simulation

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/test/faults/outages"
)

const (
	// reconnectGap is how close to its subscriber's disconnect a message must be sent to be excused if it is lost.
	reconnectGap = 50 * time.Millisecond
	// longestService is the time that the slowest service takes.
	longestService = 20 * time.Second
	flushedBatch   = 20
)

// restrictedUsers are the users of the conversation on shop.inbox, and one who may not listen to it.
const restrictedUsers = `
	{user: shop, password: x, permissions: {publish: "ask.shop.*", subscribe: "shop.inbox.>"}}
	{user: prices, password: x, permissions: {publish: "shop.inbox.>", subscribe: "ask.shop.*"}}
	{user: monitor, password: x, permissions: {subscribe: {allow: "shop.>", deny: "shop.inbox.>"}}}`

// conversation is a service and its callers, who do not wait for a response before their next request.
type conversation struct {
	name            string
	inbox           string // the prefix of the reply subjects
	delay           time.Duration
	parts           int    // of each response, one after each delay
	caller, service string // their users
}

var conversations = []conversation{
	{"quick", "_INBOX", 100 * time.Millisecond, 1, "app", "app"},
	{"slow", "_INBOX", 5 * time.Second, 1, "app", "app"},
	{"slowest", "_INBOX", longestService, 1, "app", "app"},
	{"parts", "_INBOX", 100 * time.Millisecond, 10, "app", "app"},
	{"shop", "shop.inbox", 300 * time.Millisecond, 1, "shop", "prices"},
	{"stored", "stored", 30 * time.Millisecond, 1, "app", "app"},
}

// TestRestartsChangeNoMessage restarts each server under conversations and publishers that flush. Each message that a
// subscriber or a stream gets was sent so, and comes once and in order. A response or a flushed message is lost only in
// its subscriber's reconnect. An even seed has lame duck mode, an odd one SIGTERM; half of it modulo 3 says where the
// services are. [C-28]
func TestRestartsChangeNoMessage(t *testing.T) {
	seeds := []uint64{0, 2, 5}
	if os.Getenv("MIDGE_SEED") != "" || os.Getenv("MIDGE_SEEDS") != "" {
		seeds = nil
		for seed, end := testutil.SeedRange(6); seed < end; seed++ {
			seeds = append(seeds, seed)
		}
	}
	for _, seed := range seeds {
		m := newMaintenance(seed)
		stop, edge := []string{"lame-duck", "sigterm"}[seed%2], edgeLink(seed/2%3)
		m.operation = operations[slices.IndexFunc(operations, func(o operation) bool { return o.name == stop })]
		m.setting = settings[slices.IndexFunc(settings, func(s setting) bool { return s.edge == edge })]
		t.Run(fmt.Sprintf("MIDGE_SEED=%d,%s,%s", seed, stop, m.setting.name), func(t *testing.T) {
			plan := m.newPlan()
			for name, config := range plan.configs {
				plan.configs[name] = strings.Replace(config, "{user: app, password: x}", "{user: app, password: x}"+restrictedUsers, 1)
			}
			w := simulate(t, plan, func(w *world) {
				m.world = w
				(&exchange{maintenance: m, t: t, sent: map[string]*sentMsg{}}).run()
			})
			if w.failure != nil {
				t.Error(w.failure)
			}
		})
	}
}

// exchange is the record of what clients send and get.
type exchange struct {
	*maintenance
	t       *testing.T
	ctx     context.Context // ends the requests and publishes
	parties []*party

	mu   sync.Mutex          // guards the field below, its entries and the parties
	sent map[string]*sentMsg // by content
}

type sentMsg struct {
	subject, reply string
	series         string // the messages of a series must keep their order
	number         int    // rises within the series
	at             time.Time
	due            *party // who must get the message; may be nil
}

// party is a client, or the reader of a stream.
type party struct {
	name        string
	nc          *nats.Conn
	got         map[*sentMsg]bool
	latest      map[string]int // by series
	disconnects []time.Time
}

func (x *exchange) run() {
	defer func() {
		for _, p := range x.parties {
			p.nc.Close()
		}
		x.killAll()
		time.Sleep(time.Minute) // for the library's goroutines that wait for a timeout
	}()
	x.sleep(calmAfter)
	var end func()
	x.ctx, end = context.WithCancel(context.Background())
	defer end()
	x.retry(func() error {
		return x.administer("the stream is created", func(app, _ *nats.Conn) error {
			config := jetstream.StreamConfig{Name: "REPLIES", Subjects: []string{"stored.>"}, NoAck: true, Replicas: outages.Servers}
			_, err := must(jetstream.New(app)).CreateStream(x.ctx, config)
			return err
		})
	})
	x.subscribe(x.join("monitor", "monitor", 0, false), "shop.>", func(m *nats.Msg) { x.t.Errorf("the monitor reads %s", m.Subject) })
	for first := range outages.Servers {
		for _, c := range conversations {
			x.converse(c, first)
		}
		x.publishAndFlush(first)
	}
	x.pause()
	began := time.Since(x.story.began)
	if err := x.operation.run(x.maintenance); err != nil {
		x.t.Errorf("the operation fails: %v", err)
	}
	end()
	x.sleep(longestService + time.Second)
	x.checkLog(x.t, began) // for violations of permissions
	x.checkStream()
	x.checkLosses()
}

// join connects a client that begins on the given server. If isAfar is set, it uses the edge server if there is one.
func (x *exchange) join(name, user string, first int, isAfar bool) *party {
	servers := slices.Concat(x.machines[first:outages.Servers], x.machines[:first])
	if isAfar && x.setting.edge != noEdge {
		servers = x.machines[outages.Servers:]
	}
	p := &party{name: name, got: map[*sentMsg]bool{}, latest: map[string]int{}}
	p.nc = must(x.connect(servers, nats.UserInfo(user, "x"), &dialer{}))
	p.nc.SetDisconnectErrHandler(func(*nats.Conn, error) {
		x.mu.Lock()
		defer x.mu.Unlock()
		p.disconnects = append(p.disconnects, time.Now())
	})
	x.parties = append(x.parties, p)
	return p
}

// subscribe checks each message on the subject, and then calls handle unless that is nil.
func (x *exchange) subscribe(p *party, subject string, handle nats.MsgHandler) {
	must(p.nc.Subscribe(subject, func(m *nats.Msg) {
		x.receive(p, m.Subject, m.Reply, m.Data)
		if handle != nil {
			handle(m)
		}
	}))
	x.sleep(5 * maxEdgeDelay)
}

func (x *exchange) send(from *party, m *sentMsg) {
	content := fmt.Sprint(m.series, " #", m.number)
	x.mu.Lock()
	m.at, x.sent[content] = time.Now(), m
	x.mu.Unlock()
	err := from.nc.PublishMsg(&nats.Msg{Subject: m.subject, Reply: m.reply, Data: []byte(content)})
	if err != nil {
		x.t.Errorf("%s: %v", from.name, err)
	}
}

func (x *exchange) receive(p *party, subject, reply string, content []byte) {
	if len(content) == 0 { // "no responders", while a service is between servers
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch m := x.sent[string(content)]; {
	case m == nil || m.subject != subject || m.reply != reply:
		x.t.Errorf("%s gets %q on %s with the reply subject %q; it was sent as %+v", p.name, content, subject, reply, m)
	case p.got[m]:
		x.t.Errorf("%s gets %q twice", p.name, content)
	case m.number < p.latest[m.series]:
		x.t.Errorf("%s gets %q after #%d", p.name, content, p.latest[m.series])
	default:
		p.got[m], p.latest[m.series] = true, m.number
	}
}

// converse starts a caller on the given server, and its service on the next.
func (x *exchange) converse(c conversation, first int) {
	name := fmt.Sprint(c.name, first)
	subject, inbox := fmt.Sprint("ask.", c.name, ".", first), c.inbox+"."+name
	caller, service := x.join(name, c.caller, first, false), x.join(name+"'s service", c.service, (first+1)%outages.Servers, true)
	x.subscribe(caller, inbox+".*", nil)
	requests := 0
	x.subscribe(service, subject, func(request *nats.Msg) {
		requests++
		for part := 1; part <= c.parts; part++ {
			m := &sentMsg{subject: request.Reply, series: "responses to " + name, number: requests, due: caller}
			if c.parts > 1 {
				m.series, m.number = "response to "+request.Reply, part
			}
			time.AfterFunc(time.Duration(part)*c.delay, func() { x.send(service, m) })
		}
	})
	x.repeat(func(n int) {
		x.send(caller, &sentMsg{subject: subject, reply: fmt.Sprint(inbox, ".", n), series: "requests of " + name, number: n})
	})
}

// publishAndFlush starts a publisher on the given server, and its subscriber on the next.
func (x *exchange) publishAndFlush(first int) {
	name := fmt.Sprint("flushed", first)
	publisher, subscriber := x.join(name, "app", first, false), x.join(name+"'s subscriber", "app", (first+1)%outages.Servers, false)
	x.subscribe(subscriber, name, nil)
	x.repeat(func(n int) {
		reconnects := publisher.nc.Stats().Reconnects
		batch := make([]sentMsg, flushedBatch)
		for i := range batch {
			batch[i] = sentMsg{subject: name, series: name, number: n*flushedBatch + i}
			x.send(publisher, &batch[i])
		}
		if publisher.nc.Flush() != nil || publisher.nc.Stats().Reconnects != reconnects {
			return
		}
		x.mu.Lock()
		defer x.mu.Unlock()
		for i := range batch {
			batch[i].due = subscriber
		}
	})
}

// repeat calls f with 1, 2, 3 and so on.
func (x *exchange) repeat(f func(n int)) {
	interval := between(x.random, 30*time.Millisecond, 150*time.Millisecond)
	go func() {
		for n := 1; x.ctx.Err() == nil; n++ {
			f(n)
			time.Sleep(interval)
		}
	}()
}

// checkStream reads the stream on the reply subjects.
func (x *exchange) checkStream() {
	reader := x.join("the stream", "app", 0, false)
	js := must(jetstream.New(reader.nc))
	messages := must(must(js.OrderedConsumer(context.Background(), "REPLIES", jetstream.OrderedConsumerConfig{})).Messages())
	defer messages.Stop()
	for {
		m := must(messages.Next(jetstream.NextMaxWait(requestTimeout)))
		x.receive(reader, m.Subject(), "", m.Data())
		if must(m.Metadata()).NumPending == 0 {
			return
		}
	}
}

func (x *exchange) checkLosses() {
	x.mu.Lock()
	defer x.mu.Unlock()
	numDue, numLost := 0, 0
	for content, m := range x.sent {
		if m.due == nil {
			continue
		}
		numDue++
		if m.due.got[m] {
			continue
		}
		numLost++
		if !slices.ContainsFunc(m.due.disconnects, func(at time.Time) bool { return at.Sub(m.at).Abs() <= reconnectGap }) {
			x.t.Errorf("%s misses %q of %v; its disconnects: %v", m.due.name, content, m.at, m.due.disconnects)
		}
	}
	x.t.Logf("%d of %d messages are lost in reconnects", numLost, numDue)
}

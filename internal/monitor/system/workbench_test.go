package system_test

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/logging"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/monitor/system"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/response"
	"github.com/midge-nats/midge/internal/trace/record/watchserver"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// fakePeer is a client whose connection does nothing.
type fakePeer struct{}

// Process and the rest are never called.
func (p *fakePeer) Process([]byte) (used, need int, err error) { return 0, 0, io.EOF }
func (p *fakePeer) Regrant(*core.Grant)                        {}
func (p *fakePeer) Closed(protocol.CloseReason)                {}

// publishedMsg is a message that the system published.
type publishedMsg struct {
	subject, header string
	payload         []byte
}

// bench is a test fixture: a broker with a system account. It also implements system.Server.
type bench struct {
	t                *testing.T
	group            *group.Group
	broker           *core.Broker
	account          *core.Account
	system           *system.System
	receivedMsgs     chan publishedMsg
	requestPublisher *core.Publisher // publishes requests that come from no connection
	reloadErr        error
	reloads          int
	reloadPanics     atomic.Bool   // makes Reload panic
	lameDuckClientID atomic.Uint64 // ID of the client that was last sent a lame duck notice
	claim            atomic.Pointer[api.Claim]
	serverSeenCalls  chan serverSeenCall
}

// Reload implements system.Server. It counts the call, and then panics or returns an error if the test has asked for
// that.
func (b *bench) Reload() error {
	b.reloads++
	if b.reloadPanics.Load() {
		panic("planted")
	}
	return b.reloadErr
}

// SendLameDuck implements system.Server.
func (b *bench) SendLameDuck(id uint64) bool {
	if b.broker.Conn(id) == nil {
		return false
	}
	b.lameDuckClientID.Store(id)
	return true
}

// Claim implements system.Server.
func (b *bench) Claim() *api.Claim { return b.claim.Load() }

// ServerSeen implements system.Server.
func (b *bench) ServerSeen(name, domain string, c *api.Claim) {
	b.serverSeenCalls <- serverSeenCall{name, domain, c}
}

// ListOutages implements system.Server.
func (*bench) ListOutages([]string) []explain.Outage { return nil }

// FindMQTTSessions implements system.Server.
func (*bench) FindMQTTSessions(explain.Question, []string) *explain.MQTTSessions { return nil }

// serverSeenCall holds the arguments of one call to ServerSeen.
type serverSeenCall struct {
	name, domain string
	claim        *api.Claim
}

// newBench returns a new bench. It starts the bench's System if start is set.
func newBench(t *testing.T, start bool) *bench {
	t.Helper()
	b := &bench{t: t, group: new(group.Group), receivedMsgs: make(chan publishedMsg, 1000), serverSeenCalls: make(chan serverSeenCall, 1000)}
	b.broker = core.New(b.group, logging.New(nil))
	b.account = b.broker.Account("$SYS")
	b.broker.SetTraceServerInfo(&trace.Server{
		Name: "server-one", Host: "0.0.0.0", ID: "NID", Cluster: "east", Domain: "hub", Version: "2.15.2", Tags: []string{"a", "zone:1"},
	})
	now := time.Now()
	m := monitor.New(monitor.Source{
		Broker: b.broker, Started: now, Options: func() *conf.Options { return new(conf.Options) },
		ConfigLoadTime: func() time.Time { return now }, ConfigDigest: func() string { return "" },
		Info:          func() *protocol.Info { return &protocol.Info{ServerID: "NID", ServerName: "server-one"} },
		SystemAccount: func() *core.Account { return b.account },
		HTTPPort:      func() int { return 0 }, IsReady: func() bool { return true },
	})
	reports := report.NewExchange(b.broker)
	b.system = system.New(b.broker, b.account, m, watchserver.New(reports, response.NewTracer(reports)), b, "NID")
	b.broker.SetConnObserver(b.system)
	b.requestPublisher = b.broker.NewPublisher(core.KindSystem)
	if start {
		if err := b.system.Start(); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() {
		b.broker.CloseAll(protocol.ServerShutdown)
		b.system.Stop()
		b.group.Wait()
	})
	return b
}

// listen subscribes to a subject pattern in an account. The messages that arrive are returned by next.
func (b *bench) listen(acc *core.Account, pattern string) {
	b.t.Helper()
	_, err := acc.AddHandler(pattern, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		b.receivedMsgs <- publishedMsg{string(m.Subject), string(m.Header()), append([]byte(nil), m.Payload()...)}
		return true
	})
	if err != nil {
		b.t.Fatal(err)
	}
}

// next waits for a message.
func (b *bench) next() publishedMsg {
	b.t.Helper()
	select {
	case s := <-b.receivedMsgs:
		return s
	case <-time.After(10 * time.Second):
		b.t.Fatal("nothing was published")
	}
	return publishedMsg{}
}

// decodeJSON decodes the message's payload as a JSON object.
func (s publishedMsg) decodeJSON(t *testing.T) map[string]any {
	t.Helper()
	m := make(map[string]any)
	if err := json.Unmarshal(s.payload, &m); err != nil {
		t.Fatalf("%s: %v: %s", s.subject, err, s.payload)
	}
	return m
}

// request sends a request in the system account and returns the response. The header may be empty.
func (b *bench) request(subject, header, payload string) publishedMsg {
	b.t.Helper()
	if _, ok := b.findInboxSub(); !ok {
		b.listen(b.account, "_INBOX.test")
	}
	b.requestPublisher.PublishInternalWithIntent(core.IntentServer, b.account, []byte(subject), []byte("_INBOX.test"), []byte(header), []byte(payload))
	b.requestPublisher.EndBatch()
	return b.next()
}

func (b *bench) findInboxSub() (*core.Subscription, bool) {
	for s := range b.account.Subscriptions() {
		if s.Subject() == "_INBOX.test" {
			return s, true
		}
	}
	return nil, false
}

// expectNoResponse proves that a request gets no response: a later request gets its response first.
func (b *bench) expectNoResponse(subject, payload string) {
	b.t.Helper()
	if _, ok := b.findInboxSub(); !ok {
		b.listen(b.account, "_INBOX.test")
	}
	b.requestPublisher.PublishInternalWithIntent(core.IntentServer, b.account, []byte(subject), []byte("_INBOX.test"), nil, []byte(payload))
	if got := b.request("$SYS.REQ.SERVER.NID.IDZ", "", ""); !strings.Contains(string(got.payload), `"id":"NID"`) ||
		(strings.Contains(string(got.payload), "server") && strings.Contains(string(got.payload), "data")) {
		b.t.Errorf("%s %s got the response %s", subject, payload, got.payload)
	}
}

// join returns a new client connection that has been admitted to an account as the given user.
func (b *bench) join(account, user string) *core.Conn {
	b.t.Helper()
	server, client := net.Pipe()
	b.t.Cleanup(func() { client.Close() })
	c := b.broker.NewConn(server, core.KindClient, new(fakePeer))
	c.SetConnectOptions(&protocol.Connect{Lang: "go", Version: "1.2", User: "said"})
	c.SetName("client name")
	if err := c.Admit(&core.Grant{Account: b.broker.Account(account), User: user}); err != nil {
		b.t.Fatal(err)
	}
	return c
}

var errReload = errors.New("nothing to reload")

// missingKeys lists the keys that an object lacks.
func missingKeys(m any, keys string) (list []string) {
	obj, ok := m.(map[string]any)
	if !ok {
		return []string{"everything"}
	}
	for k := range strings.FieldsSeq(keys) {
		if _, there := obj[k]; !there {
			list = append(list, k)
		}
	}
	return list
}

func formatUint(n uint64) string { return strconv.FormatUint(n, 10) }

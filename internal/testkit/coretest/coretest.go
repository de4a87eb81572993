// Package coretest runs a broker without sockets or read loops, for the tests of packages that implement the seams of
// core.
package coretest

import (
	"encoding/base64"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/protocol"
)

// Bench is a broker whose connections keep their output in memory. The test takes the place of their read loops.
type Bench struct {
	T      testing.TB
	Broker *core.Broker
	group  group.Group
}

// New returns a bench without connections.
func New(t testing.TB) *Bench {
	b := &Bench{T: t}
	b.Broker = core.New(&b.group, new(testutil.Log))
	return b
}

// Wait waits until the broker's goroutines have ended, and so until everything queued has been written.
func (b *Bench) Wait() { b.group.Wait() }

// Must fails the test if err is not nil.
func (b *Bench) Must(err error) {
	b.T.Helper()
	if err != nil {
		b.T.Fatal(err)
	}
}

// Join returns a new connection of the given kind that has been admitted to an account.
func (b *Bench) Join(kind core.Kind, account string) *Conn {
	b.T.Helper()
	c := &Conn{bench: b, socket: new(socket)}
	c.Conn = b.Broker.NewConn(c.socket, kind, peer{})
	c.SetDeliveryOptions(true, true)
	c.SetInputLimits(1<<20, 4096)
	b.Must(c.Admit(&core.Grant{Account: b.Broker.Account(account)}))
	return c
}

// Handle adds an internal subscription that accepts each message, after passing it to h unless that is nil.
func (b *Bench) Handle(acc *core.Account, subj string, h func(*core.Msg)) {
	b.T.Helper()
	_, err := acc.AddHandler(subj, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		if h != nil {
			h(m)
		}
		return true
	})
	b.Must(err)
}

// ImportService makes the service of exporter on subj the only import of importer. It completes e.
func (b *Bench) ImportService(importer, exporter, subj string, e *core.Export) {
	b.T.Helper()
	e.Subject, e.IsService = subj, true
	im, err := core.NewServiceImport(b.Broker.Account(exporter), subj, "", false, e)
	b.Must(err)
	b.Must(b.Broker.Account(importer).SetServiceImports([]*core.ServiceImport{im}))
}

// ImportServices makes a import a service from each of the exporters, on the subject "help." and the exporter's name.
func (b *Bench) ImportServices(a *core.Account, exporters ...*core.Account) {
	b.T.Helper()
	var list []*core.ServiceImport
	for _, from := range exporters {
		im, err := core.NewServiceImport(from, "help", "help."+from.Name(), false, &core.Export{Subject: "help", IsService: true})
		b.Must(err)
		list = append(list, im)
	}
	b.Must(a.SetServiceImports(list))
}

// ImportEvents makes a import the subject "events" from each of the exporters.
func (b *Bench) ImportEvents(a *core.Account, exporters ...*core.Account) {
	b.T.Helper()
	var list []*core.StreamImport
	for _, from := range exporters {
		im, err := core.NewStreamImport(from, "events", "", false)
		b.Must(err)
		list = append(list, im)
	}
	a.SetStreamImports(list)
}

// Conn is a connection of a bench.
type Conn struct {
	*core.Conn
	bench  *Bench
	socket *socket
}

// Sub adds a plain subscription.
func (c *Conn) Sub(subj, sid string) {
	c.bench.T.Helper()
	c.bench.Must(c.Subscribe([]byte(subj), nil, []byte(sid)))
}

// Receive handles a message in a batch of its own, as the connection's read loop would. A link may name queue groups.
func (c *Conn) Receive(subj, reply, header, payload string, queues ...[]byte) {
	p := c.Publisher()
	m := p.PushFrame()
	m.Account = c.Account()
	m.Subject = []byte(subj)
	m.Reply = []byte(reply)
	m.SetContent([]byte(header), []byte(payload))
	if c.Kind().IsLink() && p.DecodeQueueNames(m, queues) == core.MarkedArrival {
		c.RecordIfWatchedUpstream(m)
	}
	c.RecordIfWatched(m)
	if c.StartTrace(m, core.TraceOptions{}) {
		p.Publish(m)
	}
	p.PopFrame()
	p.EndBatch()
}

// TakeOutput returns what the connection has been sent since the last call.
func (c *Conn) TakeOutput() string {
	c.bench.Wait()
	c.socket.mu.Lock()
	defer c.socket.mu.Unlock()
	defer c.socket.written.Reset()
	return c.socket.written.String()
}

// TakeEnvelope returns the fields of the first envelope in TakeOutput, or nil if there is none.
func (c *Conn) TakeEnvelope() []byte {
	c.bench.T.Helper()
	_, rest, found := strings.Cut(c.TakeOutput(), envelopePrefix)
	if !found {
		return nil
	}
	fields, err := base64.RawURLEncoding.DecodeString(strings.Fields(rest)[0])
	c.bench.Must(err)
	return fields
}

const envelopePrefix = "$_M:"

// Envelope returns the queue group name with which a link sends the given fields.
func Envelope(fields []byte) []byte {
	return base64.RawURLEncoding.AppendEncode([]byte(envelopePrefix), fields)
}

// peer is the Peer of a connection that has no read loop.
type peer struct{ core.Peer }

func (peer) Closed(protocol.CloseReason) {}

// socket accepts every write. It is never read.
type socket struct {
	net.Conn
	mu      sync.Mutex
	written strings.Builder
}

func (s *socket) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.written.Write(b)
}

func (*socket) Close() error                     { return nil }
func (*socket) LocalAddr() net.Addr              { return nil }
func (*socket) RemoteAddr() net.Addr             { return nil }
func (*socket) SetReadDeadline(time.Time) error  { return nil }
func (*socket) SetWriteDeadline(time.Time) error { return nil }

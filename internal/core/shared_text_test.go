package core

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/protocol"
)

// A message that the server itself publishes has the correct size fields for every receiver, regardless of which
// receivers got it earlier. Clients and links without header support get only the payload, and so a different size.
// [P-11]
func TestOwnMessageAfterOneWithoutHeaders(t *testing.T) {
	header, payload := []byte("NATS/1.0\r\nContent-Encoding: gzip\r\n\r\n"), bytes.Repeat([]byte("x"), 200)
	publish := map[string]func(p *Publisher, acc *Account){
		"internal": func(p *Publisher, acc *Account) { p.PublishInternal(acc, []byte("tr"), nil, header, payload) },
		"own kind": func(p *Publisher, acc *Account) { p.PublishToUserSubject(acc, []byte("tr"), nil, nil, header, payload) },
	}
	for name, publish := range publish {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			var all []*benchConn
			for i, headers := range []bool{false, true, false, true} {
				c := b.join(KindClient, "A")
				c.SetDeliveryOptions(headers, true)
				c.sub("tr " + string(rune('1'+i)))
				all = append(all, c)
			}
			for _, headers := range []bool{false, true, false, true} {
				all = append(all, b.linkTo("A", "tr", headers))
			}
			p := b.broker.NewPublisher(KindSystem)
			publish(p, b.broker.Account("A"))
			p.EndBatch()
			b.awaitWrites()
			for i, c := range all {
				want := string(payload)
				if i%2 == 1 {
					want = string(header) + want
				}
				c.checkOne(want)
			}
		})
	}
}

// Messages that a handler publishes during a delivery do not change the message for
// later receivers.
func TestHandlerPublishesMeanwhile(t *testing.T) {
	b := newBench(t)
	acc := b.broker.Account("A")
	if _, err := acc.AddHandler("news", "", func(p *Publisher, _ *Subscription, m *Msg) bool {
		return p.PublishInternal(acc, []byte("echo"), nil, []byte("NATS/1.0\r\nOther: header\r\n\r\n"), bytes.ToUpper(m.Payload()))
	}); err != nil {
		t.Fatal(err)
	}
	before := b.join(KindClient, "A")
	after := b.join(KindClient, "A")
	far := b.linkTo("A", "news", true)
	before.sub("> 1")
	after.sub("news 1")
	p := b.broker.NewPublisher(KindSystem)
	p.PublishInternal(acc, []byte("news"), nil, nil, []byte("hello"))
	p.EndBatch()
	got := before.takeReceived()
	slices.Sort(got)
	if want := []string{"1 echo NATS/1.0\r\nOther: header\r\n\r\nHELLO", "1 news hello"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	after.checkOne("hello")
	far.checkOne("hello")
}

// linkTo adds a route to a fake server that subscribes to subj in the account. The headers argument says whether that
// server supports headers.
func (b *bench) linkTo(account, subj string, headers bool) *benchConn {
	b.t.Helper()
	m := b.addRouteWithInterest(account, subj, true)
	m.ConfigureAsLink(protocol.AppendRouteMsg, headers, true)
	return m
}

// checkOne checks that exactly one message was written, with the content want, and that the size fields of its control
// line match that content.
func (m *benchConn) checkOne(want string) {
	m.bench.t.Helper()
	m.bench.awaitWrites()
	line, body, _ := strings.Cut(string(m.sock.take()), crlf)
	header := 0
	if at := strings.Index(want, "\r\n\r\n"); at >= 0 {
		header = at + 4
	}
	sizes := " " + string(appendInt(nil, len(want)))
	if header > 0 {
		sizes = " " + string(appendInt(nil, header)) + sizes
	}
	if !strings.HasSuffix(line, sizes) || strings.HasPrefix(line, "HMSG") != (header > 0) || body != want+crlf {
		m.bench.t.Errorf("%s got %q %q, want the sizes%s and %q", m.Conn, line, body, sizes, want)
	}
}

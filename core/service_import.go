package core

// Hot path.

import (
	"cmp"
	"fmt"
	"reflect"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

const requestInfo = protocol.RequestInfoHeader

// ServiceImport lets the users of one account send requests to a service of another. Immutable except for its
// subscription.
type ServiceImport struct {
	From    *Account // in the exporting account
	Subject string   // there
	Local   string   // pattern in the importing account
	Share   bool     // the service gets all details about this account's users
	Export  *Export  // the export that it imports

	importer *Account
	toRemote *subject.Transform // nil when both subjects are the same
	literal  []byte             // the service's subject if all requests have it
	sub      *Subscription
}

// NewServiceImport makes the import of a service under a local subject; an
// empty one means the service's own.
func NewServiceImport(from *Account, subj, local string, share bool, export *Export) (*ServiceImport, error) {
	im := &ServiceImport{From: from, Subject: subj, Local: subj, Share: share, Export: export}
	if !subject.HasWildcard(subj) {
		im.literal = []byte(subj)
	}
	if local == "" || local == subj {
		return im, nil
	}
	t, err := subject.NewImportTransform(subj, local)
	if err != nil {
		return nil, fmt.Errorf("failed to create mapping transform for service import subject from %q to %q: %w", local, subj, err)
	}
	if im.toRemote, err = t.Inverse(); err != nil {
		return nil, fmt.Errorf("failed to create mapping transform for service import subject from %q to %q: %w", local, subj, err)
	}
	im.Local = im.toRemote.Source()
	return im, nil
}

// equal reports whether two imports do the same.
func (im *ServiceImport) equal(other *ServiceImport) bool {
	return im.From == other.From && im.Subject == other.Subject && im.Local == other.Local &&
		im.Share == other.Share && reflect.DeepEqual(im.Export, other.Export)
}

// SetServiceImports replaces what the account imports. Imports that stay are not touched: there is no moment
// in which their requests are lost.
func (a *Account) SetServiceImports(list []*ServiceImport) error {
	for _, im := range list {
		if im.Export.AllowTrace {
			// Behind a gateway the interest in traces would come later than the first
			// message to be traced, and its traces would be lost there.
			im.From.responseTable()
		}
	}
	a.importMu.Lock()
	defer a.importMu.Unlock()
	next := make([]*ServiceImport, 0, len(list))
	kept := make(map[*ServiceImport]bool)
	for _, im := range list {
		found := im
		for _, old := range a.serviceImports {
			if !kept[old] && old.equal(im) {
				found = old
				break
			}
		}
		kept[found] = true
		next = append(next, found)
	}
	for _, old := range a.serviceImports {
		if !kept[old] {
			a.Unhandle(old.sub)
		}
	}
	a.serviceImports = next
	for _, im := range next {
		if im.sub != nil {
			continue
		}
		im.importer = a
		sub, err := a.HandlePrivate(im.Local, im.deliver)
		if err != nil {
			return fmt.Errorf("service import %q: %w", im.Local, err)
		}
		im.sub = sub
	}
	return nil
}

// ServiceImports returns what the account imports.
func (a *Account) ServiceImports() []*ServiceImport {
	a.importMu.Lock()
	defer a.importMu.Unlock()
	return a.serviceImports
}

// deliver publishes a request in the exporting account, from a second frame with the
// service's subject, a reply subject that leads back here, and the requester's account
// in a header.
//
// The server where a request entered does that: one that came by a route or gateway has
// been through the import already, unless it was addressed to this server as a reply.
func (im *ServiceImport) deliver(p *Publisher, _ *Subscription, m *Msg) (delivered bool) {
	if offeredToGateways&(1<<m.From) == 0 && !m.isGatewayAck() || p.passedThrough(im) {
		return false
	}
	n := p.Push()
	if n == nil {
		p.Drop(m, drops.ImportChain, nil)
		return false
	}
	n.Account, n.From, n.intent, n.importedBy, n.imported = im.From, m.From, m.intent, im, true
	if n.firstImport, n.request = m.firstImport, m.request; n.firstImport == nil {
		n.firstImport, n.request = im, m
	}
	switch {
	case !im.setSubject(n, m):
		p.Drop(n, drops.Mapping, nil)
	case p.broker.Outgrows(m.Subject, n.Subject):
		p.Drop(m, drops.SubjectTooLong, nil)
	case im.traceRequest(n, m):
		delivered = im.sendRequest(p, n, m)
	}
	p.popImport(n)
	return delivered
}

// isGatewayAck reports whether m is an acknowledgement or a flow control response that another
// cluster has sent to a mapped reply, as it does while a consumer is new. [G-35]
func (m *Msg) isGatewayAck() bool {
	return m.ToGateways && (subject.HasPrefix(m.Subject, ackPrefix) || m.Account.classify(m.Subject) == classFlowControl)
}

// traceRequest records the import in the message's trace, if it has one, and reports whether the message
// continues. [T-43]
func (im *ServiceImport) traceRequest(n, m *Msg) bool {
	r := m.Trace
	if r == nil {
		return true
	}
	r.ServiceImport(im.From.name, string(m.Subject), string(n.Subject))
	return !r.Only() || im.Export.AllowTrace
}

// sendRequest sends the request n on behalf of m and waits for the responses.
func (im *ServiceImport) sendRequest(p *Publisher, n, m *Msg) (delivered bool) {
	measurement := im.measure(p, n, m)
	response := im.setReply(p, n, m, measurement)
	traced, returns := im.setHeader(p, n, m)
	events := 0
	if returns != nil {
		events = m.Trace.Events()
	}
	delivered = p.Publish(n)
	if response != 0 && (!delivered || m.Trace != nil && m.Trace.Only()) {
		im.From.responseTable().remove(response)
	}
	switch {
	case measurement == nil:
	case len(m.Reply) == 0:
		measurement.finish(p.broker, LatencyNoReply)
	case !delivered:
		measurement.finish(p.broker, LatencyNoResponders)
	}
	if returns != nil {
		m.Trace.Forwarded(events, returns.Expect)
		if returns.Seal() {
			im.From.responseTable().remove(traced) // no trace will come back any more [T-46]
		}
	}
	return delivered
}

// popImport pops an import's frame, without its trace: that belongs to the frame below.
func (p *Publisher) popImport(n *Msg) {
	n.Trace, n.importedBy, n.imported = nil, nil, false
	p.Pop()
}

// passedThrough reports whether the current message came through the same service
// already: while imports are being changed, they may form a cycle for a moment.
func (p *Publisher) passedThrough(im *ServiceImport) bool {
	for i := range p.depth {
		if via := p.frames[i].importedBy; via != nil && (via == im || via.Export == im.Export && via.From == im.From && via.importer == im.importer) {
			return true
		}
	}
	return false
}

// setSubject sets the service's subject, mapped by the exporter, and reports whether
// the message goes anywhere.
func (im *ServiceImport) setSubject(n, m *Msg) bool {
	switch {
	case im.literal != nil:
		n.Subject = im.literal
	case im.toRemote != nil:
		n.subject = im.toRemote.Append(n.subject[:0], m.Subject)
		n.Subject = n.subject
	default:
		n.Subject = m.Subject
	}
	if im.From.broker.Outgrows(m.Subject, n.Subject) {
		return true // the caller drops it, before a mapping multiplies it again
	}
	return n.applyMappings()
}

// setReply gives the request n a reply subject in the exporting account, from which responses are sent back to
// the requester. Replies that acknowledge a stream's messages stay.
func (im *ServiceImport) setReply(p *Publisher, n, m *Msg, ms *Measurement) (id token.Token) {
	switch {
	case len(m.Reply) == 0:
		return 0
	case len(m.Reply) > len(ackPrefix) && string(m.Reply[:len(ackPrefix)]) == ackPrefix:
		n.Reply = m.Reply
		return 0
	}
	var more *responseExtras
	if ms != nil {
		more = &responseExtras{measurement: ms}
	}
	t := im.From.responseTable()
	id = t.expect(p, im, m.Reply, more)
	n.reply = id.Append(append(n.reply[:0], t.prefix...))
	if ms != nil {
		n.reply = append(n.reply, p.broker.measuredReplySuffix...)
	}
	n.Reply = n.reply
	return id
}

// setHeader adds the requester's account to the header block. For a traced message it also disables
// tracing or, if the export allows it, sets a destination through which other servers' traces come
// back; it then returns that entry's token and trace counter. [T-43] [T-44]
func (im *ServiceImport) setHeader(p *Publisher, n, m *Msg) (id token.Token, returns *trace.Returns) {
	info := im.requesterInfo(p, n)
	hdr := info.block
	if m.HdrLen > 0 {
		n.header = protocol.AppendWithIdentity(n.header[:0], m.Header(), requestInfo, info.text)
		hdr = n.header
	}
	if m.Trace != nil && !im.Export.AllowTrace {
		hdr = endTraceHeader(hdr)
	} else if m.Trace != nil {
		n.Trace = m.Trace
		dest := cmp.Or(m.traceDest, m.Trace.Dest())
		if dest != "" { // traces are published, not only exported [O-2]
			t := im.From.responseTable()
			returns = trace.NewReturns()
			id = t.expect(p, im, []byte(dest), &responseExtras{returns: returns})
			n.traceDest = string(id.Append(t.prefix[:len(t.prefix):len(t.prefix)]))
			hdr = protocol.AppendWithHeader(nil, hdr, trace.DestHeader, n.traceDest)
		}
	}
	n.setWire(hdr, m.Payload())
	return id, returns
}

// requesterInfo returns the value of the header: the requester, its round trip, and in a
// chain of imports the account before. n is the request in the exporting account.
//
// Only the requester's own account decides whether its users are shown, by the first
// import of a chain. The server's own messages, such as traces, have no requester.
func (im *ServiceImport) requesterInfo(p *Publisher, n *Msg) *infoCache {
	k := infoKey{im: im, first: n.firstImport, account: n.request.Account}
	if p.conn != nil && n.request.From == p.kind {
		k.conn, k.rtt = p.conn, p.conn.RTT()
	}
	c := &p.info
	if c.infoKey != k {
		c.infoKey = k
		c.text = k.encode(p.broker)
		c.block = protocol.AppendWithIdentity(nil, nil, requestInfo, c.text)
	}
	return c
}

// infoCache keeps a publisher's last header value: the next request mostly needs the same.
type infoCache struct {
	infoKey
	text  string
	block []byte // for a message that has no headers
}

// infoKey is what the value depends on.
type infoKey struct {
	im, first *ServiceImport
	account   *Account // the requester's
	conn      *Conn    // nil for a message of the server's own
	rtt       time.Duration
}

func (k *infoKey) encode(b *Broker) string {
	service := ""
	if k.im != k.first {
		service = k.im.importer.name
	}
	if k.first.Share && b.requesterInfo != nil && k.conn != nil {
		return string(b.requesterInfo(k.conn, service))
	}
	text := `{"acc":` + strconv.Quote(k.account.name)
	if service != "" {
		text += `,"svc":` + strconv.Quote(service)
	}
	if k.rtt > 0 {
		text += `,"rtt":` + strconv.FormatInt(int64(k.rtt), 10)
	}
	return text + "}"
}

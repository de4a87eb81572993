package core

// This file is on the hot path of message handling.

import (
	"fmt"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

const requestInfoHeader = protocol.RequestInfoHeader

// ServiceImport lets the users of one account send requests to a service of another. It is immutable except for its
// subscription, until it is retired.
type ServiceImport struct {
	From    *Account // the exporting account
	Subject string   // the service's subject in the exporting account
	Local   string   // the service's subject in the importing account
	Share   bool     // whether the service is sent full details of the requesting user
	Export  *Export  // the exporting account's export of the service

	importer       *Account           // the importing account
	toRemote       *subject.Transform // translates Local to Subject; nil if they are the same
	literalSubject []byte             // Subject as bytes; nil if Subject has wildcards
	sub            *Subscription      // receives the requests on Local in the importing account

	retirement[*ServiceImport]
}

// NewServiceImport returns an import of the service that exporter offers on subj. In the importing account the service
// is available on localSubj, or on subj if localSubj is empty.
func NewServiceImport(exporter *Account, subj, localSubj string, share bool, export *Export) (*ServiceImport, error) {
	im := &ServiceImport{From: exporter, Subject: subj, Local: subj, Share: share, Export: export}
	if !subject.HasWildcard(subj) {
		im.literalSubject = []byte(subj)
	}
	if localSubj == "" || localSubj == subj {
		return im, nil
	}
	t, err := subject.NewImportTransform(subj, localSubj)
	if err != nil {
		return nil, fmt.Errorf("failed to create mapping transform for service import subject from %q to %q: %w", localSubj, subj, err)
	}
	im.toRemote, err = t.Inverse()
	if err != nil {
		return nil, fmt.Errorf("failed to create mapping transform for service import subject from %q to %q: %w", localSubj, subj, err)
	}
	im.Local = im.toRemote.Source()
	return im, nil
}

// Transform returns the translation of Local to Subject, or nil if they are the same.
func (im *ServiceImport) Transform() *subject.Transform { return im.toRemote }

// SetServiceImports replaces the account's service imports. It touches only the subscriptions of those that differ.
func (a *Account) SetServiceImports(list []*ServiceImport) error {
	for _, im := range list {
		if !subject.Valid(im.Local) {
			return fmt.Errorf("service import %q: %w", im.Local, subject.ErrInvalidSubject)
		}
		if im.Export.AllowTrace {
			// Create the response table now, because that subscribes to the subjects on which trace messages return. If
			// the first traced request created the table, other clusters would get the request before the subscription,
			// and would drop the request's trace messages.
			im.From.responseTable()
		}
	}
	if a.replaceServiceImports(list) {
		a.updateWatches()
	}
	return nil
}

// replaceServiceImports reports whether the imports have changed.
func (a *Account) replaceServiceImports(list []*ServiceImport) bool {
	a.importMu.Lock()
	defer a.importMu.Unlock()
	d := retire(a.serviceImports, list)
	a.serviceImports = d.next
	if d.isEmpty() {
		return false
	}
	a.setPullImports(d.next)
	var removed, added []*Subscription
	for _, im := range d.retired {
		removed = append(removed, im.sub)
		a.importsBySub.Delete(im.sub)
	}
	for _, im := range d.added {
		im.importer = a
		im.sub = a.newPrivateHandler(im.Local, im.deliver, WithTraceOnly, withUsersAsReceivers)
		added = append(added, im.sub)
		if !im.From.IsSystem() { // spares most accounts the map
			a.importsBySub.Store(im.sub, im)
		}
	}
	a.replaceSubscriptions(removed, added)
	return true
}

// ServiceImports returns the account's service imports.
func (a *Account) ServiceImports() []*ServiceImport {
	a.importMu.Lock()
	defer a.importMu.Unlock()
	return a.serviceImports
}

// deliver publishes a copy of the request m in the exporting account. The copy has the service's subject, a reply
// subject that routes the response back to this server, and a header that names the requester's account.
//
// Only the server that first received a request applies the import. A request from a route or gateway has been
// through the import already, unless it was sent to a gateway reply subject of this server; see isGatewayAck.
func (im *ServiceImport) deliver(p *Publisher, _ *Subscription, m *Msg) (delivered bool) {
	if (!m.From.IsOfferedToGateways() && !m.isGatewayAck()) || p.hasPassedThroughImport(im) {
		return false
	}
	if im.refuses(m.Subject) {
		return false
	}
	if m.intent == IntentState && subject.HasPrefix(m.Subject, ackPrefix) {
		return false // the consumer is in this account
	}
	n := p.PushFrame()
	if n == nil {
		p.RecordDrop(m, drops.ImportChain, nil)
		return false
	}
	n.Account = im.From
	n.From = m.From
	n.intent = m.intent
	n.importedBy = im
	n.crossedAccount = true
	n.Trace = m.Trace.Watch()
	n.firstImport, n.originalRequest = m.firstImport, m.originalRequest
	if n.firstImport == nil {
		n.firstImport, n.originalRequest = im, m
	}
	switch {
	case !im.mapRequestSubject(n, m):
		p.RecordDrop(n, drops.Mapping, nil)
	case p.broker.SubjectGrewTooLong(m.Subject, n.Subject):
		p.RecordDrop(m, drops.SubjectTooLong, nil)
	case im.traceRequest(n, m):
		delivered = im.sendRequest(p, n, m)
	}
	p.popImportedMsg(n)
	return delivered
}

// isGatewayAck reports whether m is a JetStream acknowledgement or flow control response that another cluster has
// sent to a gateway reply subject. Such subjects are used for a short time after a consumer is created. [G-35]
func (m *Msg) isGatewayAck() bool {
	return m.ToGateways && (subject.HasPrefix(m.Subject, ackPrefix) || m.Account.classifySubject(m.Subject) == reserved.FlowControl)
}

// traceRequest records the import in the trace of m, if m is traced, and reports whether the request is to be
// published in the exporting account. A trace-only request stops here unless the export allows tracing. [T-43]
func (im *ServiceImport) traceRequest(n, m *Msg) bool {
	r := m.Trace
	if r == nil {
		return true
	}
	r.ServiceImport(im.From.name, string(m.Subject), string(n.Subject))
	return !r.Only() || m.mayTraceInto(im.From, im.Export.AllowTrace)
}

// sendRequest publishes n, the copy of the request m in the exporting account, and adds the response table entries
// that route its responses and traces back. It drops the request if the table refuses an entry.
func (im *ServiceImport) sendRequest(p *Publisher, n, m *Msg) (delivered bool) {
	measurement := im.startLatencyMeasurement(p, n, m)
	var awaited ImportedRequest
	if m.Trace != nil && p.broker.responseTracer != nil {
		awaited = p.broker.responseTracer.ImportRequest(im, n, m)
	}
	response, hasEntries := im.mapReplySubject(p, n, m, measurement, awaited)
	traced, returns := im.copyContentWithRequestInfo(p, n, m, awaited)
	events := 0
	if returns != nil {
		events = m.Trace.Events()
	}
	if hasEntries && (returns == nil || traced != 0) {
		delivered = p.Publish(n)
	} else {
		p.RecordDrop(m, drops.TooManyRequests, nil)
	}
	if response != 0 && (!delivered || m.IsTraceOnly()) {
		im.From.responseTable().remove(response)
	}
	if measurement != nil {
		if len(m.Reply) == 0 {
			measurement.finish(p.broker, LatencyNoReply)
		} else if !delivered {
			measurement.finish(p.broker, LatencyNoResponders)
		}
	}
	if awaited != nil && !delivered {
		awaited.Forget()
	}
	// The trace messages of a response come later, and nobody knows how many.
	if returns != nil && (!delivered || awaited == nil) {
		m.Trace.Forwarded(events, returns.Expect)
		if returns.Seal() {
			// No more trace messages are expected, so their entry can be removed. [T-46]
			im.From.responseTable().remove(traced)
		}
	}
	return delivered
}

// popImportedMsg removes n, the copy of a message that an import made, from the top of p.frames. It clears n.Trace
// first, because the trace belongs to the original message.
func (p *Publisher) popImportedMsg(n *Msg) {
	n.Trace = nil
	n.importedBy = nil
	n.crossedAccount = false
	p.PopFrame()
}

// hasPassedThroughImport reports whether the current message has already passed through im or an equivalent import.
// That can happen because imports may briefly form a cycle while they are being updated.
func (p *Publisher) hasPassedThroughImport(im *ServiceImport) bool {
	for i := range p.depth {
		via := p.frames[i].importedBy
		if via == nil {
			continue
		}
		isEquivalent := via.Export == im.Export && via.From == im.From && via.importer == im.importer
		if via == im || isEquivalent {
			return true
		}
	}
	return false
}

// mapRequestSubject sets n.Subject to the service's subject for the request m, and applies the exporting account's
// mappings to it. It returns false if a mapping discards the request.
func (im *ServiceImport) mapRequestSubject(n, m *Msg) bool {
	switch {
	case im.literalSubject != nil:
		n.Subject = im.literalSubject
	case im.toRemote != nil:
		n.subject = im.toRemote.Append(n.subject[:0], m.Subject)
		n.Subject = n.subject
	default:
		n.Subject = m.Subject
	}
	if im.From.broker.SubjectGrewTooLong(m.Subject, n.Subject) {
		// The subject is too long, so the caller will drop the message. Skip the mappings, which could lengthen it
		// further.
		return true
	}
	return n.applyMappings()
}

// ExportedSubject returns the subject that a request on local has in the exporting account. It returns false if the
// import does not match local, or a mapping discards the request.
func (im *ServiceImport) ExportedSubject(local string) (string, bool) {
	request, mapped := Msg{Subject: []byte(local)}, Msg{Account: im.From}
	if !subject.Matches(local, im.Local) || !im.mapRequestSubject(&mapped, &request) {
		return "", false
	}
	return string(mapped.Subject), true
}

// mapReplySubject gives the request n a generated reply subject in the exporting account, and returns that subject's
// token. Responses to that subject are forwarded to the requester. If m has no reply subject, or if it has a JetStream
// ack subject, n keeps the reply subject of m and the token is 0. ok is false if the response table has refused the
// entry.
func (im *ServiceImport) mapReplySubject(p *Publisher, n, m *Msg, ms *LatencyMeasurement, awaited ImportedRequest) (id token.Token, ok bool) {
	switch {
	case len(m.Reply) == 0:
		return 0, true
	case len(m.Reply) > len(ackPrefix) && string(m.Reply[:len(ackPrefix)]) == ackPrefix:
		n.Reply = m.Reply
		return 0, true
	}
	t := im.From.responseTable()
	var inbox *importedInbox
	if n.isImportedPull(m.Payload()) {
		inbox = im.acquireInbox(p, t, m.Reply)
	}
	var extras *responseExtras
	if ms != nil || awaited != nil || inbox != nil {
		extras = &responseExtras{measurement: ms, awaited: awaited, inbox: inbox}
	}
	id = t.addEntry(p, im, m.Subject, m.Reply, extras)
	if id == 0 && inbox != nil {
		inbox.release()
	}
	n.reply = t.appendReply(n.reply[:0], id, extras)
	n.Reply = n.reply
	return id, id != 0
}

// copyContentWithRequestInfo gives n, the request in the exporting account, the headers and payload of the original
// request m. It adds a header that names the requester's account.
//
// If m is traced but the export does not allow tracing, n is not traced. If the export allows tracing, n gets a
// generated trace destination, and a new response table entry forwards the trace messages that arrive there to m's
// trace destination. copyContentWithRequestInfo then returns that entry's token and its counter of trace messages.
// [T-43] [T-44]
func (im *ServiceImport) copyContentWithRequestInfo(p *Publisher, n, m *Msg, awaited ImportedRequest) (id token.Token, returns *trace.Returns) {
	info := im.requesterInfo(p, n)
	hdr := info.block
	if m.HdrLen > 0 {
		n.header = protocol.AppendWithIdentity(n.header[:0], m.Header(), requestInfoHeader, info.text)
		hdr = n.header
	}
	n.parentSpan = m.parentSpan
	switch {
	case !m.Trace.Requested():
	case !m.mayTraceInto(im.From, im.Export.AllowTrace) && m.Trace.IsOnlyForSpans():
		n.parentSpan = noParentSpan
	case !m.mayTraceInto(im.From, im.Export.AllowTrace):
		n.parentSpan = ""
		hdr = withTracingDisabled(hdr)
	default:
		n.Trace = m.Trace
		dest := m.TraceDest()
		// A trace that is only exported as OpenTelemetry spans has no destination subject. [O-2]
		if dest != "" {
			t := im.From.responseTable()
			returns = trace.NewReturns()
			extras := &responseExtras{traceReturns: returns}
			if awaited != nil {
				extras.minLifetime = awaited.TraceLifetime()
			}
			slot := t.addEntry(p, im, m.Subject, []byte(dest), extras)
			if awaited != nil {
				awaited.HoldTraceSlot(func(d time.Duration) { t.expireWithin(slot, d) })
			}
			id = slot
			n.traceDest = string(id.Append(t.prefix[:len(t.prefix):len(t.prefix)]))
			hdr = protocol.AppendWithHeader(nil, hdr, trace.DestHeader, n.traceDest)
		}
	}
	n.SetContent(hdr, im.importedPayload(m))
	return id, returns
}

// requesterInfo returns the Nats-Request-Info header for n, the request in the exporting account. The header describes
// the requester and its round-trip time. In a chain of imports it also names the account that forwarded the request.
//
// Only the requester's own account decides whether details of its users are shared, so the Share field of the first
// import in a chain applies. If the server itself sent the message, as it does with traces, there is no connection to
// describe.
func (im *ServiceImport) requesterInfo(p *Publisher, n *Msg) *requestInfoCache {
	k := requestInfoKey{isShared: n.firstImport.Share, account: n.originalRequest.Account}
	if im != n.firstImport {
		k.service = im.importer.name
	}
	if p.conn != nil && n.originalRequest.From == p.kind {
		k.conn, k.rtt = p.conn, p.conn.RTT()
	}
	c := &p.requestInfo
	if c.requestInfoKey != k {
		c.requestInfoKey = k
		c.text = k.encode(p.broker)
		c.block = protocol.AppendWithIdentity(nil, nil, requestInfoHeader, c.text)
	}
	return c
}

// requestInfoCache caches the last request info header that a publisher has built, because the next request usually
// needs the same header.
type requestInfoCache struct {
	requestInfoKey
	text  string // the header's value, in JSON
	block []byte // complete header block, for requests that have no other headers
}

// requestInfoKey is the set of inputs that determine a request info header. The import is not among them, because a
// client often alternates between imports, such as those of the JetStream API.
type requestInfoKey struct {
	isShared bool     // the Share field of the first import of the chain
	service  string   // the account that has forwarded the request, or "" at the first import
	account  *Account // the requester's account
	conn     *Conn    // the requester; nil if the server itself sent the message
	rtt      time.Duration
}

func (k *requestInfoKey) encode(b *Broker) string {
	if k.isShared && b.requesterInfo != nil && k.conn != nil {
		return string(b.requesterInfo(k.conn, k.service))
	}
	text := `{"acc":` + strconv.Quote(k.account.name)
	if k.service != "" {
		text += `,"svc":` + strconv.Quote(k.service)
	}
	if k.rtt > 0 {
		text += `,"rtt":` + strconv.FormatInt(int64(k.rtt), 10)
	}
	return text + "}"
}

// RequesterAccount returns the account that the request m comes from, and whether m arrived through a service import.
// If account A imports the service from B, and B imports it from this account, the result is B, because B lets A send
// requests on its behalf.
func (p *Publisher) RequesterAccount(m *Msg) (acc *Account, imported bool) {
	if m.importedBy != nil {
		return m.importedBy.importer, true
	}
	return m.Account, false
}

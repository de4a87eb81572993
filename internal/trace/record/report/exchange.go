package report

import (
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// subjectPrefix, followed by Exchange.Inbox, is the subject on which a server receives reports.
const subjectPrefix = "$SYS.TRACE.REPORT."

const (
	// inboxBase is the base in which the number of an inbox is written.
	inboxBase = 36
	// These constants limit the time and the memory that the entry server of an opaque domain spends on waiting for
	// reports. At either limit, the server publishes the trace without the missing reports. [D-5]
	domainTimeout  = time.Second
	maxDomainBytes = 64 << 20
	// maxWatchBytes limits the memory of the watched messages that await reports. Further messages are traced on
	// the entry server only, which also bounds the traffic that reports cause.
	maxWatchBytes = 32 << 20
	// maxTraceBytes is the size to which one server's trace message of a watched message is truncated.
	maxTraceBytes = 16 << 10
	// usualTraceBytes is enough for most such trace messages.
	usualTraceBytes = 1 << 10
)

// Exchange sends and receives the reports of one server.
type Exchange struct {
	Broker *core.Broker
	// Inbox is the last token of the subject on which this server receives reports. It is random, so that it does not
	// identify the server.
	Inbox            string
	Domains, Watches Table

	// Set before the first connection.
	handleResponse ResponseHandler
	isSystemMember func(serverID string) bool
}

// NewExchange returns the exchange of the server that has the broker b. Call it before the first connection is created.
func NewExchange(b *core.Broker) *Exchange {
	x := &Exchange{Broker: b, Inbox: strconv.FormatUint(rand.Uint64(), inboxBase)}
	x.Domains = Table{exchange: x, timeout: domainTimeout, MaxBytes: maxDomainBytes}
	x.Watches = Table{exchange: x, timeout: watch.ReportTimeout, maxTimeout: watch.MaxReportTimeout, MaxBytes: maxWatchBytes}
	// A running timer would keep the server in memory.
	b.OnCloseAll(x.Domains.forgetAll)
	b.OnCloseAll(x.Watches.forgetAll)
	return x
}

// ResponseHandler is passed each report about a response. This server's own report comes with a recorder in place of
// its TraceMessage, because most are never needed. The recorder is valid only during the call.
type ResponseHandler func(p *core.Publisher, r *Report, own *trace.Recorder)

// SetResponseHandler sets the ResponseHandler.
func (x *Exchange) SetResponseHandler(h ResponseHandler) { x.handleResponse = h }

// SetSharesSystemAccountFunc sets the function that reports whether a server shares this server's system account. A
// watch follows a message over a leafnode connection only to such a server. [D-22]
func (x *Exchange) SetSharesSystemAccountFunc(isMember func(serverID string) bool) {
	x.isSystemMember = isMember
}

// Subscribe subscribes to the reports of other servers, in the system account acc. A server without links does not need
// to call it.
func (x *Exchange) Subscribe(acc *core.Account) (*core.Subscription, error) {
	return acc.AddHandler(subjectPrefix+x.Inbox, "", func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		if r, err := Decode(m.Payload()); err == nil {
			x.Domains.add(p, r, m.Size())
			x.Watches.add(p, r, m.Size())
			x.AddResponseReport(p, r, nil)
		}
		return true
	})
}

// AddResponseReport passes r to the ResponseHandler if it is about a response.
func (x *Exchange) AddResponseReport(p *core.Publisher, r *Report, own *trace.Recorder) {
	if r.Response != nil && x.handleResponse != nil {
		x.handleResponse(p, r, own)
	}
}

// Send publishes a report to its entry server.
func (x *Exchange) Send(p *core.Publisher, r *Reporter) {
	acc := x.Broker.SystemAccount()
	if acc == nil {
		return
	}
	dest := []byte(subjectPrefix + r.Inbox)
	body, err := r.Encode(p.MaxTraceBytes(acc, dest))
	if err != nil {
		x.Broker.Log().Errorf("Encode a trace report: %v", err)
		return
	}
	p.PublishInternalWithIntent(core.IntentServer, acc, dest, nil, nil, body)
}

// CanReach reports whether a report to the given inbox would have a receiver.
func (x *Exchange) CanReach(inbox string) bool {
	acc := x.Broker.SystemAccount()
	return acc != nil && acc.HasInterest([]byte(subjectPrefix+inbox))
}

// CheckLink returns a warning that explains why a watch cannot follow a message over the link c, or "" if the watch can
// follow it. [D-22]
func (x *Exchange) CheckLink(c *core.Conn) string {
	switch peer := c.TracePeer(); {
	case peer == nil || !peer.Watches:
		return trace.DeliveredNoWatch
	case x.Broker.SystemAccount() == nil, c.Kind().IsLeafnode() && (x.isSystemMember == nil || !x.isSystemMember(peer.ServerID)):
		return trace.DeliveredOtherSystem
	}
	return ""
}

// EncodeTrace returns this server's trace message for a watched message. Its sequence number is 0: using
// Broker.NextEventSeq would leave gaps in the sequence numbers of the traces that publishers request.
func (x *Exchange) EncodeTrace(r *trace.Recorder) []byte {
	server, now := x.Broker.DescribeServer(), time.Now()
	text := r.Append(make([]byte, 0, usualTraceBytes), server, 0, now)
	if len(text) > maxTraceBytes {
		if cut, ok := r.AppendCut(nil, server, 0, now, maxTraceBytes); ok {
			text = cut
		}
	}
	return drops.RedactErrors(text, x.Broker.TracePolicy().Redact.HidesInWatch)
}

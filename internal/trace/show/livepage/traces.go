package livepage

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Limits for traces: the number of traced messages kept in memory, the size of one trace, and the number of traces
// queued between two page updates.
const (
	maxTracedMessages = 200
	maxTraceBytes     = 64 << 10 // applies both before and after decompression
	maxQueuedTraces   = 1000

	// maxTraceMemory is the memory limit in bytes. It applies separately to the traces waiting to be decoded, to the
	// decoded traces not yet matched to a message, and to the traced messages.
	maxTraceMemory = 8 << 20
)

// TraceView is one entry in the page's list of traced messages.
type TraceView struct {
	ID       int64     `json:"id"`
	Time     time.Time `json:"time"`
	Account  string    `json:"account"`
	Subject  string    `json:"subject"`
	Server   string    `json:"server"`   // the server that it was published to
	Text     string    `json:"text"`     // the outcome, as a sentence
	Lost     bool      `json:"lost"`     // at least one receiver did not get the message
	Errors   []string  `json:"errors"`   // short reasons for the failed deliveries
	Servers  []string  `json:"servers"`  // the servers that it passed through
	Source   string    `json:"source"`   // "watch" for a standing watch, "account" for an account's trace destination
	Client   string    `json:"client"`   // the publisher's name, if it has one
	Duration float64   `json:"duration"` // milliseconds from the ingress to the last event; 0 if unknown

	Parts    outcome.Phrase `json:"parts,omitempty"` // of Text, if it may have names
	Status   outcome.Status `json:"status"`
	Revision int            `json:"revision"` // rises when the message's picture changes
}

// traceStore assembles the traces sent by individual servers into traced messages, and keeps the most recent of these
// messages.
type traceStore struct {
	isErased ErasureCheck // may be nil

	mu             sync.Mutex // guards the fields below
	undecoded      []rawTrace
	undecodedBytes int         // total size of the undecoded traces
	unmatchedParts []tracePart // decoded traces that arrived before the preceding server's trace
	samples        []rawBody   // results of standing watches, not yet decoded
	sampleBytes    int         // total size of samples
	skipped        int         // traces and results that were left out because of a limit
	lastID         int64       // ID of the newest traced message
	messages       []*tracedMessage
	followed       followedMessages
}

// rawTrace is one server's trace of a message, not yet decoded.
type rawTrace struct {
	account, encoding string // encoding names the compression of body, if any
	body              []byte
}

// tracePart is one server's trace of a message, decoded.
type tracePart struct {
	account        string
	traceparent    string // the traceparent header, which groups the parts of one message
	message        *trace.Message
	bytes          int // memory used
	unmatchedViews int // how many page updates have passed without finding the part's message
}

// tracedMessage is one traced message, with the traces that the servers have sent for it.
type tracedMessage struct {
	id                   int64
	sample               *link.Node      // the whole tree if a watch reported the message; parts and collector are then unused
	response             *watch.Response // the watch's verdict on the response, if the message is a request
	strayQuery           *drops.Query    // set if that request is unanswered
	account, traceparent string
	parts                map[string]*trace.Message // by hop, "" for the first server
	collector            link.Collector            // links the parts into a tree
	bytes                int                       // memory used
	view                 *TraceView                // nil until the traces of all servers have arrived

	result    *watch.Result // of the watch, without its traces
	rawResult []byte        // result as it has arrived
	msgID     string        // the Nats-Msg-Id in rawResult
	followID  string
	events    []trace.Life
	arrival   time.Time // of its first trace, by this server's clock
	isStale   bool      // view lacks the latest events
}

// isMissingPart reports whether p is one of the traces that this message still lacks. A matching traceparent is not
// enough, because an application may reuse it for several messages. The preceding server's trace must also say that it
// forwarded the message under the hop ID of p.
func (m *tracedMessage) isMissingPart(p *tracePart) bool {
	hop := p.message.Hop()
	if m.traceparent != p.traceparent || m.account != p.account || m.parts[hop] != nil {
		return false
	}
	before := ""
	if i := strings.LastIndexByte(hop, '.'); i >= 0 {
		before = hop[:i]
	}
	parent := m.parts[before]
	return parent != nil && slices.ContainsFunc(parent.Events, func(e trace.Event) bool {
		return e.Hop == hop && (e.Name == p.message.Server.Name || e.Kind == trace.Gateway)
	})
}

func (m *tracedMessage) addTrace(p *tracePart) {
	m.parts[p.message.Hop()], m.view = p.message, nil
	m.collector.Add(p.message)
	m.bytes += p.bytes
}

// traceparentOf returns the traceparent header of the traced message. The header name is matched case-insensitively.
func traceparentOf(m *trace.Message) string {
	for name, values := range m.Request.Header {
		if strings.EqualFold(name, "traceparent") && len(values) > 0 {
			return values[0]
		}
	}
	return ""
}

// receive queues a server's trace. The trace is decoded when the next view is built.
func (t *traceStore) receive(account string, body []byte, encoding string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if size := len(body) + len(encoding); size <= maxTraceBytes && len(t.undecoded) < maxQueuedTraces && t.undecodedBytes+size <= maxTraceMemory {
		t.undecoded = append(t.undecoded, rawTrace{account, encoding, body})
		t.undecodedBytes += size
	} else {
		t.skipped++
	}
}

// decode decodes a trace. It returns false if the body is not a valid trace, which can happen because any client may
// publish to the trace destination.
func (r *rawTrace) decode() (tracePart, bool) {
	m, err := trace.ParseLimited(r.body, r.encoding, maxTraceBytes)
	if err != nil {
		return tracePart{}, false
	}
	p := tracePart{account: r.account, traceparent: traceparentOf(m), message: m}
	removeHeaders(m)
	p.bytes = m.Memory() + len(p.traceparent)
	return p, p.traceparent != "" && m.Ingress() != nil
}

// removeHeaders removes the headers of the traced message, except for the hop ID, since viewers of the page may not
// have permission to receive that message.
func removeHeaders(m *trace.Message) {
	hop := m.Hop()
	m.Request.Header = map[string][]string{}
	if hop != "" {
		m.Request.Header[trace.HopHeader] = []string{hop}
	}
}

// addPart adds the trace p to the oldest traced message that is waiting for p, and reports whether p was added. A trace
// from the first server on the path starts a new traced message.
func (t *traceStore) addPart(p *tracePart) bool {
	if p.message.Hop() == "" {
		m := &tracedMessage{account: p.account, traceparent: p.traceparent, arrival: time.Now(), parts: make(map[string]*trace.Message)}
		m.addTrace(p)
		t.addMessage(m)
		return true
	}
	i := slices.IndexFunc(t.messages, func(m *tracedMessage) bool { return m.isMissingPart(p) })
	if i >= 0 {
		t.messages[i].addTrace(p)
	}
	return i >= 0
}

// addMessage gives m an ID and adds it to the list. If the list is full, the oldest message is evicted. Failed messages
// are rare and matter most, so they are exempt from eviction as long as they fill at most half of the list.
func (t *traceStore) addMessage(m *tracedMessage) {
	t.lastID++
	m.id = t.lastID
	t.messages = append(t.messages, m)
	if len(t.messages) > maxTracedMessages {
		i := max(0, slices.IndexFunc(t.messages[:maxTracedMessages/2+1], func(m *tracedMessage) bool { return m.view == nil || !m.view.Lost }))
		t.messages = slices.Delete(t.messages, i, i+1)
	}
}

func (t *traceStore) numSkipped() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.skipped
}

// matchPartsToMessages decodes the queued traces and adds them to their messages. A trace that arrives before the
// preceding server's trace cannot be matched yet, so it is kept and tried again in the next few calls.
func (t *traceStore) matchPartsToMessages() {
	const maxViews = 3
	parts, space := t.unmatchedParts, maxTraceMemory
	for i := range parts {
		space -= parts[i].bytes
	}
	for _, r := range t.undecoded {
		if p, ok := r.decode(); ok && p.bytes <= space {
			parts, space = append(parts, p), space-p.bytes
		}
	}
	t.undecoded, t.undecodedBytes = nil, 0
	for before := -1; before != len(parts); {
		before = len(parts)
		parts = slices.DeleteFunc(parts, func(p tracePart) bool { return t.addPart(&p) })
	}
	for i := range parts {
		parts[i].unmatchedViews++
	}
	t.unmatchedParts = slices.DeleteFunc(parts, func(p tracePart) bool { return p.unmatchedViews > maxViews })
}

// removeErased removes the messages that have been erased from their streams. [I-46]
func (t *traceStore) removeErased() {
	if t.isErased == nil {
		return
	}
	t.messages = slices.DeleteFunc(t.messages, func(m *tracedMessage) bool {
		if r := m.result; r != nil {
			return t.isErased(r.Account, r.Subject, m.msgID, r.Time, m.rawResult)
		}
		return m.view != nil && t.isErased(m.account, m.view.Subject, "", m.view.Time, nil)
	})
}

// evictOldest removes the oldest messages until the others fit into maxTraceMemory.
func (t *traceStore) evictOldest() {
	space := maxTraceMemory
	for i, m := range slices.Backward(t.messages) {
		space -= m.bytes
		if space < 0 {
			t.messages = slices.Delete(t.messages, 0, i+1)
			return
		}
	}
}

// view returns the traced messages for which all traces have arrived, newest first.
func (t *traceStore) view() []TraceView {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.matchPartsToMessages()
	t.addSamples()
	for _, m := range t.messages {
		if m.view == nil && m.collector.Complete() {
			m.view = m.summarize(nil)
		}
	}
	t.removeErased()
	t.updateLives(time.Now())
	t.evictOldest()
	views := []TraceView{}
	for _, of := range slices.Backward(t.messages) {
		if of.view != nil && !t.isSupersededByFullTrace(of) {
			of.view.ID = of.id
			views = append(views, *of.view)
		}
	}
	return views
}

// summarize returns the message's entry for the list on the live page. life is its timeline, or nil.
func (m *tracedMessage) summarize(life *timeline.Message) *TraceView {
	r := m.report()
	if life != nil {
		r.Timeline = []*timeline.Message{life}
	}
	c := tracepage.Summarize(r)
	var took time.Duration
	r.Root.Walk(func(n *link.Node) {
		for i := range n.Message.Events {
			took = max(took, n.Message.Events[i].Time.Sub(r.Published))
		}
	})
	v := &TraceView{
		Source: "account", Client: tracepage.SanitizeText(r.Root.Message.Ingress().Name), Duration: float64(took) / float64(time.Millisecond),
		Time: jsonSafeTime(r.Published), Account: tracepage.SanitizeText(m.account), Subject: tracepage.SanitizeText(r.Subject),
		Server: serverName(r.Root.Message.Server.Name), Text: c.Text.String(), Lost: c.Lost, Errors: c.Errors, Servers: c.Servers, Status: c.Status,
	}
	if len(c.Text) > 1 {
		v.Parts = c.Text
	}
	if m.result != nil {
		v.addResult(m.result)
	}
	if c.Took > 0 {
		v.Duration = float64(c.Took) / float64(time.Millisecond)
	}
	return v
}

// jsonSafeTime returns t, or the zero time if JSON cannot represent t. Otherwise any client could make the encoding of
// the whole view fail, by forging a trace with such a time.
func jsonSafeTime(t time.Time) time.Time {
	if _, err := t.MarshalJSON(); err != nil {
		return time.Time{}
	}
	return t
}

// root returns the tree of the message's traces.
func (m *tracedMessage) root() *link.Node {
	if m.sample != nil {
		return m.sample
	}
	return m.collector.Root()
}

// report returns the data from which the message's trace page is rendered.
func (m *tracedMessage) report() *tracepage.Report {
	root := m.root()
	in := root.Message.Ingress()
	return &tracepage.Report{
		Root: root, Subject: in.Subject, Size: root.Message.Request.Size, Delivered: true, Published: in.Time, InIframe: true, Response: m.response,
	}
}

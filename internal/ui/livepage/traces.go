package livepage

import (
	"bytes"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/ui/tracepage"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Limits of the traces on a page: messages in memory, and traces that servers may send between two
// views.
const (
	maxTraced       = 200
	maxTraceBytes   = 64 << 10 // also after decompression
	maxWaitingTrace = 1000

	// maxTraceMemory bounds, in bytes, each of: the traces that wait to be decoded, those that wait
	// for their message, and the messages.
	maxTraceMemory = 8 << 20
)

// TraceView is a traced message.
type TraceView struct {
	ID      int       `json:"id"`
	Time    time.Time `json:"time"`
	Account string    `json:"account"`
	Subject string    `json:"subject"`
	Server  string    `json:"server"`  // where it came in
	Text    string    `json:"text"`    // the result
	Lost    bool      `json:"lost"`    // some receiver did not get it
	Errors  []string  `json:"errors"`  // why not, in a word or two each
	Servers []string  `json:"servers"` // on its path
}

// traces are the latest traced messages.
type traces struct {
	mu      sync.Mutex // guards the fields below
	waiting []rawTrace
	bytes   int    // of waiting
	early   []part // whose previous server's part has not come yet
	last    int    // id
	list    []*traced
}

// rawTrace is one server's trace of a message.
type rawTrace struct {
	account, encoding string
	body              []byte
}

// part is one server's trace of a message, decoded.
type part struct {
	account string
	context string // the traceparent header, by which the parts of a message belong together
	message *trace.Message
	bytes   int // of memory
	views   int // that it has waited for
}

// traced is one message.
type traced struct {
	id               int
	account, context string
	parts            map[string]*trace.Message // by hop, "" for the first server
	collector        link.Collector
	bytes            int        // of memory
	view             *TraceView // nil until all servers have reported it
}

// awaits reports whether a part belongs to this message and is missing. A program may send several
// messages with one traceparent, so the part has to be of a hop that the previous server reported.
func (m *traced) awaits(p *part) bool {
	hop := p.message.Hop()
	if m.context != p.context || m.account != p.account || m.parts[hop] != nil {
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

func (m *traced) addTrace(p *part) {
	m.parts[p.message.Hop()], m.view = p.message, nil
	m.collector.Add(p.message)
	m.bytes += p.bytes
}

// contextOf returns the traceparent header, whose name may be written in any way.
func contextOf(m *trace.Message) string {
	for name, values := range m.Request.Header {
		if strings.EqualFold(name, "traceparent") && len(values) > 0 {
			return values[0]
		}
	}
	return ""
}

// receive queues a server's trace, which is decoded with the next view.
func (t *traces) receive(account string, body []byte, encoding string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if size := len(body) + len(encoding); size <= maxTraceBytes && len(t.waiting) < maxWaitingTrace && t.bytes+size <= maxTraceMemory {
		t.waiting = append(t.waiting, rawTrace{account, encoding, body})
		t.bytes += size
	}
}

// read decodes a trace. It returns false for anything else, since any client may publish to the
// trace destination. It drops headers: those who see the page may have no permission to receive
// the message.
func (r *rawTrace) read() (part, bool) {
	m, err := trace.ParseLimited(r.body, r.encoding, maxTraceBytes)
	if err != nil {
		return part{}, false
	}
	p, hop := part{account: r.account, context: contextOf(m), message: m}, m.Hop()
	m.Request.Header = map[string][]string{}
	if hop != "" {
		m.Request.Header[trace.HopHeader] = []string{hop}
	}
	p.bytes = m.Memory() + len(p.context)
	return p, p.context != ""
}

// addPart adds a part to the oldest message that lacks it, and reports whether there is one. The part
// of the first server begins a new message.
func (t *traces) addPart(p *part) bool {
	if p.message.Hop() == "" {
		t.last++
		m := &traced{id: t.last, account: p.account, context: p.context, parts: make(map[string]*trace.Message)}
		m.addTrace(p)
		t.list = append(t.list, m)
		if len(t.list) > maxTraced {
			t.list = slices.Delete(t.list, 0, 1)
		}
		return true
	}
	i := slices.IndexFunc(t.list, func(m *traced) bool { return m.awaits(p) })
	if i >= 0 {
		t.list[i].addTrace(p)
	}
	return i >= 0
}

// assignParts adds all new parts to their messages. A part that came before that of the previous
// server is tried again for a few views.
func (t *traces) assignParts() {
	const maxViews = 3
	parts, room := t.early, maxTraceMemory
	for i := range parts {
		room -= parts[i].bytes
	}
	for _, r := range t.waiting {
		if p, ok := r.read(); ok && p.bytes <= room {
			parts, room = append(parts, p), room-p.bytes
		}
	}
	t.waiting, t.bytes = nil, 0
	for before := -1; before != len(parts); {
		before = len(parts)
		parts = slices.DeleteFunc(parts, func(p part) bool { return t.addPart(&p) })
	}
	for i := range parts {
		parts[i].views++
	}
	t.early = slices.DeleteFunc(parts, func(p part) bool { return p.views > maxViews })
	t.forgetOldest()
}

// forgetOldest removes the oldest messages until the others fit into maxTraceMemory.
func (t *traces) forgetOldest() {
	room := maxTraceMemory
	for i, m := range slices.Backward(t.list) {
		if room -= m.bytes; room < 0 {
			t.list = slices.Delete(t.list, 0, i+1)
			return
		}
	}
}

// view returns the messages whose parts are complete, the latest one first.
func (t *traces) view() []TraceView {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.assignParts()
	views := []TraceView{}
	for _, of := range slices.Backward(t.list) {
		if of.view == nil && of.collector.Complete() {
			of.view = of.conclude()
		}
		if of.view != nil {
			views = append(views, *of.view)
		}
	}
	return views
}

// conclude returns the message as the page lists it.
func (m *traced) conclude() *TraceView {
	r := m.report()
	c := tracepage.Conclude(r)
	return &TraceView{
		ID: m.id, Time: r.Published, Account: tracepage.Clean(m.account), Subject: tracepage.Clean(r.Subject),
		Server: tracepage.Clean(r.Root.Message.Server.Name), Text: c.Text, Lost: c.Lost, Errors: c.Errors, Servers: c.Servers,
	}
}

// report returns what the page of the trace shows.
func (m *traced) report() *tracepage.Report {
	root := m.collector.Root()
	in := root.Message.Ingress()
	return &tracepage.Report{
		Root: root, Subject: in.Subject, Size: root.Message.Request.Size, Delivered: true, Published: in.Time, Framed: true,
	}
}

var errForgotten = errors.New("this trace is no longer available: newer ones have replaced it")

// writePage writes the page of a trace.
func (t *traces) writePage(page *bytes.Buffer, id string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(t.list, func(m *traced) bool { return strconv.Itoa(m.id) == id })
	if i < 0 || !t.list[i].collector.Complete() {
		return errForgotten
	}
	return tracepage.HTML(page, t.list[i].report())
}

// serveTrace serves the page of a trace, for the frame of the live page.
func (h *hub) serveTrace(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	l := h.loop
	h.mu.Unlock()
	var page bytes.Buffer
	err := errForgotten
	if l != nil {
		err = l.traces.writePage(&page, r.URL.Query().Get("id"))
	}
	writeFramed(w, &page, err)
}

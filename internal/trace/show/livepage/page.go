package livepage

import (
	"embed"
	"fmt"
	"net/http"
	"path"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/flowmap"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// assets are the files of the page, which browsers load as they are.
//
//go:embed assets
var assets embed.FS

// contentTypes lists the types of the assets. Package mime is not used, because its answers depend on the machine.
var contentTypes = map[string]string{".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}

// MonitorPoller requests monitoring pages, such as STATSZ, from all servers of the system.
type MonitorPoller interface {
	// Ask sends a request for each monitoring page in pages, which maps page names to request options. The options
	// are sent as JSON.
	Ask(pages map[string]any) error
	// Close stops receiving responses.
	Close()
}

// NewMonitorPollerFunc creates a MonitorPoller. The poller calls receive with each response and the name of the
// monitoring page that the response belongs to.
type NewMonitorPollerFunc func(receive func(page string, body []byte)) (MonitorPoller, error)

// TraceWatcher calls receive for each trace message sent to an account's configured trace destination, until stop is
// called.
type TraceWatcher func(receive func(account string, body []byte, encoding string)) (stop func(), err error)

// SampleWatcher calls receive with each result of the standing watches, a watch.Result in JSON, and with the lifecycle
// events of their messages, until stop is called.
// The receive function does not retain its argument. [D-26]
type SampleWatcher func(receive func(result []byte)) (stop func(), err error)

// ErasureCheck reports whether a message may have been erased since it was published. id is its Nats-Msg-Id, and result
// that of its watch; both may be empty. [I-46]
type ErasureCheck func(account, subject, id string, published time.Time, result []byte) bool

// FlowReporter returns the flows of all servers.
type FlowReporter func(flows.Query) (*flows.Report, error)

// System holds the functions through which the live page gets its data.
type System struct {
	StartSurvey  NewMonitorPollerFunc // polls the monitoring endpoints
	Watch        TraceWatcher         // receives trace messages
	WatchSamples SampleWatcher        // receives the results of standing watches
	Trace        Tracer               // traces a message for the Explain form
	Find         Finder               // searches the streams for the search's form
	Flows        FlowReporter         // may be nil
	IsErased     ErasureCheck         // may be nil
}

// sendTimeout is the timeout for writing one view to a browser.
const sendTimeout = 10 * time.Second

// Handlers returns the page's HTTP handlers, keyed by URL path. The host argument is the address that the server
// listens on.
func Handlers(host string, s System) map[string]http.Handler {
	h := &viewBroadcaster{system: s}
	lookups, searches := make(lookupSlots, maxConcurrentLookups), make(lookupSlots, maxConcurrentSearches)
	reports := make(lookupSlots, maxConcurrentLookups)
	forms := make(chan struct{}, maxConcurrentForms)
	handlers := map[string]http.Handler{
		"/ui":          &requestGuard{host: host, next: http.HandlerFunc(redirectWithSlash)},
		"/ui/events":   &requestGuard{host: host, next: http.HandlerFunc(h.serveEvents)},
		"/ui/map":      &requestGuard{host: host, next: serveLookup(reports, h.lookUpMap)},
		"/ui/flow":     &requestGuard{host: host, next: serveLookup(reports, h.lookUpFlow)},
		"/ui/map.css":  &requestGuard{host: host, next: http.HandlerFunc(serveMapStyle)},
		"/ui/trace":    &requestGuard{host: host, next: h.serveTrace(lookups)},
		"/ui/search":   &requestGuard{host: host, next: serveLookup(searches, h.lookUpSearch)},
		"/ui/drop":     &requestGuard{host: host, next: serveLookup(lookups, h.lookUpDrop)},
		"/ui/consumer": &requestGuard{host: host, next: serveLookup(lookups, h.lookUpConsumer)},
		"/ui/where":    &requestGuard{host: host, postOnly: true, next: &formHandler{forms, s.writeTrace, tracepage.ContentSecurityPolicy()}},
		"/ui/find":     &requestGuard{host: host, postOnly: true, next: &formHandler{forms, s.writeFound, textPolicy}},
	}
	files, _ := assets.ReadDir("assets") // the directory is embedded, so it exists
	for _, file := range files {
		address, kind := "/ui/"+file.Name(), path.Ext(file.Name())
		if kind == ".html" {
			address = "/ui/"
		}
		handlers[address] = &requestGuard{host: host, anyOrigin: kind == ".js", next: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", contentTypes[kind]+"; charset=utf-8")
			http.ServeFileFS(w, r, assets, "assets/"+file.Name())
		})}
	}
	return handlers
}

func serveMapStyle(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/css; charset=utf-8")
	fmt.Fprint(w, flowmap.Style)
}

// redirectWithSlash redirects /ui to /ui/. The redirect is relative, so that it keeps any base path.
func redirectWithSlash(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Location", "ui/")
	w.WriteHeader(http.StatusFound)
}

// serveEvents streams each new view to a browser as a server-sent event, until the browser disconnects.
func (h *viewBroadcaster) serveEvents(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodHead {
		return
	}
	l, err := h.addListener()
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer h.removeListener(l)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // keeps nginx from buffering the events
	out := http.NewResponseController(w)
	for {
		view, next := l.latest()
		if view != nil {
			if err := out.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
				return
			}
			if _, err := fmt.Fprintf(w, "data: %s\n\n", view); err != nil {
				return
			}
		}
		if err := out.Flush(); err != nil {
			return
		}
		select {
		case <-next:
		case <-r.Context().Done():
			return
		}
	}
}

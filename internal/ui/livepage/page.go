package livepage

import (
	_ "embed"
	"fmt"
	"net/http"
	"time"

	"github.com/midge-nats/midge/internal/ui/tracepage"
)

// The files of the page.
var (
	//go:embed page.html
	pageHTML string
	//go:embed page.css
	pageCSS string
	//go:embed page.js
	pageJS string
)

// Survey requests monitoring pages, such as STATSZ, from all servers of the system.
type Survey interface {
	// Ask sends a request for each monitoring page in pages, which maps page names to request options. The options
	// are sent as JSON.
	Ask(pages map[string]any) error
	// Close ends the survey.
	Close()
}

// SurveyStarter starts a Survey. The survey calls receive with each response and the name of the monitoring page that the
// response belongs to.
type SurveyStarter func(receive func(page string, body []byte)) (Survey, error)

// Watcher calls receive for each trace message sent to an account's configured trace destination, until stop is
// called.
type Watcher func(receive func(account string, body []byte, encoding string)) (stop func(), err error)

// System holds the functions through which the live page gets its data.
type System struct {
	StartSurvey SurveyStarter // polls the monitoring endpoints
	Watch       Watcher       // receives trace messages
	Trace       Tracer        // traces a message for the trace form
}

// sendTimeout is the timeout for writing one view to a browser.
const sendTimeout = 10 * time.Second

// Handlers returns the page's HTTP handlers, keyed by URL path. The host argument is the address that the server
// listens on.
func Handlers(host string, s System) map[string]http.Handler {
	h := &hub{startSurvey: s.StartSurvey, watch: s.Watch}
	file := func(kind, text string) http.Handler {
		return &requestGuard{host: host, next: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", kind+"; charset=utf-8")
			fmt.Fprint(w, text)
		})}
	}
	return map[string]http.Handler{
		"/ui":          &requestGuard{host: host, next: http.HandlerFunc(redirectWithSlash)},
		"/ui/":         file("text/html", pageHTML),
		"/ui/page.css": file("text/css", tracepage.Style()+pageCSS),
		"/ui/page.js":  file("text/javascript", pageJS),
		"/ui/events":   &requestGuard{host: host, next: http.HandlerFunc(h.serveEvents)},
		"/ui/trace":    &requestGuard{host: host, next: http.HandlerFunc(h.serveTrace)},
		"/ui/where":    &requestGuard{host: host, postOnly: true, next: newTraceFormHandler(s.Trace)},
	}
}

// redirectWithSlash redirects /ui to /ui/. The redirect is relative, so that it keeps any base path.
func redirectWithSlash(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Location", "ui/")
	w.WriteHeader(http.StatusFound)
}

// serveEvents streams each new view to a browser as a server-sent event, until the browser disconnects.
func (h *hub) serveEvents(w http.ResponseWriter, r *http.Request) {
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

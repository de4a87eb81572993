package network

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/ui/livepage"
)

// livePage is the live page of a server.
type livePage struct {
	t      *testing.T
	events http.Handler
}

func (n *node) newLivePage() livePage {
	survey := func(receive func(string, []byte)) (livepage.MonitorPoller, error) { return n.server.NewSurvey(receive) }
	system := livepage.System{StartSurvey: survey, Watch: n.server.WatchTraces, WatchSamples: n.server.WatchSamples}
	return livePage{n.t, livepage.Handlers(n.ip, system)["/ui/events"]}
}

// eventRecorder is a recorder with the write deadline that the page's events need.
type eventRecorder struct{ *httptest.ResponseRecorder }

func (eventRecorder) SetWriteDeadline(time.Time) error { return nil }

// open keeps the page open for a second, and returns its last view.
func (p livePage) open() (v livepage.View) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), time.Second)
	defer cancel()
	w := eventRecorder{httptest.NewRecorder()}
	p.events.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/ui/events", nil))
	events := bytes.Split(w.Body.Bytes(), []byte("\n\ndata: "))
	if err := json.Unmarshal(bytes.TrimPrefix(events[len(events)-1], []byte("data: ")), &v); err != nil {
		p.t.Fatalf("%v in %s", err, w.Body)
	}
	return v
}

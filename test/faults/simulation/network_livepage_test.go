package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/show/livepage"
)

// livePage is the live page of a server.
type livePage struct {
	t        *testing.T
	handlers map[string]http.Handler
}

func (n *node) newLivePage() livePage {
	survey := func(receive func(string, []byte)) (livepage.MonitorPoller, error) { return n.server.NewSurvey(receive) }
	system := livepage.System{StartSurvey: survey, Watch: n.server.WatchTraces, WatchSamples: n.server.FollowSamples, Flows: n.server.Flows}
	return livePage{n.t, livepage.Handlers(n.ip, system)}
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
	p.handlers["/ui/events"].ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/ui/events", nil))
	events := bytes.Split(w.Body.Bytes(), []byte("\n\ndata: "))
	if err := json.Unmarshal(bytes.TrimPrefix(events[len(events)-1], []byte("data: ")), &v); err != nil {
		p.t.Fatalf("%v in %s", err, w.Body)
	}
	return v
}

func (p livePage) get(path, query string, into any) {
	p.t.Helper()
	w := httptest.NewRecorder()
	p.handlers[path].ServeHTTP(w, httptest.NewRequestWithContext(p.t.Context(), http.MethodGet, "http://localhost"+path+"?"+query, nil))
	if err := json.Unmarshal(w.Body.Bytes(), into); err != nil || w.Code != http.StatusOK {
		p.t.Fatalf("%v in %s", err, w.Body)
	}
}

// listFindings returns the findings that the page raises.
func (p livePage) listFindings() []livepage.Finding {
	p.t.Helper()
	var m livepage.MapView
	p.get("/ui/map", "", &m)
	if m.Findings == nil {
		p.t.Fatalf("no findings in %+v", m)
	}
	return slices.DeleteFunc(m.Findings, func(f livepage.Finding) bool { return f.IsApart })
}

// A route that ends with unwritten messages of the system account needs no attention. That happens in a healthy
// cluster, when two servers have dialed each other at once.
func TestUnwrittenSystemMessagesNeedNoAttention(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		from, to := c.nodes[0], c.nodes[1]
		publisher := from.asUser("admin").client
		testutil.Must(to.asUser("admin").client.SubscribeSync("news"))
		time.Sleep(2 * time.Minute) // the page looks back for one
		from.slowWrite.Store(new("news"))
		for range 10 {
			testutil.Check(t, publisher.Publish("news", nil))
		}
		time.Sleep(time.Microsecond)
		c.net.ResetConns(simnet.PairOf(from.ip, to.ip))
		time.Sleep(10 * time.Second)
		if page := from.getPage("/dropz").Body.String(); !strings.Contains(page, "link_down") {
			t.Fatalf("nothing was dropped: %s", page)
		}
		if findings := from.newLivePage().listFindings(); len(findings) > 0 {
			t.Errorf("the findings are %+v", findings)
		}
	})
}

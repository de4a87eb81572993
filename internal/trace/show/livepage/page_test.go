package livepage

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/show/finder"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// fakeSystem is a fake system of servers that responds to surveys immediately, with fixed responses.
type fakeSystem struct {
	responses map[string][]string // by page

	mu          sync.Mutex // guards the fields below
	openSurveys int        // number of open surveys
	askCalls    int
	closed      chan struct{} // gets a value for each survey that ends
}

type survey struct {
	*fakeSystem
	receive func(page string, body []byte)
}

func (s *fakeSystem) startSurvey(receive func(page string, body []byte)) (MonitorPoller, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.openSurveys++
	return &survey{s, receive}, nil
}

func (s *survey) Ask(pages map[string]any) error {
	s.mu.Lock()
	s.askCalls++
	s.mu.Unlock()
	for page := range pages {
		for _, a := range s.responses[page] {
			s.receive(page, []byte(a))
		}
	}
	return nil
}

func (s *survey) Close() {
	s.mu.Lock()
	s.openSurveys--
	s.mu.Unlock()
	s.closed <- struct{}{}
}

// noopWatcher is a TraceWatcher that never receives a trace, as if no account had a trace destination.
func noopWatcher(func(string, []byte, string)) (func(), error) { return func() {}, nil }

// noSamples is a SampleWatcher for a system without standing watches.
func noSamples(func([]byte)) (func(), error) { return func() {}, nil }

// serve starts an HTTP server with the live page at /ui/, and returns the page's URL.
func serve(t *testing.T, source NewMonitorPollerFunc) string {
	t.Helper()
	return serveWithTracer(t, source, func(context.Context, Login, string) (*tracepage.Report, error) {
		return nil, errors.New("nobody traces")
	})
}

// serveWithTracer is like serve, but uses the given Tracer for the trace form.
func serveWithTracer(t *testing.T, source NewMonitorPollerFunc, trace Tracer) string {
	t.Helper()
	mux := http.NewServeMux()
	for path, h := range Handlers("broker.example.com", System{StartSurvey: source, Watch: noopWatcher, WatchSamples: noSamples, Trace: trace}) {
		if path == "/ui/" {
			path += "{$}"
		}
		mux.Handle(path, h)
	}
	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)
	return srv.URL + "/ui/"
}

// listen subscribes to the page's server-sent events until stop is called. next returns the next view.
func listen(t *testing.T, url string) (next func() *View, stop func()) {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"events", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stop(); resp.Body.Close() })
	if kind := resp.Header.Get("Content-Type"); resp.StatusCode != http.StatusOK || kind != "text/event-stream" {
		t.Fatalf("the events are %s of type %q", resp.Status, kind)
	}
	lines := bufio.NewReader(resp.Body)
	return func() *View {
		t.Helper()
		for {
			line, err := lines.ReadString('\n')
			if err != nil {
				t.Fatal(err)
			}
			if text, ok := strings.CutPrefix(line, "data: "); ok {
				v := new(View)
				if err := json.Unmarshal([]byte(text), v); err != nil {
					t.Fatal(err)
				}
				return v
			}
		}
	}, stop
}

// Cross-site requests are refused. A browser that can reach the server also runs pages of other web sites, which must
// not be able to use the live page.
func TestCrossSiteRequestsAreRefused(t *testing.T) {
	url := serve(t, (&fakeSystem{closed: make(chan struct{}, 1)}).startSurvey)
	own := strings.TrimSuffix(strings.TrimPrefix(url, "http://"), "/ui/")
	for name, c := range map[string]struct {
		method, host string
		headers      map[string]string
		want         int
	}{
		"by address":                      {want: 200},
		"by address of version 6":         {host: "[::1]:8222", want: 200},
		"by localhost":                    {host: "localhost:8222", want: 200},
		"by a name of this network":       {host: "broker:8222", want: 200},
		"by the configured name":          {host: "Broker.example.com:8222", want: 200},
		"by a name that leads here":       {host: "evil.example:8222", want: 403},
		"by a name that begins like ours": {host: "broker.example.com.evil.example", want: 403},
		"by a number and a name":          {host: "127.0.0.1.evil.example", want: 403},
		"without a name":                  {host: ":8222", want: 403},
		"from the page itself":            {headers: map[string]string{"Origin": "http://" + own, "Sec-Fetch-Site": "same-origin"}, want: 200},
		"from another page":               {headers: map[string]string{"Origin": "https://evil.example"}, want: 403},
		"from a file":                     {headers: map[string]string{"Origin": "null"}, want: 403},
		"from another port":               {headers: map[string]string{"Origin": "http://127.0.0.1:1"}, want: 403},
		"through a proxy with TLS":        {headers: map[string]string{"Origin": "https://ops.example", "Sec-Fetch-Site": "same-origin"}, want: 200},
		"through a proxy without TLS":     {headers: map[string]string{"Origin": "http://ops.example", "X-Forwarded-Host": "ops.example, inner"}, want: 200},
		"another page through a proxy":    {headers: map[string]string{"Origin": "http://evil.example", "X-Forwarded-Host": "ops.example"}, want: 403},
		"from a sibling site":             {headers: map[string]string{"Origin": "https://" + own, "Sec-Fetch-Site": "same-site"}, want: 403},
		"rebound, posing as a proxy":      {host: "evil.example", headers: map[string]string{"X-Forwarded-Host": "localhost"}, want: 403},
		"typed":                           {headers: map[string]string{"Sec-Fetch-Site": "none", "Sec-Fetch-Mode": "navigate"}, want: 200},
		"by a link": {headers: map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate",
			"Sec-Fetch-Dest": "document"}, want: 200},
		"in a frame": {headers: map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate",
			"Sec-Fetch-Dest": "iframe"}, want: 403},
		"as a script": {headers: map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "no-cors"}, want: 403},
		"to write":    {method: http.MethodPost, want: 405},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := http.NewRequestWithContext(t.Context(), c.method, url, nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Host = c.host
			for k, v := range c.headers {
				r.Header.Set(k, v)
			}
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if resp.StatusCode != c.want {
				t.Errorf("status %d, want %d", resp.StatusCode, c.want)
			}
			h := resp.Header
			if !strings.HasPrefix(h.Get("Content-Security-Policy"), "default-src 'none'") || h.Get("Set-Cookie") != "" ||
				h.Get("Access-Control-Allow-Origin") != "" {
				t.Errorf("headers %v", h)
			}
		})
	}
}

// The view shows two servers, the route between them, a slow client and a stream with a backlog. All open pages share
// one survey.
func TestAllListenersShareOneView(t *testing.T) {
	const a, b = `{"server": {"id": "A", "name": "east-1", "cluster": "EAST", "ver": "2.15.4"}, `, `{"server": {"id": "B", ` +
		`"name": "east-2\u202e", "cluster": "EAST"}, `
	s := &fakeSystem{closed: make(chan struct{}, 1), responses: map[string][]string{
		"STATSZ": {a + `"statsz": {"connections": 3, "slow_consumers": 1}}`, b + `"statsz": {"connections": 1}}`, "no JSON", `{"server": {}}`},
		"ROUTEZ": {a + `"data": {"routes": [{"remote_id": "B", "rtt": "1.5ms", "pending_size": 50000}, {"remote_id": "B", "rtt": "1ms"}]}}`,
			b + `"data": {"routes": [{"remote_id": "A", "rtt": "2ms", "pending_size": 30000}]}}`},
		"CONNZ": {a + `"data": {"connections": [{"cid": 7, "name": "<b>report</b>", "pending_bytes": 900}, {"cid": 8}]}}`},
		"JSZ": {a + `"data": {"account_details": [{"name": "SHOP", "stream_detail": [{"name": "ORDERS", "state": {"messages": 9},
			"consumer_detail": [{"name": "idle"}, {"name": "packer", "num_pending": 5, "num_ack_pending": 2}]}]}]}}`},
		"DROPZ": {a + `"data": {"accounts": [{"name": "SHOP", "dropped": {"no_interest": 2, "of_2030": 1}, "last": {"no_interest": [
			{"time": "2026-12-20T09:30:01Z", "subject": "orders.old", "from": {"kind": "Client", "cid": 7}}]}}]}}`,
			b + `"data": {"accounts": [{"name": "SHOP", "dropped": {"no_interest": 3}, "last": {"no_interest": [
			{"time": "2026-12-20T09:30:02Z", "subject": "orders.new", "from": {"kind": "Client", "cid": 8, "name": "shop"}}]}}]}}`},
	}}
	url := serve(t, s.startSurvey)
	next, leave := listen(t, url)
	other, leaveToo := listen(t, url)
	v := next()
	if len(v.Servers) != 2 || v.Servers[0].Clients != 3 || v.Servers[0].Slow != 1 || v.Servers[1].Name != "east-2\ufffd" {
		t.Errorf("servers %+v", v.Servers)
	}
	if len(v.Links) != 1 || v.Links[0] != (LinkView{0, 1, kindRoute, 2, 80000, v.Links[0].Forward, v.Links[0].Back}) {
		t.Errorf("links %+v", v.Links)
	}
	if c := v.Clients[0]; c.Server != "east-1" || c.Name != "<b>report</b>" || c.Pending != 900 {
		t.Errorf("clients %+v", v.Clients)
	}
	if len(v.Streams) != 1 || v.Streams[0].Waiting != 7 || v.Streams[0].Consumers[0] != (ConsumerView{
		Name: "packer", Pending: 5, Unacked: 2, Cause: causeUnknown, Address: "consumers/SHOP/ORDERS/packer",
	}) {
		t.Errorf("streams %+v", v.Streams)
	}
	if len(v.Drops) != 2 || v.Drops[0].Messages != 5 || v.Drops[0].Text != "nobody subscribes to it" || v.Drops[1].Reason != "of_2030" {
		t.Errorf("lost messages %+v", v.Drops)
	} else if last := v.Drops[0].Last; len(last) != 2 || last[0].Subject != "orders.new" || last[0].From != "shop" || last[1].From != "Client 7" {
		t.Errorf("the last lost messages are %+v", last)
	}
	if w := other(); len(w.Servers) != 2 {
		t.Errorf("the other page has servers %+v", w.Servers)
	}
	s.mu.Lock()
	if s.openSurveys != 1 {
		t.Errorf("%d surveys are open for two pages", s.openSurveys)
	}
	s.mu.Unlock()
	leave()
	leaveToo()
	<-s.closed // the survey ends when the last page is closed
}

// At most maxListeners pages may be open. If the survey cannot be started, the server responds with status 503.
func TestListenersAreLimited(t *testing.T) {
	s := &fakeSystem{closed: make(chan struct{}, 1)}
	h := &viewBroadcaster{system: System{StartSurvey: s.startSurvey, Watch: noopWatcher, WatchSamples: noSamples}}
	var open []*pollLoop
	for range maxListeners {
		l, err := h.addListener()
		if err != nil {
			t.Fatal(err)
		}
		open = append(open, l)
	}
	if _, err := h.addListener(); !errors.Is(err, errTooManyListeners) {
		t.Errorf("one page too many gets %v", err)
	}
	for _, l := range open {
		h.removeListener(l)
	}
	<-s.closed
	if h.loop != nil {
		t.Error("the loop is still there")
	}
	broken := errors.New("no system account")
	url := serve(t, func(func(string, []byte)) (MonitorPoller, error) { return nil, broken })
	resp, err := http.Get(url + "events")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("without a system account the response is %s", resp.Status)
	}
}

// Empty lists in a view are encoded as [] and never as null, because the page's script expects lists. The test covers
// the view before any server has responded, and the view of a standalone server.
func TestEmptyListsAreNotNull(t *testing.T) {
	var none, one responseInbox
	one.add("STATSZ", []byte(`{"server": {"id": "A", "name": "alone"}, "statsz": {}}`))
	one.add("JSZ", []byte(`{"server": {"id": "A", "name": "alone"}, "data": {"account_details": [{"stream_detail": [{"name": "S"}]}]}}`))
	one.add("DROPZ", []byte(`{"server": {"id": "A", "name": "alone"}, "data": {"accounts": [{"dropped": {"no_interest": 1}}]}}`))
	for _, in := range []*responseInbox{&none, &one} {
		v := newSystemState().update(in, time.Now())
		v.Traces = new(traceStore).view()
		text, err := json.Marshal(v)
		if err != nil || strings.Contains(string(text), "null") {
			t.Errorf("%v, the view is %s", err, text)
		}
	}
}

// A large system is shown in part, and the page says that there is more.
func TestLargeSystem(t *testing.T) {
	var in responseInbox
	for i := range maxShownServers + 50 {
		in.add("STATSZ", fmt.Appendf(nil, `{"server": {"id": "%d", "name": "n%03d"}, "statsz": {}}`, i, i))
	}
	in.add("JSZ", make([]byte, maxResponseBytes+1))
	v := newSystemState().update(&in, in.responses[0].receivedAt)
	if len(v.Servers) != maxShownServers || len(v.Drawings) != 0 {
		t.Errorf("%d servers and %d drawings are shown", len(v.Servers), len(v.Drawings))
	}
	notes := strings.Join(v.Notes, "\n")
	for _, want := range []string{"200 of 250 servers are shown.", "A drawing shows 40 servers at most", "1 response is left out"} {
		if !strings.Contains(notes, want) {
			t.Errorf("the notes do not say %q:\n%s", want, notes)
		}
	}
}

// The trace form responds with a page for the iframe: either the trace page or an error page.
func TestTraceForm(t *testing.T) {
	url := serveWithTracer(t, (&fakeSystem{}).startSurvey, func(_ context.Context, user Login, subject string) (*tracepage.Report, error) {
		if subject != "orders.new" || user != (Login{User: "shop", Password: "p&q"}) {
			return nil, fmt.Errorf("%q is no subject", subject)
		}
		m := &trace.Message{Events: []trace.Event{{Type: trace.InType, Kind: trace.Client, Name: "me"}}}
		return &tracepage.Report{Root: &link.Node{Message: m}, Subject: subject}, nil
	})
	ask := func(form string, headers ...string) (int, http.Header, string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+"where", strings.NewReader(form))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		for i := 0; i < len(headers); i += 2 {
			r.Header.Set(headers[i], headers[i+1])
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, resp.Header, string(text)
	}
	status, header, text := ask("subject=orders.new&user=shop&password=p%26q")
	if status != http.StatusOK || !strings.Contains(text, "<title>orders.new</title>") ||
		!strings.Contains(header.Get("Content-Security-Policy"), "frame-ancestors 'self'") {
		t.Errorf("status %d, headers %v:\n%s", status, header, text)
	}
	if _, _, text := ask("subject=<script>"); !strings.Contains(text, "&lt;script&gt;") || strings.Contains(text, "<script>") {
		t.Errorf("a wrong subject gets\n%s", text)
	}
	if _, _, text := ask("subject=" + strings.Repeat("a", maxFormBytes)); !strings.Contains(text, "the form cannot be read") {
		t.Errorf("a long form gets\n%s", text)
	}
	if status, _, _ := ask("subject=orders.new", "Origin", "https://evil.example"); status != http.StatusForbidden {
		t.Errorf("a form of another page gets status %d", status)
	}
	if resp, err := http.Get(url + "where?subject=orders.new"); err != nil || resp.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("a GET with the form in its URL gets %v, %v", resp, err)
	} else {
		resp.Body.Close()
	}
}

// A form acts on a secret only if the browser has sent it with TLS, or to its own machine.
func TestFormsRefuseSecretsOverPlainHTTP(t *testing.T) {
	errLogin := errors.New("the form has logged in")
	handlers := Handlers("broker.example.com", System{
		Trace: func(context.Context, Login, string) (*tracepage.Report, error) { return nil, errLogin },
		Find:  func(context.Context, Login, finder.Query) (*finder.Result, error) { return nil, errLogin },
	})
	for _, c := range []struct {
		url, origin, login string
		isAccepted         bool
	}{
		{"http://10.0.0.5:8222", "", "password=p", false},
		{"http://broker.example.com", "http://broker.example.com", "credentials=c", false},
		{"http://127.0.0.1:8222", "http://proxy.example.com", "password=p", false},
		{"https://127.0.0.1:8222", "http://proxy.example.com", "password=p", false},
		{"http://10.0.0.5:8222", "", "user=guest", true},
		{"https://10.0.0.5:8222", "", "password=p", true},
		{"http://10.0.0.5:8222", "https://proxy.example.com", "password=p", true},
		{"http://localhost:8222", "http://localhost:8222", "password=p", true},
		{"http://[::1]:8222", "", "credentials=c", true},
	} {
		for _, path := range []string{"/ui/where", "/ui/find"} {
			r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, c.url+path, strings.NewReader("q=x&"+c.login)), httptest.NewRecorder()
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Sec-Fetch-Site", "same-origin")
			r.Header.Set("Origin", c.origin)
			handlers[path].ServeHTTP(w, r)
			if body := w.Body.String(); strings.Contains(body, errLogin.Error()) != c.isAccepted || strings.Contains(body, "https_port") == c.isAccepted {
				t.Errorf("%+v: %s says %s", c, path, body)
			}
		}
	}
}

// Servers keep their positions in the drawing when a link between them starts to have pending bytes.
func TestPendingBytesDoNotMoveServers(t *testing.T) {
	views := make([]*View, 2)
	for i := range views {
		v := &View{
			Servers: []ServerView{
				{Name: "a-1", Cluster: "A"}, {Name: "a-2", Cluster: "A"}, {Name: "a-3", Cluster: "A"}, {Name: "b-1", Cluster: "B"}, {Name: "b-2", Cluster: "B"},
			},
		}
		v.Links = []LinkView{
			{0, 1, kindRoute, 1, 0, 0, 0}, {0, 2, kindRoute, 1, 0, 0, 0}, {0, 3, kindGateway, 1, 0, 0, 0},
			{1, 2, kindRoute, 1, 0, 0, 0}, {1, 4, kindGateway, 1, 0, 0, 0}, {3, 4, kindRoute, 1, 0, 0, 0},
		}
		if i == 1 { // two links have pending bytes, so they are sorted first
			v.Links = append([]LinkView{{1, 4, kindGateway, 1, 1 << 20, 0, 0}, {1, 2, kindRoute, 1, 1 << 19, 0, 0}},
				v.Links[0], v.Links[1], v.Links[2], v.Links[5])
		}
		v.draw()
		views[i] = v
	}
	if !slices.Equal(views[0].Drawings[0].Boxes, views[1].Drawings[0].Boxes) {
		t.Errorf("the servers move from %v to %v", views[0].Drawings[0].Boxes, views[1].Drawings[0].Boxes)
	}
	if !slices.ContainsFunc(views[1].Drawings[0].Lines, func(l Line) bool { return l.Link == 0 }) {
		t.Error("the gateway that most waits on is not on the drawing")
	}
}

package tracing_test

import (
	"bufio"
	"encoding/json"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/show/livepage"
)

// page is an open live page.
type page struct {
	server harness.Server
	view   atomic.Pointer[livepage.View]
}

// openPage follows the page's events until the test ends. It returns when the page shows numServers servers.
func openPage(t *testing.T, srv harness.Server, numServers int) *page {
	t.Helper()
	resp, err := http.Get(srv.MonitorURL() + "/ui/events")
	check(t, err)
	p, done := &page{server: srv}, make(chan struct{})
	t.Cleanup(func() { resp.Body.Close(); <-done })
	go func() {
		defer close(done)
		lines := bufio.NewScanner(resp.Body)
		for lines.Buffer(nil, 8<<20); lines.Scan(); {
			v := new(livepage.View)
			if text, ok := strings.CutPrefix(lines.Text(), "data: "); ok && json.Unmarshal([]byte(text), v) == nil {
				p.view.Store(v)
			}
		}
	}()
	p.await(t, "all servers are shown", func(v *livepage.View) bool { return len(v.Servers) == numServers })
	return p
}

func (p *page) await(t *testing.T, what string, holds func(*livepage.View) bool) {
	t.Helper()
	harness.WaitUntil(t, what, func() bool {
		v := p.view.Load()
		return v != nil && holds(v)
	})
}

// awaitFindings waits until the map's findings are as holds wants them.
func (p *page) awaitFindings(t *testing.T, what string, holds func([]livepage.Finding) bool) {
	t.Helper()
	var m livepage.MapView
	isDone := false
	defer func() {
		if !isDone {
			t.Logf("the findings are %+v", m.Findings)
		}
	}()
	harness.WaitUntil(t, what, func() bool {
		m = livepage.MapView{}
		harness.GetJSON(t, p.server, "/ui/map", &m)
		return holds(m.Findings)
	})
	isDone = true
}

// awaitFinding waits for a finding that is raised and whose title matches a pattern, and returns it.
func (p *page) awaitFinding(t *testing.T, pattern string) (found livepage.Finding) {
	t.Helper()
	title := regexp.MustCompile(pattern)
	p.awaitFindings(t, "a finding says "+pattern, func(list []livepage.Finding) bool {
		return slices.ContainsFunc(list, func(f livepage.Finding) bool {
			found = f
			return !f.IsApart && title.MatchString(f.Title)
		})
	})
	return found
}

func (p *page) search(t *testing.T, text string) (r livepage.SearchResult) {
	t.Helper()
	harness.GetJSON(t, p.server, "/ui/search?q="+url.QueryEscape(text), &r)
	return r
}

// why waits for a drop with the given reason on a subject, which may have wildcards, and clicks on its "Why?".
func (p *page) why(t *testing.T, subject, reason string) (d livepage.DropDetail) {
	t.Helper()
	var key string
	harness.WaitUntil(t, "a message is dropped as "+reason, func() bool {
		for _, x := range p.search(t, subject).Drops {
			if x.Reason == reason {
				key = x.Key
			}
		}
		return key != ""
	})
	harness.GetJSON(t, p.server, "/ui/drop?key="+key, &d)
	return d
}

func (p *page) consumer(t *testing.T, address string) (d livepage.ConsumerDetail) {
	t.Helper()
	harness.GetJSON(t, p.server, "/ui/consumer?of="+strings.TrimPrefix(address, "consumers/"), &d)
	return d
}

// expectWhy checks that the explanation of a drop has a text about the past and one about the present.
func expectWhy(t *testing.T, d livepage.DropDetail, then, now string) {
	t.Helper()
	if !strings.Contains(d.Then, then) || !strings.HasPrefix(d.Then, "dropped") {
		t.Errorf("the record says %q, want %q", d.Then, then)
	}
	if !strings.Contains(d.Now, now) || (now == "") != (d.Now == "") || strings.Contains(d.Now, os.TempDir()) {
		t.Errorf("about the present the page says %q, want %q", d.Now, now)
	}
}

// find sends the search's form, and returns the answer as text with its markup.
func (p *page) find(t *testing.T, query, user, password string) string {
	t.Helper()
	resp, err := http.PostForm(p.server.MonitorURL()+"/ui/find?"+query, url.Values{"user": {user}, "password": {password}})
	check(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	check(t, err)
	return html.UnescapeString(string(body))
}

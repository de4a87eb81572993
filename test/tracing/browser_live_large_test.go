package tracing_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/show/livepage"
)

// fakeSurvey is a fake livepage.MonitorPoller. It generates the monitoring responses of a supercluster with the given
// number of clusters, and of servers per cluster. Each server has routes within its cluster, and a gateway to the first
// server of every other cluster.
type fakeSurvey struct {
	clusters, servers int
	name              string // prefix of each cluster's name
	receive           func(page string, response []byte)
}

func (g fakeSurvey) Ask(map[string]any) error {
	for i := range g.clusters {
		for j := range g.servers {
			var routes, gateways []string
			for k := range g.servers {
				routes = append(routes, fmt.Sprintf(`{"remote_id": "%d-%d", "rtt": "1ms"}`, i, k))
			}
			for k := range g.clusters {
				if k != i {
					gateways = append(gateways, fmt.Sprintf(`"%d": {"connection": {"name": "%d-0", "rtt": "9ms"}}`, k, k))
				}
			}
			cluster := g.name + string(rune('A'+i))
			for page, said := range map[string]string{
				"STATSZ":   `"statsz": {"connections": 50}`,
				"ROUTEZ":   `"data": {"routes": [` + strings.Join(routes, ",") + `]}`,
				"GATEWAYZ": `"data": {"outbound_gateways": {` + strings.Join(gateways, ",") + `}}`,
				"DROPZ": `"data": {"accounts": [{"name": "SHOP", "dropped": {"slow_consumer": 50}, "last": {"slow_consumer": [
					{"time": "2026-12-20T09:30:00Z", "messages": 50, "to": {"kind": "Client", "name": "report"}}]}}]}`,
			} {
				g.receive(page,
					fmt.Appendf(nil, `{"server": {"id": "%d-%d", "name": %q, "cluster": %q}, %s}`, i, j, fmt.Sprintf("%s-%d", cluster, j+1), cluster, said))
			}
		}
	}
	return nil
}

func (g fakeSurvey) Close() {}

// serveFakeSystem serves the live page of a fake system, and returns its URL.
func serveFakeSystem(t *testing.T, survey fakeSurvey, report livepage.FlowReporter) string {
	mux := http.NewServeMux()
	for path, h := range livepage.Handlers("", livepage.System{
		StartSurvey: func(receive func(string, []byte)) (livepage.MonitorPoller, error) {
			return fakeSurvey{survey.clusters, survey.servers, survey.name, receive}, nil
		},
		Watch:        func(func(string, []byte, string)) (func(), error) { return func() {}, nil },
		WatchSamples: func(func([]byte)) (func(), error) { return func() {}, nil },
		Flows:        report,
	}) {
		mux.Handle(path, h)
	}
	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)
	return srv.URL + "/ui/"
}

// checkManyServers opens the live page for systems of increasing size. The page always lists all servers, but draws
// them only if there are at most 40. Names must be shown as plain text, even if they contain HTML or are in a
// right-to-left script.
func checkManyServers(t *testing.T, b *browser) {
	for _, c := range []struct {
		clusters, servers, drawn int
		name                     string
	}{{3, 3, 9, ""}, {3, 3, 9, `<script>document.title="taken"</script>`}, {3, 3, 9, "القاهرة الجديدة "}, {4, 10, 40, ""}, {4, 50, 0, ""}} {
		page := serveFakeSystem(t, fakeSurvey{clusters: c.clusters, servers: c.servers, name: c.name}, new(fakeFlows).report)
		b.openLive(page, "#/servers", screens[0])
		b.await(`one("#servers")`)
		rows := eval[int](b, `document.querySelectorAll("#servers tr").length`)
		cards := eval[int](b, `document.querySelectorAll(".drawing.wide .card").length`)
		if rows != c.clusters*c.servers || cards != c.drawn {
			t.Errorf("of %d clusters of %d servers %d are listed and %d drawn", c.clusters, c.servers, rows, cards)
		}
		b.await(`document.title === "Servers · midge"`)
		name := fmt.Sprintf("%dx%d-%d", c.clusters, c.servers, len(c.name))
		b.checkLayout(name)
		// Messages that were dropped together with a connection have no recorded subject, but they have a record to
		// explain.
		b.click(`nav [href$="drops"]`)
		b.await(`/^50 messages\s.* to report on /.test(text(".example")) && one(".example .button")`)
		b.openLive(page, "#/servers", liveScreens[2])
		b.click("#servers a")
		b.await(fmt.Sprintf(`text("h1").startsWith(%q) && one("#links")`, c.name+"A-1"))
		b.checkLayout(name + "-server")
	}
}

// checkManyClients opens the live page of a server with ten thousand active clients.
func checkManyClients(t *testing.T, b *browser) {
	const clients = 10_000
	harness.SkipIfFileLimitBelow(t, clients+100)
	srv := harness.StartBinary(t, "ui: true")
	harness.ClientLoad{Clients: clients, MessagesPerSecond: 1000}.Start(t, srv)
	b.openLive(srv.MonitorURL()+"/ui/", "#/clients", screens[0])
	b.await(`text("#state") === "1 server, 10,000 clients" && all("#clients tr").length === 50 && /Of 10,000 clients/.test(text("main"))`)
	b.checkLayout("many-clients")
}

package jetstream_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// health returns the status and the detailed body of /healthz.
func health(t *testing.T, s *server.Server, query string) (code int, text string) {
	t.Helper()
	resp := must[*http.Response](t)(http.Get("http://" + s.MonitorAddr().String() + "/healthz?details=true" + query))
	defer resp.Body.Close()
	var h struct {
		Errors, Notices []struct{ Error string }
	}
	check(t, json.NewDecoder(resp.Body).Decode(&h))
	return resp.StatusCode, fmt.Sprint(h.Errors, h.Notices)
}

// Two servers have served streams independently. When a third connects them, they become one system, and each reaches
// the streams of both.
func TestIndependentSystemsMerge(t *testing.T) {
	t.Parallel()
	config := func() string { return withStreams(t) + harness.Cluster{}.String() }
	a, b := node(t, "A", config()), node(t, "B", config())
	for _, s := range []*server.Server{a, b} {
		_, js := client(t, s, "")
		must[jetstream.Stream](t)(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: s.Name(), Subjects: []string{"s." + s.Name()}}))
		publish(t.Context(), t, js, "s."+s.Name(), "kept")
	}
	node(t, "M", harness.Cluster{Routes: []string{a.ClusterAddr().String(), b.ClusterAddr().String()}}.String())
	for _, s := range []*server.Server{a, b} {
		_, js := client(t, s, "")
		for _, name := range []string{"A", "B"} {
			st := eventually(t, "stream "+name+" is reached from "+s.Name(), func() (jetstream.Stream, error) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				return js.Stream(ctx, name)
			})
			if n := st.CachedInfo().State.Msgs; n != 1 {
				t.Errorf("%s has %d messages", name, n)
			}
		}
	}
}

// A nats-server never becomes a standby, so midge logs a warning when one with JetStream joins its cluster.
func TestWarnsAboutNATSServerWithJetStream(t *testing.T) {
	t.Parallel()
	config := func(name string, routes ...string) string {
		return fmt.Sprintf(`
			server_name: %s
			http: "127.0.0.1:-1"
			jetstream { store_dir: %q }`, name, t.TempDir()) + harness.Cluster{Routes: routes}.String() + accounts
	}
	first := node(t, "FIRST", config("FIRST"))
	_, js := client(t, first, "")
	must[jetstream.Stream](t)(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"}))
	harness.StartNATSServer(t, harness.OldNATS, config("NATS", first.ClusterAddr().String()))
	harness.WaitUntil(t, "the first server complains", func() bool {
		code, text := health(t, first, "")
		return code == http.StatusServiceUnavailable && strings.Contains(text, `on at server "NATS" as well`)
	})
}

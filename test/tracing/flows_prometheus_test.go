package tracing_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const (
	alertsFile    = "../../deploy/prometheus/alerts.yml"
	dashboardFile = "../../deploy/grafana/dashboard.json"
)

func TestAlertsFire(t *testing.T) {
	t.Parallel()
	promtool := harness.RequireTool(t, "promtool")
	for _, args := range [][]string{{"check", "rules", alertsFile}, {"test", "rules", "testdata/alerts_test.yml"}} {
		if out, err := exec.Command(promtool, args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", args[0], err, out)
		}
	}
}

// Each query of the dashboard has a result, and the demo serves each metric and label that an alert uses.
func TestDashboardAndAlertsMatchTheDemo(t *testing.T) {
	t.Parallel()
	promtool, url := harness.RequireTool(t, "promtool"), scrapeDemo(t)
	for _, query := range slices.Concat(dashboardQueries(t), alertSelectors(t)) {
		harness.WaitUpTo(t, 2*time.Minute, "a result for "+query, func() bool {
			out, err := exec.Command(promtool, "query", "instant", url, query).Output()
			return err == nil && strings.Contains(string(out), "=>")
		})
	}
}

// scrapeDemo starts the demo and a Prometheus that scrapes it, and returns the address of that.
func scrapeDemo(t *testing.T) string {
	t.Helper()
	prometheus := harness.RequireTool(t, "prometheus")
	demo := harness.StartCommand(t, "demo", "--keep")
	harness.WaitUpTo(t, 2*time.Minute, "the demo runs", func() bool { return strings.Contains(demo.Stdout(), "Try:") })
	var targets []string
	for _, m := range regexp.MustCompile(`http://(\S+)/metrics`).FindAllStringSubmatch(demo.Stdout(), -1) {
		targets = append(targets, `"`+m[1]+`"`)
	}
	config := filepath.Join(demo.Dir, "prometheus.yml")
	text := fmt.Sprintf("scrape_configs: [{job_name: midge, scrape_interval: 2s, static_configs: [{targets: [%s]}]}]", strings.Join(targets, ", "))
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	address := harness.FreeAddr(t)
	cmd := exec.CommandContext(t.Context(), prometheus, "--config.file", config, "--storage.tsdb.path", t.TempDir(), "--web.listen-address", address)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	return "http://" + address
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// dashboardQueries returns the queries of the panels, with values for the variables of Grafana.
func dashboardQueries(t *testing.T) (queries []string) {
	t.Helper()
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(readFile(t, dashboardFile), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("the dashboard has no panels: %v", err)
	}
	variables := strings.NewReplacer("$account", ".*", "$__rate_interval", "1m")
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, variables.Replace(target.Expr))
		}
	}
	return queries
}

// alertSelectors returns the selectors in the rules. One that is added up by labels must have each of them.
func alertSelectors(t *testing.T) (selectors []string) {
	t.Helper()
	selector := regexp.MustCompile(`(?:by \(([^)]+)\) \((?:rate\()?)?\b((?:midge|gnatsd|jetstream)_\w+|up\b)(\{[^}]+\})?`)
	for _, m := range selector.FindAllStringSubmatch(string(readFile(t, alertsFile)), -1) {
		selectors = append(selectors, m[2]+m[3])
		for label := range strings.FieldsSeq(strings.ReplaceAll(m[1], ",", " ")) {
			selectors = append(selectors, fmt.Sprintf(`%s{%s!=""}`, m[2], label))
		}
	}
	if len(selectors) == 0 {
		t.Fatal("the rules have no selectors")
	}
	return selectors
}

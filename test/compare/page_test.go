package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

const performancePage = "../../docs/reference/performance.md"

var samplePage = markdown(`# Before

<!-- begin: make bench-compare -->

` + tableHeader + `| to one subscriber | 'p1s1-128' | 4/s | 1/s | 444 | 6.0 | |
| **a heading** | | | | | | |
| never measured | 'kv-put' | | | | | |

Measured on 2020-01-01: a against b,
on a small machine.

<!-- end: make bench-compare -->

| after | it |
`)

// markdown turns the quotes of a raw string into backquotes.
func markdown(s string) string { return strings.ReplaceAll(s, "'", "`") }

func TestRowShowsHeadlineFigure(t *testing.T) {
	for want, r := range map[string]metricsByBinary{
		"300/s|100/s|3.0|2.0|":           {"a": {{rate: 300, cpu: 1, memory: 1}}, "b": {{rate: 100, cpu: 2}}},
		"40 µs|20 µs|0.50||0.09 / 12 ms": {"a": {{latency50: 40, latency99: 90}}, "b": {{latency50: 20, latency99: 12_000}}},
		"10 MB (30 resident)|15 MB (20 resident)|1.5||": {
			"a": {{anonymousMemory: 10, memory: 30}}, "b": {{anonymousMemory: 15, memory: 20}},
		},
		"||||": nil,
	} {
		if got := formatFigures(r, "a", "b"); strings.Join(got[:], "|") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestWorkloadsBehindGetRows(t *testing.T) {
	rounds := map[string]int{}
	fake := func(name string, own metricValues) workload {
		return workload{name: name, topology: func(*benchEnv) error { return nil }, load: func(e *benchEnv, _ int) (metricValues, error) {
			if e.binary.name == "b" {
				return metricValues{rate: 10, latency99: 10}, nil
			}
			rounds[name]++
			return own, nil
		}}
	}
	c := command{stdout: io.Discard, stderr: io.Discard}
	c.rounds, c.binaries = 3, []serverBinary{{name: "a"}, {name: "b", version: "B 1"}}
	results := map[string]metricsByBinary{}
	err := c.findWorkloadsBehind(t.Context(), []workload{
		fake("startup", metricValues{rate: 20, latency99: 10}), fake("idle", metricValues{rate: 5, latency99: 10}),
		fake("traced", metricValues{rate: 20, latency99: 11}),
	}, results)
	p := &resultsPage{}
	p.addMissingRows(results)
	if got := c.describeRowsBehind(p.rows, results); err != nil || got != markdown("Behind B 1 in: 'idle' (rate), 'traced' (p99-µs).\n") {
		t.Errorf("%q, %v", got, err)
	}
	if len(p.rows) != 3 || p.rows[0].title != behindHeading || rounds["startup"] != 1 || len(results["idle"]["a"]) != c.rounds {
		t.Errorf("rows %v after the rounds %v", p.rows, rounds)
	}
}

func TestReadmeQuotesTheTable(t *testing.T) {
	p, err := readPage(performancePage)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile("../../README.md")
	if err != nil || !quotedRatio.Match(text) {
		t.Fatalf("the README quotes no ratio: %v", err)
	}
	for _, quote := range quotedRatio.FindAllString(string(text), -1) {
		if want, err := p.updateQuotedRatios(quote); err != nil || quote != want {
			t.Errorf("the README has %s, want %s: %v", quote, want, err)
		}
	}
	if _, err := p.updateQuotedRatios("<!-- ratio unknown -->2"); err == nil {
		t.Error("a ratio that is not in the table was accepted")
	}
}

func TestPageAndReadmeAreRewritten(t *testing.T) {
	var c command
	c.binaries = []serverBinary{{name: "a", version: "A 1"}, {name: "b", version: "B 2"}}
	c.rounds, c.scale = 3, 0.5
	c.pageFile = filepath.Join(t.TempDir(), "page.md")
	c.readmeFile = filepath.Join(t.TempDir(), "readme.md")
	os.WriteFile(c.pageFile, []byte(samplePage), 0o600)
	os.WriteFile(c.readmeFile, []byte("<!-- ratio kv-put -->9"), 0o600)
	results := map[string]metricsByBinary{"kv-put": {"a": {{rate: 6, cpu: 1}}, "b": {{rate: 2, cpu: 4}}}}
	if err := c.savePage(results, time.Now()); err != nil {
		t.Fatal(err)
	}
	page, _ := os.ReadFile(c.pageFile)
	if !strings.Contains(string(page), "`kv-put` | 6/s | 2/s | 3.0 | 4.0 |") ||
		!strings.Contains(string(page), "A 1 against B 2, medians of 3 rounds at scale 0.5") {
		t.Errorf("the page is:\n%s", page)
	}
	if readme, _ := os.ReadFile(c.readmeFile); string(readme) != "<!-- ratio kv-put -->3.0" {
		t.Errorf("the README is %q", readme)
	}
}

func TestBrokenPageIsRefused(t *testing.T) {
	for _, c := range []struct{ old, new, says string }{
		{beginMarker, "", "want a line"},
		{endMarker, "", "want a line"},
		{endMarker, "A remark.\n" + endMarker, "not a row"},
		{"| 444 |", "|", "not a row"},
		{"kv-put", "kv-putt", "no workload"},
	} {
		if _, err := parsePage(strings.Replace(samplePage, c.old, c.new, 1)); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("with %q for %q: %v, want %q", c.new, c.old, err, c.says)
		}
	}
}

// The real page is in the form that a run writes, and its commands select workloads that exist.
func TestPerformancePage(t *testing.T) {
	text, err := os.ReadFile(performancePage)
	if err != nil {
		t.Fatal(err)
	}
	p, err := readPage(performancePage)
	if err != nil {
		t.Fatal(err)
	}
	if p.String() != string(text) {
		t.Errorf("a run would write the same figures as:\n%s", p)
	}
	commands := regexp.MustCompile(`(?:RUN=|-run )'([^']+)'`).FindAllStringSubmatch(string(text), -1)
	if len(commands) == 0 {
		t.Error("the page has no command that selects workloads")
	}
	for _, m := range commands {
		for pattern := range strings.SplitSeq(m[1], "|") {
			if status, _, stderr := invoke(t, "-list", "-run", pattern); status != 0 {
				t.Errorf("%s in %s: %s", pattern, m[0], stderr)
			}
		}
	}
}

package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

const performancePage = "../../docs/reference/performance.md"

var samplePage = markdown(`# Before

<!-- begin: make bench-compare -->

` + tableHeader + `| to one subscriber | 'p1s1-128' | 4/s | 1/s | 444 | 6.0 | 8/s | 50% | 1 µs |
| **a heading** | | | | | | | | |
| never measured | 'kv-put' | | | | | | | |

Measured on 2020-01-01: a against b,
on a small machine.

<!-- end: make bench-compare -->

| after | it |
`)

// markdown turns the quotes of a raw string into backquotes.
func markdown(s string) string { return strings.ReplaceAll(s, "'", "`") }

func TestRowShowsHeadlineFigure(t *testing.T) {
	for want, r := range map[string]metricsByBinary{
		"300/s|100/s|3.0|2.0|1200/s|25%|7 µs": {
			"a": {{rate: 300, cpu: 1, clientCPU: 7, memory: 1}}, "b": {{rate: 100, cpu: 2, clientCPU: 9}}, limitName: {{rate: 1200}},
		},
		"40 µs|20 µs|0.50||10 µs|25%|": {"a": {{latency50: 40, memory: 1}}, "b": {{latency50: 20}}, limitName: {{latency50: 10}}},
		"10 MB|15 MB|1.5||||":          {"a": {{memory: 10}}, "b": {{memory: 15}}},
		"||||||":                       nil,
	} {
		if got := formatFigures(r, "a", "b"); strings.Join(got[:], "|") != want {
			t.Errorf("got %q, want %s", got, want)
		}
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
	p, err := parsePage(string(text))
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

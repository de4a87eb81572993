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

| | workload | rate | processor time per message | run |
|---|---|---|---|---|
| to one subscriber | 'p1s1-128' | 4 | 6 | 1 |
| **a heading** | | | | |
| over TLS | 'tls-128' | 1.5 | 2.5 | 2 |
| requests | 'req-1' | 1.6 | 2.0 | 2 |
| never measured | 'kv-put' | | | |

| run | date | servers | medians of | machine |
|---|---|---|---|---|
| 1 | 2020-01-01 | a against b | rounds 5 | small |
| 2 | 2020-01-02 | c against b | rounds 3 | large |

<!-- end: make bench-compare -->

| after | it |
`)

// markdown turns the quotes of a raw string into backquotes.
func markdown(s string) string { return strings.ReplaceAll(s, "'", "`") }

func TestPartialRunKeepsOtherRows(t *testing.T) {
	p, err := parsePage(samplePage)
	if err != nil {
		t.Fatal(err)
	}
	run := pageRun{"2021-03-04", "d against e", "rounds 1", "odd|name"}
	if !p.set("p1s1-128", 27.4, 0.876, run) || !p.set("req-1", 1.25001, 0, run) || p.set("pub-16", 1, 1, run) {
		t.Error("set is wrong about which rows there are")
	}
	want := strings.NewReplacer(
		"| 4 | 6 | 1 |", "| 27 | 0.88 | 1 |",
		"| 1.6 | 2.0 | 2 |", "| 1.3 | | 1 |",
		"| 1 | 2020-01-01 | a against b | rounds 5 | small |", "| 1 | 2021-03-04 | d against e | rounds 1 | odd/name |",
	).Replace(samplePage)
	if got := p.String(); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestBrokenPageIsRefused(t *testing.T) {
	for _, c := range []struct{ old, new, says string }{
		{beginMarker, "", "want a line"},
		{endMarker, "", "want a line"},
		{endMarker, "A remark.\n" + endMarker, "not a row"},
		{"| 4 | 6 | 1 |", "| 4 | 1 |", "not a row"},
		{"| 4 | 6 | 1 |", "| 4 | 6 | 7 |", "not described"},
		{"| 2 | 2020", "| 1 | 2020", "number of its own"},
		{"req-1", "req-2", "no workload"},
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
		t.Errorf("a run that measures nothing would change the page to:\n%s", p)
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

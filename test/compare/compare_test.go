package main

import (
	"encoding/json"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/midge-nats/midge/test/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// invoke runs the program with a command line.
func invoke(t *testing.T, args ...string) (status int, stdout, stderr string) {
	t.Helper()
	var out, errs strings.Builder
	c := command{stdout: &out, stderr: &errs}
	status = c.run(t.Context(), args)
	return status, out.String(), errs.String()
}

func TestEveryWorkloadRuns(t *testing.T) {
	t.Parallel()
	var o options
	if err := o.addBinary("midge=" + harness.Binary(t)); err != nil {
		t.Fatal(err)
	}
	// Clusters mostly wait for their first election, so more run at once than t.Parallel would allow.
	var running errgroup.Group
	running.SetLimit(4)
	for _, w := range workloads {
		running.Go(func() error {
			t.Run(w.name, func(t *testing.T) { checkWorkload(t, w, o.binaries[0]) })
			return nil
		})
	}
	running.Wait()
}

func checkWorkload(t *testing.T, w workload, b serverBinary) {
	f, err := runWorkload(t.Context(), w, min(w.count, 2), b)
	if err != nil {
		t.Fatal(err)
	}
	if len(f) == 0 && runtime.GOOS == "linux" {
		t.Error("no figures")
	}
	for name, v := range f {
		mayBeZero := name == memory || name == memoryPerItem || name == kernelShare || name == idleCoreShare
		if math.IsNaN(v) || math.IsInf(v, 0) || v <= 0 && !mayBeZero {
			t.Errorf("%s is %v", name, v)
		}
	}
}

// The test compares midge with the minimal server in ./floor, which has no TLS, so the TLS workload fails. That
// workload's row in the page must stay unchanged, while the row of a successful workload is updated.
func TestRunUpdatesOnlyMeasuredRows(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	floor, file, raw := filepath.Join(dir, "floor"), filepath.Join(dir, "page.md"), filepath.Join(dir, "raw.json")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", floor, "./floor").CombinedOutput(); err != nil {
		t.Fatalf("build floor: %v\n%s", err, out)
	}
	if err := os.WriteFile(file, []byte(samplePage), 0o600); err != nil {
		t.Fatal(err)
	}
	status, stdout, stderr := invoke(t, "-bin", "a="+harness.Binary(t), "-bin", "b="+floor, "-page", file, "-json", raw,
		"-run", "^(p1s1-128|fan10-128|tls-128)$", "-rounds", "2", "-scale", "0.001")
	if status != 1 || !strings.Contains(stderr, "tls-128 on b") || !strings.Contains(stderr, "[1/3] p1s1-128, round 2 of 2") {
		t.Errorf("status %d, stderr:\n%s", status, stderr)
	}
	if !strings.Contains(stdout, "fan10-128") || !strings.Contains(stdout, " x") || strings.Contains(stdout, "tls-128") {
		t.Errorf("stdout:\n%s", stdout)
	}

	var results map[string]result
	data, _ := os.ReadFile(raw)
	if err := json.Unmarshal(data, &results); err != nil || len(results) != 2 || len(results["p1s1-128"]["b"]) != 2 {
		t.Fatalf("%v: %s", err, data)
	}
	old, _ := parsePage(samplePage)
	p, err := readPage(file)
	if err != nil {
		t.Fatal(err)
	}
	if len(p.rows) != len(old.rows) || p.before != old.before || p.after != old.after {
		t.Fatalf("the page has become:\n%s", p)
	}
	for i, row := range p.rows {
		if row.workload != "p1s1-128" {
			if row != old.rows[i] {
				t.Errorf("%+v has become %+v", old.rows[i], row)
			}
			continue
		}
		if want := formatFactor(results[row.workload].ratioToBaseline("a", "b", rate)); row.rate != want || want == "" {
			t.Errorf("rate %q, want %q", row.rate, want)
		}
		if r := row.run; r.date <= "2020-01-02" || !strings.HasSuffix(r.servers, " against floor") ||
			r.method != "rounds 2, scale 0.001" || !strings.Contains(r.machine, "cores") {
			t.Errorf("run %+v", r)
		}
	}
}

func TestCommandLine(t *testing.T) {
	t.Parallel()
	midge := "a=" + harness.Binary(t)
	for _, c := range []struct {
		args   []string
		status int
		says   string
	}{
		{[]string{"--help"}, 0, "Example"},
		{[]string{"-list", "-page", performancePage}, 0, "route-128"},
		{nil, 2, "at least one -bin"},
		{[]string{"-bin", "midge"}, 2, "want NAME=PATH"},
		{[]string{"-bin", "a=" + filepath.Join(t.TempDir(), "none")}, 2, "no such file"},
		{[]string{"-bin", midge, "-bin", midge}, 2, "is taken"},
		{[]string{"-bin", midge, "-page", performancePage}, 2, "exactly two"},
		{[]string{"-list", "route"}, 2, "unexpected argument"},
		{[]string{"-rounds", "0"}, 2, "at least 1"},
		{[]string{"-scale", "NaN"}, 2, "-scale must"},
		{[]string{"-run", "("}, 2, "missing closing"},
		{[]string{"-list", "-run", "nothing"}, 1, "no workload matches"},
		{[]string{"-list", "-page", "doc.go"}, 1, "want a line <!--"},
	} {
		if status, stdout, stderr := invoke(t, c.args...); status != c.status || !strings.Contains(stdout+stderr, c.says) {
			t.Errorf("%q: status %d and %q, want %d and %q", c.args, status, stdout+stderr, c.status, c.says)
		}
	}
}

func TestFactorsOfMedians(t *testing.T) {
	r := result{
		"a": {{rate: 900, cpu: 1, memory: 1}, {rate: 10, cpu: 3}, {rate: 30, cpu: 2}},
		"b": {{rate: 5, cpu: 7, memory: 1}, {rate: 15, cpu: 9, memory: 1}},
	}
	for f, want := range map[metric]float64{rate: 3, cpu: 4, memory: 0, latency99: 0} {
		if got := r.ratioToBaseline("a", "b", f); got != want {
			t.Errorf("factor of %s is %v, want %v", f, got, want)
		}
	}
}

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/sync/errgroup"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestMain(m *testing.M) {
	runRelayIfAsked()
	harness.Main(m)
}

// invoke runs the program with a command line.
func invoke(t *testing.T, args ...string) (status int, stdout, stderr string) {
	t.Helper()
	var out, errs strings.Builder
	c := command{stdout: &out, stderr: &errs}
	status = c.run(t.Context(), args)
	return status, out.String(), errs.String()
}

func TestEveryWorkloadRuns(t *testing.T) {
	harness.MarkAsWorkload(t)
	t.Parallel()
	var o options
	if err := o.addBinary("midge=" + harness.Binary(t)); err != nil {
		t.Fatal(err)
	}
	// Clusters mostly wait for their first election, so more run at once than t.Parallel would allow.
	var running errgroup.Group
	running.SetLimit(4)
	for _, w := range plainWorkloads {
		running.Go(func() error {
			t.Run(w.name, func(t *testing.T) { checkWorkload(t, w, o.binaries[0]) })
			return nil
		})
	}
	running.Wait()
}

func TestMQTTWorkloadsRunOnMosquitto(t *testing.T) {
	harness.MarkAsWorkload(t)
	t.Parallel()
	b, err := findMosquitto()
	if err != nil {
		t.Skip("Mosquitto:", err)
	}
	for _, w := range workloads {
		if w.runsOnMosquitto() {
			t.Run(w.name, func(t *testing.T) { checkWorkload(t, w, b) })
		}
	}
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
		mayBeZero := name == memory || name == anonymousMemory || name == memoryPerItem || name == kernelShare || name == idleCoreShare || name == missedAims
		if math.IsNaN(v) || math.IsInf(v, 0) || (v <= 0 && !mayBeZero) {
			t.Errorf("%s is %v", name, v)
		}
	}
}

func TestEveryLimitRuns(t *testing.T) {
	harness.MarkAsWorkload(t)
	t.Parallel()
	for name, limit := range limits {
		if !slices.ContainsFunc(workloads, func(w workload) bool { return w.name == name }) {
			t.Errorf("there is no workload %q", name)
		}
		f, err := runLimit(t.Context(), limit, 0)
		if v := f[rate] + f[latency50] + f[creationTime]; err != nil || !(v > 0) || math.IsInf(v, 0) {
			t.Errorf("%s: %v, %v", name, f, err)
		}
	}
}

func TestRelayCopiesBytesAndAnswersWholeRequests(t *testing.T) {
	type socket struct {
		io.Reader
		io.Writer
	}
	const input = "one two thr"
	var replies, first, second bytes.Buffer
	acks := strings.NewReader("123")
	r := relay{RequestBytes: 4, AwaitedBytes: 1, ReplyBytes: 5}
	err := r.forward(socket{iotest.OneByteReader(strings.NewReader(input)), &replies}, socket{acks, &first}, &second)
	if err != nil || first.String() != input || second.String() != input || replies.Len() != 10 || acks.Len() != 1 {
		t.Errorf("%v: forwarded %q and %q, replied %d bytes, left %d acks", err, &first, &second, replies.Len(), acks.Len())
	}
}

func TestOnlyWholeRunRewritesPages(t *testing.T) {
	harness.MarkAsWorkload(t)
	t.Parallel()
	const sampleReadme = "By <!-- ratio p1s1-128 -->444."
	dir := t.TempDir()
	page := filepath.Join(dir, "page.md")
	readme := filepath.Join(dir, "readme.md")
	raw := filepath.Join(dir, "raw.json")
	os.WriteFile(page, []byte(samplePage), 0o600)
	os.WriteFile(readme, []byte(sampleReadme), 0o600)
	read := func(file string) string {
		text, _ := os.ReadFile(file)
		return string(text)
	}
	run := func(wantStatus int, reference string, args ...string) (stdout string) {
		t.Helper()
		status, stdout, stderr := invoke(t, append(args, "-bin", "a="+harness.Binary(t), "-bin", "b="+reference,
			"-page", page, "-readme", readme, "-json", raw, "-rounds", "2", "-scale", "0.001")...)
		if status != wantStatus {
			t.Fatalf("status %d, stderr:\n%s", status, stderr)
		}
		return stdout
	}

	if stdout := run(0, harness.Binary(t), "-run", "^p1s1-128$"); !strings.Contains(stdout, limitName) {
		t.Errorf("stdout:\n%s", stdout)
	}
	if stdout := run(1, "true"); !strings.Contains(stdout, "repeated: kv-put on b") { // a server that exits at once
		t.Errorf("stdout:\n%s", stdout)
	}
	if read(page) != samplePage || read(readme) != sampleReadme {
		t.Fatalf("a partial or failed run wrote:\n%s\n%s", read(page), read(readme))
	}

	// Two partial runs make a whole one.
	run(0, harness.Binary(t), "-run", "^p1s1-128$")
	if stdout := run(0, harness.Binary(t), "-resume"); strings.Contains(stdout, "p1s1-128") || !strings.Contains(stdout, "kv-put") {
		t.Errorf("stdout:\n%s", stdout)
	}
	var saved savedRun
	if err := json.Unmarshal([]byte(read(raw)), &saved); err != nil || len(saved.Workloads) != 2 || len(saved.Workloads["kv-put"]["b"]) != 2 {
		t.Fatalf("%v: %s", err, read(raw))
	}
	if status, _, stderr := invoke(t, "-bin", "a="+harness.Binary(t), "-json", raw, "-resume"); status != 1 || !strings.Contains(stderr, "has 2 rounds") {
		t.Errorf("resuming with other settings: status %d, stderr:\n%s", status, stderr)
	}
	old, _ := parsePage(samplePage)
	p, err := readPage(page)
	if err != nil || len(p.rows) != len(old.rows) || p.before != old.before || p.after != old.after {
		t.Fatalf("%v: the page has become:\n%s", err, read(page))
	}
	ratio := formatFactor(saved.Workloads["p1s1-128"].ratioToBaseline("a", "b", rate))
	sockets, library := p.rows[0].figures, p.rows[2].figures
	if sockets[ratioColumn] != ratio || library[latencyColumn] == "" || !strings.Contains(p.caption, "2 rounds at scale 0.001") {
		t.Errorf("the page has become:\n%s", p)
	}
	if want := strings.Replace(sampleReadme, "444", ratio, 1); read(readme) != want {
		t.Errorf("the README is %q, want %q", read(readme), want)
	}
}

func TestPacedWorkloadsRun(t *testing.T) {
	harness.MarkAsWorkload(t)
	t.Parallel()
	midge := harness.Binary(t)
	status, stdout, stderr := invoke(t, "-bin", "a="+midge, "-bin", "b="+midge,
		"-run", "^paced-(js-async-1k|streams-200)$", "-rounds", "1", "-scale", "0.0001", "-pace", "20ms")
	if status != 0 || strings.Count(stdout, string(latency999)) != 2 {
		t.Errorf("status %d, stdout:\n%s\nstderr:\n%s", status, stdout, stderr)
	}
}

func TestFailedRoundIsRepeated(t *testing.T) {
	attempts := 0
	w := workload{name: "w", topology: func(*benchEnv) error { return nil }, load: func(*benchEnv, int) (metricValues, error) {
		attempts++
		if attempts < 3 {
			return nil, errors.New("bad luck")
		}
		return metricValues{rate: 1}, nil
	}}
	var stderr strings.Builder
	c := command{stderr: &stderr, repeatedRounds: map[string]int{}}
	f, err := c.runRound(t.Context(), w, 1, serverBinary{name: "b"})
	summary := c.describeRepeatedRounds()
	if err != nil || f[rate] != 1 || !strings.Contains(stderr.String(), "bad luck") || !strings.Contains(summary, "w on b (2)") {
		t.Errorf("%v, %v, %q, %q", f, err, &stderr, summary)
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
		{[]string{"-resume"}, 2, "needs -json"},
		{[]string{"-rounds", "0"}, 2, "at least 1"},
		{[]string{"-pace", "0s"}, 2, "-pace must"},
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
	r := metricsByBinary{
		"a": {{rate: 900, cpu: 1, memory: 1}, {rate: 10, cpu: 3}, {rate: 30, cpu: 2}},
		"b": {{rate: 5, cpu: 7, memory: 1}, {rate: 15, cpu: 9, memory: 1}},
	}
	for f, want := range map[metric]float64{rate: 3, cpu: 4, memory: 0, latency99: 0} {
		if got := r.ratioToBaseline("a", "b", f); got != want {
			t.Errorf("factor of %s is %v, want %v", f, got, want)
		}
	}
}

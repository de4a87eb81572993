package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// midge trace expect compares a recorded path with the current one. It compares who receives the message, and ignores
// the times.
func TestTraceExpect(t *testing.T) {
	_, url := newFakeNATS(t, "2.15.2", bothTraces)
	status, recorded, errs := runTrace(t, url, "foo", "--json")
	if status != 0 {
		t.Fatal(errs)
	}
	dir := t.TempDir()
	write := func(name, text string) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	file := write("foo.json", recorded)
	expect := func(file string, traces ...string) (int, string, string) {
		_, url := newFakeNATS(t, "2.15.2", func(publishedMsg) []string { return traces })
		p := newTestProgram(nil)
		status := p.run([]string{"trace", "expect", file, "--server", url, "--timeout", "200ms"})
		return status, p.out.String(), p.errs.String()
	}
	later := strings.NewReplacer("2026-01-01T00", "2026-02-02T01", `"cid":4`, `"cid":77`)
	if status, out, errs := expect(file, later.Replace(traceOfB), later.Replace(traceOfA)); status != 0 ||
		out != `"foo" takes the path in `+file+": 2 steps\n" {
		t.Errorf("the same path: status %d, stdout %s, stderr %s", status, out, errs)
	}
	const want = "- \"B\": client \"app\" by subscription \"foo\"\n+ \"B\": client \"other\" by subscription \"foo\"\n"
	if status, out, errs := expect(file, traceOfA, strings.ReplaceAll(traceOfB, "app", "other")); status != 1 ||
		errs != "" || !strings.HasSuffix(out, ":\n"+want) {
		t.Errorf("another path: status %d, stdout %s, stderr %s", status, out, errs)
	}
	if status, out, _ := expect(file, traceOfA); status != 1 || !strings.Contains(out, "+ \"B\": This trace event was missing\n") {
		t.Errorf("a silent server: status %d, stdout %s", status, out)
	}
	for text, want := range map[string]string{
		"{}":    "it contains no trace",
		"hello": "invalid character",
		`{"subject":"foo","messages":[` + traceOfA + `]}`: "not all servers had responded",
		`{"subject":"*","messages":[` + traceOfB + `]}`:   "it contains no trace",
	} {
		if status, _, errs := expect(write("wrong.json", text)); status != 1 || !strings.Contains(errs, want) || !strings.Contains(errs, "--json >") {
			t.Errorf("%s: status %d, stderr %s", text, status, errs)
		}
	}
}

// midge trace route aggregates many traces. It shows servers whose traces are sometimes or always missing, and how a
// queue group's messages are distributed.
func TestTraceRoute(t *testing.T) {
	first := strings.Replace(traceOfA, `"hop":"1"}`, `"hop":"1"},{"type":"eg","ts":"2026-01-01T00:00:00Z","kind":2,"name":"SILENT","hop":"2"}`, 1)
	_, url := newFakeNATS(t, "2.15.2", func(p publishedMsg) []string {
		member := "worker-1"
		if p.n%4 == 0 {
			member = "worker-2"
		}
		second := strings.Replace(traceOfB, `"name":"app"`, `"queue":"work","name":"`+member+`"`, 1)
		if p.n%5 == 0 {
			return []string{first}
		}
		return []string{first, second}
	})
	run := func(args ...string) (int, string, string) {
		p := newTestProgram(nil)
		status := p.run(append([]string{"trace", "route", "--server", url, "--timeout", "100ms", "--interval", "1ms"}, args...))
		return status, p.out.String(), p.errs.String()
	}
	status, out, errs := run("foo", "--count", "20")
	if status != 0 {
		t.Fatalf("status %d, stderr %s", status, errs)
	}
	fields := func(start string) string {
		for line := range strings.Lines(out) {
			if f := strings.Fields(line); len(f) > 0 && f[0] == start {
				return strings.Join(f, " ")
			}
		}
		return ""
	}
	for start, want := range map[string]string{
		`"A"`: `"A" client 20 0 %`, `"B"`: `"B" route 20 20 %`, `"SILENT"`: `"SILENT" gateway 20 100 % * *`,
	} {
		if got := fields(start); !strings.HasPrefix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	for _, want := range []string{`20 messages on "foo", only traced`, `queue group "work" by subscription "foo"`, `"worker-1" on "B"`, `"worker-2" on "B"`} {
		if !strings.Contains(out, want) {
			t.Errorf("no %s in\n%s", want, out)
		}
	}
	for args, want := range map[string]string{"foo --count 0": "1 to 1000 messages", "$JS.API.INFO": "might execute", "": "for example: midge trace route"} {
		if status, _, errs := run(strings.Fields(args)...); status != 1 || !strings.Contains(errs, want) {
			t.Errorf("%s: status %d, stderr %s", args, status, errs)
		}
	}
}

// After "--", the name of a subcommand is taken as a subject.
func TestTraceOfSubjectsCalledLikeCommands(t *testing.T) {
	f, url := newFakeNATS(t, "2.15.2", bothTraces)
	for i, subject := range []string{"route", "expect", "export"} {
		if status, _, errs := runTrace(t, url, "--", subject); status != 0 {
			t.Fatalf("%s: status %d, %s", subject, status, errs)
		}
		if got := f.messages(); len(got) != i+1 || got[i].subject != subject {
			t.Errorf("%s: published %+v", subject, got)
		}
	}
}

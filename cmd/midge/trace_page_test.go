package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// With --html and --svg, the command writes both files and prints their names.
func TestTraceAsFiles(t *testing.T) {
	_, url := newFakeNATS(t, "2.15.2", bothTraces)
	page, picture := filepath.Join(t.TempDir(), "trace.html"), filepath.Join(t.TempDir(), "trace.svg")
	for range 2 { // the second run overwrites the files of the first
		status, out, errs := runTrace(t, url, "foo", "--html", page, "--svg", picture)
		if status != 0 || !strings.Contains(out, page) || !strings.Contains(out, picture) {
			t.Fatalf("status %d, stderr %s, stdout %s", status, errs, out)
		}
	}
	for name, want := range map[string]string{page: `<bdi>B</bdi>`, picture: `>app</text>`} {
		if data, err := os.ReadFile(name); err != nil || !strings.Contains(string(data), want) {
			t.Errorf("no %s in %s, %v", want, data, err)
		}
	}
}

// An existing file that is not a trace is not overwritten, and the message is then not published.
func TestTraceReplacesNoOtherFile(t *testing.T) {
	f, url := newFakeNATS(t, "2.15.2", bothTraces)
	mine := filepath.Join(t.TempDir(), "index.html")
	if err := os.WriteFile(mine, []byte("my page"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{mine: "exists and is no trace", filepath.Dir(mine): "is a directory", filepath.Join(mine, "x"): "not a directory",
		filepath.Join(filepath.Dir(mine), "none", "x"): "no such file or directory"} {
		status, _, errs := runTrace(t, url, "foo", "--deliver", "--html", name)
		if status != 1 || !strings.Contains(errs, want) {
			t.Errorf("%s: status %d, stderr %s", name, status, errs)
		}
	}
	if data, err := os.ReadFile(mine); string(data) != "my page" || len(f.messages()) != 0 {
		t.Errorf("the file is now %q, %v; %d messages", data, err, len(f.messages()))
	}
}

// With --explain, the reason from the configuration file appears in the text output and on the HTML page. If the
// configuration cannot be read, the page is still written.
func TestTraceWithExplanation(t *testing.T) {
	nobody := func(publishedMsg) []string {
		return []string{`{"server":{"name":"A"},"events":[{"type":"in","ts":"2026-01-01T00:00:00Z","kind":0,"cid":1,"acc":"SHOP","subj":"foo"}]}`}
	}
	_, url := newFakeNATS(t, "2.15.2", nobody)
	dir := t.TempDir()
	config, page := filepath.Join(dir, "shop.conf"), filepath.Join(dir, "trace.html")
	if err := os.WriteFile(config, []byte("accounts {\n  SHOP { users: [ {user: a, password: a, permissions: {publish: bar}} ] }\n}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	status, out, errs := runTrace(t, url, "foo", "--user", "a", "--password", "a", "--explain", config, "--html", page)
	const want = `user a may not publish to`
	if status != 0 || !strings.Contains(out, want) {
		t.Errorf("status %d, stderr %s, stdout %s", status, errs, out)
	}
	if data, err := os.ReadFile(page); err != nil || !strings.Contains(string(data), want) {
		t.Errorf("the page does not say why: %v", err)
	}
	other := filepath.Join(dir, "other.html")
	status, _, errs = runTrace(t, url, "foo", "--explain", filepath.Join(dir, "none.conf"), "--html", other)
	if status != 1 || !strings.Contains(errs, "none.conf") {
		t.Errorf("status %d, stderr %s", status, errs)
	}
	if _, err := os.Stat(other); err != nil {
		t.Errorf("no page: %v", err)
	}
}

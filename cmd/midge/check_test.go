package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/midge-nats/midge/conf"
)

var rewrite = flag.Bool("rewrite", false, "write testdata from what the commands print")

// testProgram is a program whose output a test can read.
type testProgram struct {
	program
	out  bytes.Buffer
	errs lockedBuffer
}

// lockedBuffer can be written by several goroutines, as the file that it stands for.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

func newTestProgram(env map[string]string) *testProgram {
	p := &testProgram{}
	p.program = program{name: "midge", stdout: &p.out, stderr: &p.errs, getenv: func(k string) string { return env[k] }}
	return p
}

// golden compares got with the named golden file in testdata.
func golden(t *testing.T, name, got string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(name, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
	}
}

// Each configuration error is reported with its position, its source line and a remedy. [C-5]
func TestCheck(t *testing.T) {
	t.Chdir("testdata")
	files, err := filepath.Glob("check/*.conf")
	if err != nil || len(files) == 0 {
		t.Fatalf("no files: %v", err)
	}
	for _, file := range append(files, "check/nofile.conf") {
		p := newTestProgram(nil)
		status := p.run([]string{"check", "-c", file})
		golden(t, strings.TrimSuffix(file, ".conf")+".golden", fmt.Sprintf("exit %d\n%s%s", status, p.out.String(), p.errs.String()))
	}
}

// The file can be named with -c, as an argument, or in MIDGE_CONFIG. It is an error to name none.
func TestCheckFindsItsFile(t *testing.T) {
	const file = "testdata/check/good.conf"
	for _, args := range [][]string{{"-c", file}, {file}} {
		if p := newTestProgram(nil); p.run(append([]string{"check"}, args...)) != 0 {
			t.Errorf("%q: %s", args, p.errs.String())
		}
	}
	if p := newTestProgram(map[string]string{"MIDGE_CONFIG": file}); p.run([]string{"check"}) != 0 {
		t.Errorf("environment: %s", p.errs.String())
	}
	p := newTestProgram(nil)
	if status := p.run([]string{"check"}); status != 1 || !strings.Contains(p.errs.String(), "midge check -c midge.conf") {
		t.Errorf("no file: status %d, %s", status, p.errs.String())
	}
}

// -t prints exactly what nats-server prints. [C-6] [C-7]
func TestTestConfig(t *testing.T) {
	for args, want := range map[string]string{
		"-t": "midge: must specify [-c, --config] option to check configuration file syntax\n",
		"-t -c testdata/check/warning.conf": "midge: testdata/check/warning.conf:1:0: invalid use of field \"ping_interval\": " +
			"ping_interval should be converted to a duration\n\n",
		"-t -c testdata/check/nofile.conf":                                   "midge: open testdata/check/nofile.conf: no such file or directory\n",
		"-t -c testdata/check/unclosed.conf":                                 "midge: Parse error on line 4: 'Unexpected EOF processing map.'\n",
		"-t -c testdata/check/start.conf":                                    "midge: no_auth_user: \"x\" present, but users/nkeys are not defined\n",
		"-c testdata/check/good.conf --test_reload testdata/check/good.conf": "midge: --test_reload can only be used together with -t\n",
	} {
		p := newTestProgram(nil)
		if status := p.run(strings.Fields(args)); status != 1 || p.errs.String() != want {
			t.Errorf("%s: status %d, stderr %q, want %q", args, status, p.errs.String(), want)
		}
	}
	p := newTestProgram(nil)
	status := p.run([]string{"-t", "-c", "testdata/check/good.conf"})
	if want := "midge: configuration file testdata/check/good.conf is valid (sha256:"; status != 0 || !strings.HasPrefix(p.errs.String(), want) {
		t.Errorf("status %d, stderr %q", status, p.errs.String())
	}
}

// -t keeps nats-server's exit status for a missing system account, but does not call the file valid.
func TestTestConfigWithoutSystemAccount(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.conf")
	if err := os.WriteFile(file, []byte("system_account: NOPE"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := newTestProgram(nil)
	status := p.run([]string{"-t", "-c", file})
	if want := "midge: a start with this file fails: " + conf.ErrNoSystemAccount.Error() + "\n"; status != 0 || p.errs.String() != want {
		t.Errorf("status %d, stderr %q", status, p.errs.String())
	}
}

// Quotes are the advice for a value with a space, and a comma for two entries on one line.
func TestCheckAdvisesQuotes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.conf")
	for text, want := range map[string]string{
		"server_name: my server":                         "in quotes",
		"jetstream { store_dir = /my dir } # a comment":  "in quotes",
		"authorization {\n password: my secret word\n}":  "in quotes",
		"authorization { user: a b, password: x }":       "in quotes",
		"port: 4222 host: localhost # see: the handbook": "a comma",
		`server_name: "a: b c" port: 4222`:               "a comma",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		p := newTestProgram(nil)
		status := p.run([]string{"check", file})
		if out := p.errs.String(); status != 1 || !strings.Contains(out, want) || strings.Contains(out, "secret word") {
			t.Errorf("%q: status %d, want %q in\n%s", text, status, want, out)
		}
	}
}

// With --test_reload, -t reports whether a running server could reload the file. [C-17] [C-19]
func TestTestReload(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	running := write("running.conf", "port: 4222")
	for _, c := range []struct {
		text, flags string
		status      int
		says        string
	}{
		{"port: 4222, debug: true", "", 0, "can be reloaded"},
		{"port: 4222, ping_interval: 5", "", 0, "can be reloaded"}, // with a warning in the log
		{"port: 4223", "", 3, "midge: config reload not supported for Port: old=4222, new=4223"},
		{"port: 4223", "-p 4224", 0, "can be reloaded"}, // the flag overrides both the old and the new file
		{"port: 4222, jetstream: true", "", 0, "can be reloaded"},
		{"port: 4222, max_pending: 1000", "", 1, "midge: max_payload (1048576) cannot be higher than max_pending (1000)"},
		{"prot: 4222", "", 1, `unknown field "prot"`},
	} {
		p := newTestProgram(nil)
		args := append(strings.Fields(c.flags), "-t", "-c", running, "--test_reload", write("next.conf", c.text))
		if status := p.run(args); status != c.status || !strings.Contains(p.errs.String(), c.says) {
			t.Errorf("%q %s: status %d, want %d and %q in\n%s", c.text, c.flags, status, c.status, c.says, p.errs.String())
		}
	}
}

// For any line and column, underline returns either nothing or a line that ends with a caret.
func FuzzUnderline(f *testing.F) {
	f.Add("\tport: 4222", 2, 2)
	f.Add("prot: 1", 1, 0)
	f.Fuzz(func(t *testing.T, line string, lineNumber, column int) {
		mark := caretUnderline(line, conf.Pos{Line: lineNumber, Col: column})
		if mark != "" && !strings.HasSuffix(mark, "^") {
			t.Errorf("mark %q for %q", mark, line)
		}
	})
}

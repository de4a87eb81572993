package server_test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// programVariable is the environment variable that makes the test binary run the named program instead of the tests.
const programVariable = "MIDGE_TEST_PROGRAM"

// program is a program that runs as a process of its own.
type program struct {
	cmd   *exec.Cmd
	lines chan string // of its standard output, closed at its end
	log   lockedBuffer
}

// runProgram starts the named entry of programs as a process, which ends with the test.
func runProgram(t *testing.T, name string, env ...string) *program {
	t.Helper()
	p := &program{cmd: exec.Command(os.Args[0]), lines: make(chan string, 100)}
	p.cmd.Env = append(append(os.Environ(), programVariable+"="+name), env...)
	p.cmd.Stderr = &p.log
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if p.cmd.ProcessState == nil {
			p.cmd.Process.Kill()
			p.cmd.Wait()
		}
		if t.Failed() {
			t.Logf("standard error of %q:\n%s", name, p.log.String())
		}
	})
	go func() {
		defer close(p.lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			p.lines <- s.Text()
		}
	}()
	return p
}

// nextLine returns the next line that the program prints.
func (p *program) nextLine(t *testing.T) string {
	t.Helper()
	return harness.Receive(t, "a line of the program", p.lines)
}

// signal sends a signal.
func (p *program) signal(t *testing.T, sig syscall.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(sig); err != nil {
		t.Fatal(err)
	}
}

// awaitExit waits for the end of the program and returns its status, with what it printed last.
func (p *program) awaitExit(t *testing.T) (status int, rest []string) {
	t.Helper()
	for line := harness.Receive(t, "the end of the program", p.lines); line != ""; line = harness.Receive(t, "the end of the program", p.lines) {
		rest = append(rest, line)
	}
	p.cmd.Wait()
	return p.cmd.ProcessState.ExitCode(), rest
}

// lockedBuffer is written by a process while a test reads it.
type lockedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

var _ io.Writer = (*lockedBuffer)(nil)

package harness

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/base/group"
)

// Command is a running subcommand of the binary under test.
type Command struct {
	// Dir is the command's working directory and home directory, which is empty at the start.
	Dir string

	cmd            *exec.Cmd
	stdout, stderr logBuffer
	done           chan struct{}
}

// StartCommand runs the binary with the given arguments, without the user's settings. The process ends with the test,
// and its output is shown if the test fails.
func StartCommand(t testing.TB, args ...string) *Command {
	t.Helper()
	c := &Command{Dir: t.TempDir(), cmd: exec.Command(Binary(t), args...), done: make(chan struct{})}
	c.cmd.Dir = c.Dir
	c.cmd.Stdout = &c.stdout
	c.cmd.Stderr = &c.stderr
	c.cmd.Env = []string{"HOME=" + c.Dir, "GOCOVERDIR=" + os.Getenv("GOCOVERDIR")}
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var g group.Group
	g.Go("command", func() {
		defer close(c.done)
		_ = c.cmd.Wait() // Wait reports the exit status
	})
	t.Cleanup(func() {
		_ = c.cmd.Process.Kill() // fails if it has already exited
		g.Wait()
		if t.Failed() {
			t.Logf("midge %s\n%.4000s%.8000s", strings.Join(args, " "), c.Stderr(), c.Stdout())
		}
	})
	return c
}

// Stdout returns what the command has written to standard output so far.
func (c *Command) Stdout() string { return c.stdout.String() }

// Stderr returns what the command has written to standard error so far.
func (c *Command) Stderr() string { return c.stderr.String() }

// AwaitOutput waits until the command has written each of the texts, to either stream.
func (c *Command) AwaitOutput(t testing.TB, texts ...string) {
	t.Helper()
	for _, text := range texts {
		written := func() bool { return strings.Contains(c.Stdout(), text) || strings.Contains(c.Stderr(), text) }
		WaitUntil(t, "the command writes "+text, func() bool {
			select {
			case <-c.done:
				return true
			default:
				return written()
			}
		})
		if !written() {
			t.Fatalf("the command has exited without writing %q", text)
		}
	}
}

// Wait waits until the command has exited, and returns its exit status.
func (c *Command) Wait(t testing.TB) int {
	t.Helper()
	Receive(t, "the command exits", c.done)
	return c.cmd.ProcessState.ExitCode()
}

// Interrupt ends the command as Ctrl-C does, and checks that it exits with status 0.
func (c *Command) Interrupt(t testing.TB) {
	t.Helper()
	c.InterruptWithStatus(t, 0)
}

// InterruptWithStatus is like Interrupt, for another exit status.
func (c *Command) InterruptWithStatus(t testing.TB, want int) {
	t.Helper()
	if err := c.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if status := c.Wait(t); status != want {
		t.Fatalf("exit status %d after Ctrl-C", status)
	}
}

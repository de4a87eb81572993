package harness

import (
	"os"
	"testing"
	"time"
)

// CPUTime returns how much processor time the process of a server has used. For an
// embedded server that is the test's process. It skips the test on systems other than Linux.
func CPUTime(t testing.TB, srv Server) time.Duration {
	t.Helper()
	pid := os.Getpid()
	if p, ok := srv.(*process); ok {
		pid = p.cmd.Process.Pid
	}
	used, err := readCPUClock(pid)
	if err != nil {
		t.Skipf("no CPU clock for process %d: %v", pid, err)
	}
	return used
}

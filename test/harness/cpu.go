package harness

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// clockTick is the unit of processor time in /proc.
const clockTick = 10 * time.Millisecond

// CPUTime returns how much processor time the process of a server has used. For an
// embedded server that is the test's process.
func CPUTime(t testing.TB, srv Server) time.Duration {
	t.Helper()
	pid := os.Getpid()
	if p, ok := srv.(*process); ok {
		pid = p.cmd.Process.Pid
	}
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Skipf("no figures of processes: %v", err)
	}
	// User and system time are fields 12 and 13 after the name, which is in parentheses.
	_, rest, _ := strings.Cut(string(text), ") ")
	f := strings.Fields(rest)
	if len(f) < 13 {
		t.Fatalf("/proc/%d/stat: %s", pid, text)
	}
	var ticks int64
	for _, s := range f[11:13] {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil {
			t.Fatalf("/proc/%d/stat: %v", pid, err)
		}
		ticks += n
	}
	return time.Duration(ticks) * clockTick
}

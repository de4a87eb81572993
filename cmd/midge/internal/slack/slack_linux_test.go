package slack

import (
	"os"
	"os/exec"
	"testing"
)

// IncreaseTimerSlack applies to all threads, including those started later, unless the administrator has set a
// non-default slack. The test runs a separate program built without cgo, because the race detector links the test
// binary with cgo.
func TestIncreaseTimerSlack(t *testing.T) {
	for before, want := range map[string]string{"50000": "[500000]", "1000": "[1000]"} {
		run := exec.CommandContext(t.Context(), "go", "run", "./testdata/threads", before)
		run.Env, run.Stderr = append(os.Environ(), "CGO_ENABLED=0"), t.Output()
		if got, err := run.Output(); err != nil || string(got) != want {
			t.Errorf("from %s ns the threads get %s, %v; want %s", before, got, err, want)
		}
	}
}

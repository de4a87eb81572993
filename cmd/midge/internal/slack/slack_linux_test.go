package slack

import (
	"os"
	"os/exec"
	"testing"
)

// All threads get the wide slack, later ones too, unless the operator has chosen another. That is seen in
// a program without cgo, which the race detector would link.
func TestWiden(t *testing.T) {
	for before, want := range map[string]string{"50000": "[500000]", "1000": "[1000]"} {
		run := exec.CommandContext(t.Context(), "go", "run", "./testdata/threads", before)
		run.Env, run.Stderr = append(os.Environ(), "CGO_ENABLED=0"), t.Output()
		if got, err := run.Output(); err != nil || string(got) != want {
			t.Errorf("from %s ns the threads get %s, %v; want %s", before, got, err, want)
		}
	}
}

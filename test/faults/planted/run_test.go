package planted_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// workDir has the overlays and the programs, which the tests share.
var workDir string

func TestMain(m *testing.M) {
	workDir = testutil.Must(os.MkdirTemp("", "planted"))
	defer os.RemoveAll(workDir)
	m.Run()
}

// makeSharedDir makes a directory that outlasts the current test.
func makeSharedDir() string { return testutil.Must(os.MkdirTemp(workDir, "")) }

func skipUnlessPlanting(t *testing.T) {
	t.Helper()
	if os.Getenv("MIDGE_PLANTED") == "" {
		t.Skip("rebuilds the code with the defects: make planted")
	}
}

// results has a function for each key of once.
var results sync.Map

// once calls f only the first time that it gets the key, and returns that result each time.
func once(key string, f func() (string, error)) (string, error) {
	result, _ := results.LoadOrStore(key, sync.OnceValues(f))
	return result.(func() (string, error))()
}

// buildTests returns the path of a package's test binary.
func buildTests(t *testing.T, pkg, overlay string) string {
	t.Helper()
	return build(t, "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "./"+pkg)
}

// buildServer returns the path of the midge binary.
func buildServer(t *testing.T, overlay string) string {
	t.Helper()
	return build(t, "build", "-ldflags=-s -w", "-overlay", overlay, "./cmd/midge")
}

// build runs a go command that makes a program, and returns the program's path.
func build(t *testing.T, command string, args ...string) string {
	t.Helper()
	program, err := once(fmt.Sprint(command, args), func() (string, error) {
		program := filepath.Join(makeSharedDir(), "midge")
		cmd := exec.Command("go", slices.Concat([]string{command, "-o", program}, args)...)
		cmd.Dir = root
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("go %s: %w\n%s", command, err, out)
		}
		return program, nil
	})
	testutil.Check(t, err)
	return program
}

// runTests runs some tests of a package's binary, with further variables, and returns the output. They get the seeds
// that they have in the gate. Unless a variable names another, the servers that they start as processes have no defect.
func runTests(t *testing.T, binary, pkg, pattern string, variables ...string) (string, error) {
	t.Helper()
	cmd := exec.Command(binary, "-test.v", "-test.timeout=5m", "-test.run="+pattern)
	cmd.Dir = filepath.Join(root, pkg)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MIDGE_") })
	cmd.Env = append(cmd.Env, "MIDGE_TEST_BIN="+buildServer(t, emptyOverlay()), "TMPDIR="+t.TempDir())
	cmd.Env = append(cmd.Env, variables...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

var emptyOverlay = sync.OnceValue(func() string { return writeOverlay(nil) })

// shorten leaves out the middle of a long output.
func shorten(out string) string {
	const keptBytes = 2000
	if len(out) <= 2*keptBytes {
		return out
	}
	return out[:keptBytes] + "\n...\n" + out[len(out)-keptBytes:]
}

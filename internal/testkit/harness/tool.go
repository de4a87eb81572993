package harness

import (
	"os"
	"os/exec"
	"testing"
)

// RequireTool returns the path of an external program that a test needs, such as haproxy. If the program is not
// installed, the test is skipped or fails; see [SkipOrFailMissing].
func RequireTool(t testing.TB, name string) string {
	t.Helper()
	skipIfToolsDisabled(t, name)
	for _, file := range []string{name, "/usr/sbin/" + name} { // Debian installs servers in /usr/sbin, which may not be in PATH
		if path, err := exec.LookPath(file); err == nil {
			return path
		}
	}
	SkipOrFailMissing(t, name)
	return ""
}

// SkipOrFailMissing skips the test because an external dependency is not available. If MIDGE_REQUIRE_TOOLS is set, as
// it is in CI, it fails the test instead.
func SkipOrFailMissing(t testing.TB, what string) {
	t.Helper()
	skipIfToolsDisabled(t, what)
	if os.Getenv("MIDGE_REQUIRE_TOOLS") != "" {
		t.Fatalf("%s is missing, and MIDGE_REQUIRE_TOOLS is set", what)
	}
	t.Skipf("SKIPPED: %s is missing; docs/design/contributing.md says how to get it", what)
}

// skipIfToolsDisabled skips a test under make test, so that its result does not depend on installed programs.
// internal/testkit/testsum recognizes the skip message, and fails make release-check if no other target runs the test.
func skipIfToolsDisabled(t testing.TB, what string) {
	t.Helper()
	if os.Getenv("MIDGE_SKIP_TOOLS") != "" {
		t.Skipf("left to another target: needs %s", what)
	}
}

// MarkAsWorkload leaves a test that puts a benchmark's load on servers to make workloads. make test skips it.
func MarkAsWorkload(t testing.TB) {
	t.Helper()
	if os.Getenv("MIDGE_SKIP_WORKLOADS") != "" {
		t.Skip("left to another target: runs a workload")
	}
}

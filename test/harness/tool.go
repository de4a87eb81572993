package harness

import (
	"os"
	"os/exec"
	"testing"
)

// Tool returns the path of an installed program that a test needs besides Go and git, such as
// haproxy. Without it the test ends as [Missing] says.
func Tool(t testing.TB, name string) string {
	t.Helper()
	needTool(t, name)
	for _, file := range []string{name, "/usr/sbin/" + name} { // Debian's place for servers is not in everybody's PATH
		if path, err := exec.LookPath(file); err == nil {
			return path
		}
	}
	Missing(t, name)
	return ""
}

// Missing ends a test that lacks something from outside the repository. The test is skipped, or fails
// if MIDGE_REQUIRE_TOOLS is set, as it is in CI.
func Missing(t testing.TB, what string) {
	t.Helper()
	needTool(t, what)
	if os.Getenv("MIDGE_REQUIRE_TOOLS") != "" {
		t.Fatalf("%s is missing, and MIDGE_REQUIRE_TOOLS is set", what)
	}
	t.Skipf("SKIPPED: %s is missing; docs/design/contributing.md says how to get it", what)
}

// needTool skips a test under make test, so that its result does not depend on installed programs. internal/dev/testsum
// recognizes the skip message, and fails CI if no other target runs the test.
func needTool(t testing.TB, what string) {
	t.Helper()
	if os.Getenv("MIDGE_SKIP_TOOLS") != "" {
		t.Skipf("left to another target: needs %s", what)
	}
}

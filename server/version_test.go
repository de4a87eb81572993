package server

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// A test binary has neither linker flags nor git's information, and still knows its version.
func TestBuildIsTheDocumentedRelease(t *testing.T) {
	changelog := testutil.MustIn[[]byte](t)(os.ReadFile("../CHANGELOG.md"))
	if heading := "\n## " + Build() + "\n"; !strings.Contains(string(changelog), heading) {
		t.Errorf("CHANGELOG.md lacks the heading %q", heading)
	}
}

func TestShortCommit(t *testing.T) {
	for _, c := range []struct{ name, module, revision, want string }{
		{"midge", modulePath, "0123456789abcdef", "0123456"},
		{"no version control", modulePath, "", ""},
		{"a program that embeds midge", "example.org/app", "fedcba9876543210", ""},
	} {
		info := &debug.BuildInfo{
			Main:     debug.Module{Path: c.module},
			Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: c.revision}},
		}
		if got := shortCommit(info); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

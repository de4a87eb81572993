package harness

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// fakeTB records how a test ends.
type fakeTB struct {
	testing.TB
	end string
}

func (f *fakeTB) Skipf(format string, args ...any)  { f.stop("skip: "+format, args) }
func (f *fakeTB) Fatalf(format string, args ...any) { f.stop("fail: "+format, args) }

func (f *fakeTB) stop(format string, args []any) {
	f.end = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestToolIsSkippedOrRequired(t *testing.T) {
	for _, c := range []struct{ tool, skip, require, want string }{
		{"sh", "", "1", "found"},
		{"sh", "1", "1", "skip: left to another target: needs sh"},
		{"no-such-tool", "", "", "skip: SKIPPED: no-such-tool is missing"},
		{"no-such-tool", "", "1", "fail: no-such-tool is missing"},
		{"no-such-tool", "1", "1", "skip: left to another target: needs no-such-tool"},
	} {
		t.Setenv("MIDGE_SKIP_TOOLS", c.skip)
		t.Setenv("MIDGE_REQUIRE_TOOLS", c.require)
		f := &fakeTB{TB: t}
		var wg sync.WaitGroup
		wg.Go(func() { f.end = "found " + RequireTool(f, c.tool) })
		wg.Wait()
		if !strings.HasPrefix(f.end, c.want) {
			t.Errorf("%+v: got %q", c, f.end)
		}
	}
}

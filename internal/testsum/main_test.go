package main

import (
	"slices"
	"strings"
	"testing"
)

// events of two packages: one with a test that passes, one that fails with a
// subtest, one that is skipped, and one that fails without a test of its own.
const events = `{"Action":"run","Package":"p","Test":"TestGood"}
{"Action":"output","Package":"p","Test":"TestGood","Output":"=== RUN   TestGood\n"}
{"Action":"pass","Package":"p","Test":"TestGood"}
{"Action":"output","Package":"p","Test":"TestBad/sub","Output":"    p_test.go:9: got 1, want 2\n"}
{"Action":"fail","Package":"p","Test":"TestBad/sub"}
{"Action":"output","Package":"p","Test":"TestBad","Output":"--- FAIL: TestBad\n"}
{"Action":"fail","Package":"p","Test":"TestBad"}
{"Action":"output","Package":"p","Test":"TestPeer","Output":"    p_test.go:20: no nats-server here\n"}
{"Action":"skip","Package":"p","Test":"TestPeer"}
{"Action":"output","Package":"p","Output":"FAIL\n"}
{"Action":"fail","Package":"p"}
{"Action":"skip","Package":"without/tests"}
# q
./q.go:3: undefined: x
{"Action":"output","Package":"q","Output":"FAIL q [build failed]\n"}
{"Action":"fail","Package":"q"}
`

func read(t *testing.T, brief bool, input string) (*sum, string) {
	t.Helper()
	var out strings.Builder
	s := newSum(&out, brief)
	if err := s.read(strings.NewReader(input)); err != nil {
		t.Fatal(err)
	}
	return s, out.String()
}

// A package counts as failed only where no test of it was told, so that every
// failure counts once; a package without tests is not a skipped test.
func TestSum(t *testing.T) {
	s, out := read(t, false, events)
	if got, want := []int{s.passed, s.failed, s.skipped}, []int{1, 3, 1}; !slices.Equal(got, want) {
		t.Errorf("passed, failed, skipped %v, want %v", got, want)
	}
	if out != "# q\n./q.go:3: undefined: x\n" {
		t.Errorf("besides the closing line it said\n%s", out)
	}
}

// Failed and skipped tests are shown with their output, passed ones are not.
func TestBriefTellsWhatFailed(t *testing.T) {
	_, out := read(t, true, events)
	for _, want := range []string{
		"FAILED p TestBad/sub\n    p_test.go:9: got 1, want 2\n",
		"FAILED p TestBad\n--- FAIL: TestBad\n",
		"skipped p TestPeer\n    p_test.go:20: no nats-server here\n",
		"FAILED q \nFAIL q [build failed]\n",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("it did not say %q, but\n%s", want, out)
		}
	}
	if strings.Contains(out, "TestGood") || strings.Contains(out, "FAILED p \n") {
		t.Errorf("it said too much:\n%s", out)
	}
}

// A line that is too long, or no JSON, is no reason to lose what comes after.
func TestLongLines(t *testing.T) {
	long := `{"Action":"output","Package":"p","Test":"TestBad","Output":"` + strings.Repeat("x", 3<<20) + `"}` + "\n"
	s, _ := read(t, false, long+`{"Action":"fail","Package":"p","Test":"TestBad"}`+"\n")
	if s.failed != 1 {
		t.Errorf("%d failed, want 1", s.failed)
	}
}

// Who reads only the end of a long failure finds the test's error there.
func TestErrorsFollowLongLogs(t *testing.T) {
	const test = `{"Package":"p","Test":"TestBad",`
	input := test + `"Action":"output","Output":"    p_test.go:9: got 1, want 2\n"}` + "\n" +
		strings.Repeat(test+`"Action":"output","Output":"        [INF] a line of a server\n"}`+"\n", 100) +
		test + `"Action":"fail"}` + "\n"
	if _, out := read(t, true, input); !strings.HasSuffix(out, "the test said:\n    p_test.go:9: got 1, want 2\n") {
		t.Errorf("it ends with\n%s", out[len(out)-200:])
	}
}

package main

import (
	"fmt"
	"strings"
	"testing"
)

// events is sample output of go test -json. Package p has a test that passes, a test with a failing subtest, and a
// skipped test. Package q fails to build, and a third package has no tests.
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

func read(t *testing.T, brief bool, input string) (*summary, string) {
	t.Helper()
	var out strings.Builder
	s := newSummary(&out, brief)
	if err := s.read(strings.NewReader(input)); err != nil {
		t.Fatal(err)
	}
	return s, out.String()
}

// A failed package is counted only if none of its tests was reported as failed, so that every failure counts once. A
// package without tests does not count as a skipped test.
func TestSum(t *testing.T) {
	got, ok := counts(t, false, events)
	if want := "FAILED p TestBad\nFAILED p TestBad/sub\nFAILED q \n1 passed, 3 failed, 1 skipped\n"; got != want || ok {
		t.Errorf("got %v and\n%swant\n%s", ok, got, want)
	}
}

func counts(t *testing.T, complete bool, input string) (string, bool) {
	t.Helper()
	s, _ := read(t, false, input)
	ok := s.printResults(complete)
	return fmt.Sprint(s.out), ok
}

// A test counts once, a failure is not undone by a pass, and -complete fails if a test that make test
// leaves out is run by no other target.
func TestSeveralRuns(t *testing.T) {
	const (
		test = `{"Package":"p","Test":"TestPeer",`
		left = test + `"Action":"output","Output":"left to another target: needs haproxy"}` + "\n" + test + `"Action":"skip"}` + "\n"
		pass = test + `"Action":"pass"}` + "\n"
		fail = test + `"Action":"fail"}` + "\n"
	)
	for _, c := range []struct {
		input    string
		complete bool
		want     string
	}{
		{left, false, "0 passed, 0 failed, 1 skipped\n"},
		{left, true, "TestPeer: no target ran it\n0 passed, 1 failed, 0 skipped\n"},
		{pass + left + pass, true, "1 passed, 0 failed, 0 skipped\n"},
		{fail + pass, true, "0 passed, 1 failed, 0 skipped\n"},
	} {
		if got, ok := counts(t, c.complete, c.input); !strings.HasSuffix(got, c.want) || ok != strings.Contains(c.want, " 0 failed") {
			t.Errorf("got %v and\n%swant\n%s", ok, got, c.want)
		}
	}
}

// Compiler errors and the stacks of a timeout belong to no test that has ended.
func TestBriefShowsWhyAPackageFailed(t *testing.T) {
	_, out := read(t, true, `{"ImportPath":"q","Action":"build-output","Output":"undefined: y\n"}
{"Action":"output","Package":"p","Test":"TestHangs","Output":"panic: test timed out\n"}
{"Action":"fail","Package":"p"}
`)
	if want := "undefined: y\nunfinished p TestHangs\npanic: test timed out\n"; !strings.HasPrefix(out, want) {
		t.Errorf("got\n%swant\n%s", out, want)
	}
}

// Failed and skipped tests are shown with their output, passed ones are not.
func TestBriefReportsFailures(t *testing.T) {
	_, out := read(t, true, events)
	for _, want := range []string{
		"FAILED p TestBad/sub\n    p_test.go:9: got 1, want 2\n",
		"FAILED p TestBad\n--- FAIL: TestBad\n",
		"skip p TestPeer\n    p_test.go:20: no nats-server here\n",
		"./q.go:3: undefined: x\n",
		"FAIL p                                    3 tests    0.0 s\n",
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

// A very long line does not prevent the events after it from being read.
func TestLongLines(t *testing.T) {
	long := `{"Action":"output","Package":"p","Test":"TestBad","Output":"` + strings.Repeat("x", 3<<20) + `"}` + "\n"
	s, _ := read(t, false, long+`{"Action":"fail","Package":"p","Test":"TestBad"}`+"\n")
	if s.outcomes["p TestBad"] != failed {
		t.Errorf("outcomes %v, want a failure", s.outcomes)
	}
}

// The test's own error message is repeated at the end of a long failure output, where it is easy to find.
func TestErrorsFollowLongLogs(t *testing.T) {
	const test = `{"Package":"p","Test":"TestBad",`
	input := test + `"Action":"output","Output":"    p_test.go:9: got 1, want 2\n"}` + "\n" +
		strings.Repeat(test+`"Action":"output","Output":"        [INF] a line of a server\n"}`+"\n", 100) +
		test + `"Action":"fail"}` + "\n"
	if _, out := read(t, true, input); !strings.HasSuffix(out, "the test said:\n    p_test.go:9: got 1, want 2\n") {
		t.Errorf("it ends with\n%s", out[len(out)-200:])
	}
}

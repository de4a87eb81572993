// Command testsum summarizes the output of go test -json. With -brief it reports each package as it finishes, and
// prints the output of failed and skipped tests. Without -brief it prints how many tests passed, failed and were
// skipped; a test that ran several times counts once.
//
//	go test -json ./... | go run ./internal/testkit/testsum
package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

const modulePrefix = "github.com/midge-nats/midge/"

// deferredSkipText identifies a test that "make test" skipped because it needs an external program or runs a
// workload. Package internal/testkit/harness puts this text in the skip message.
const deferredSkipText = "left to another target"

// event is one line of go test -json.
type event struct {
	Action  string
	Package string
	Test    string
	Output  string
	Elapsed float64 // seconds
}

// outcome is how a test ended. If a test ran several times, the outcome with the highest value counts.
type outcome int

const (
	deferred outcome = iota + 1 // skipped by make test, for another make target to run
	skipped
	passed
	failed
)

// summary collects the results of the tests.
type summary struct {
	out            io.Writer
	outcomes       map[string]outcome  // how each test ended, by package and test name
	output         map[string][]string // the lines that each running test has printed, by package and test name
	numTestsRun    map[string]int      // number of tests that ran, by package
	failedPackages map[string]bool     // packages that failed
	brief          bool                // the -brief flag
}

func newSummary(out io.Writer, brief bool) *summary {
	return &summary{
		out: out, brief: brief,
		outcomes: make(map[string]outcome), output: make(map[string][]string), numTestsRun: make(map[string]int), failedPackages: make(map[string]bool),
	}
}

func main() {
	brief := flag.Bool("brief", false, "report packages, failures and skips as they come, without the counts")
	complete := flag.Bool("complete", false, "fail each test that make test left to another target and that none ran")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: testsum [-brief] [-complete] [FILE...]\n\nexample: go test -json ./... | testsum")
		flag.PrintDefaults()
	}
	flag.Parse()
	s := newSummary(os.Stdout, *brief)
	if err := s.readAll(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if !*brief && !s.printResults(*complete) {
		os.Exit(1)
	}
}

// printResults prints the failed tests, followed by the number of tests with each outcome. It returns true if no test
// failed. If the complete argument is set, a test also counts as failed if "make test" left it to another make target
// and no target ran it.
func (s *summary) printResults(complete bool) bool {
	count := make(map[outcome]int)
	for _, key := range slices.Sorted(maps.Keys(s.outcomes)) {
		o := s.outcomes[key]
		if o == failed {
			fmt.Fprintf(s.out, "FAILED %s\n", key)
		}
		if o == deferred && complete {
			fmt.Fprintf(s.out, "FAILED %s: no target ran it\n", key)
			o = failed
		}
		count[o]++
	}
	if count[deferred] > 0 {
		fmt.Fprintf(s.out, "%d skipped tests are left to make release-check\n", count[deferred])
	}
	fmt.Fprintf(s.out, "%d passed, %d failed, %d skipped\n", count[passed], count[failed], count[skipped]+count[deferred])
	return count[failed] == 0
}

// readAll reads the event streams in files, or standard input if there are none.
func (s *summary) readAll(files []string) error {
	if len(files) == 0 {
		return s.read(os.Stdin)
	}
	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		err = s.read(f)
		f.Close() // the file is only read, so the error does not matter
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// read reads one stream of events. It accepts lines of any length, because an event can contain arbitrary test
// output.
func (s *summary) read(r io.Reader) error {
	lines := bufio.NewReader(r)
	for {
		line, err := lines.ReadBytes('\n')
		if len(line) > 0 {
			s.handleLine(line)
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (s *summary) handleLine(line []byte) {
	var e event
	if json.Unmarshal(line, &e) != nil {
		s.printf("%s\n", bytes.TrimRight(line, "\n")) // not JSON: a message from the go command itself
		return
	}
	s.handleEvent(e)
}

func (s *summary) handleEvent(e event) {
	e.Package = strings.TrimPrefix(e.Package, modulePrefix)
	key := e.Package + " " + e.Test
	switch e.Action {
	case "build-output":
		s.printf("%s", e.Output)
	case "output":
		s.output[key] = append(s.output[key], e.Output)
	case "pass", "skip", "fail":
		if e.Test == "" {
			s.endPackage(e, key)
		} else {
			s.endTest(e, key)
		}
		delete(s.output, key)
	}
}

func (s *summary) endTest(e event, key string) {
	o := passed
	switch {
	case e.Action == "fail":
		o = failed
		s.failedPackages[e.Package] = true
		s.showFailure(key)
	case e.Action == "skip" && strings.Contains(strings.Join(s.output[key], ""), deferredSkipText):
		o = deferred
	case e.Action == "skip":
		o = skipped
		s.printf("skip %s\n%s", key, strings.Join(linesLoggedByTest(s.output[key]), ""))
	}
	if o >= passed {
		s.numTestsRun[e.Package]++
	}
	s.outcomes[key] = max(s.outcomes[key], o)
}

func (s *summary) endPackage(e event, key string) {
	if e.Action == "skip" {
		return // the package has no tests
	}
	word := "ok"
	if e.Action == "fail" {
		word = "FAIL"
		// After a timeout or a crash, the reason is in the output of a test that never ended.
		for _, unfinished := range slices.Sorted(maps.Keys(s.output)) {
			if unfinished != key && strings.HasPrefix(unfinished, key) {
				s.printf("unfinished %s\n%s", unfinished, strings.Join(s.output[unfinished], ""))
			}
		}
		if !s.failedPackages[e.Package] {
			s.outcomes[key] = failed
			s.showFailure(key)
		}
	}
	s.printf("%-4s %-32s %5d tests %6.1f s\n", word, e.Package, s.numTestsRun[e.Package], e.Elapsed)
}

// printf prints progress output. It does nothing unless -brief is set.
func (s *summary) printf(format string, args ...any) {
	if s.brief {
		fmt.Fprintf(s.out, format, args...)
	}
}

// A failed test's output counts as long if it has more than longOutputLines lines. After long output, showFailure
// repeats the test's own log lines, at most the last maxRepeatedLines of them.
const longOutputLines, maxRepeatedLines = 20, 8

// showFailure prints the output of a failed test. If the output is long, it repeats the test's own messages at the
// end, since they may be buried in server logs.
func (s *summary) showFailure(key string) {
	output := s.output[key]
	s.printf("FAILED %s\n%s", key, strings.Join(output, ""))
	if own := linesLoggedByTest(output); len(output) > longOutputLines && len(own) > 0 {
		s.printf("the test said:\n%s", strings.Join(own[max(len(own)-maxRepeatedLines, 0):], ""))
	}
}

var testLinePattern = regexp.MustCompile(`^\s+\w+_test\.go:\d+: `)

// linesLoggedByTest returns the lines of output that were logged from a _test.go file, as opposed to server logs.
func linesLoggedByTest(output []string) []string {
	return slices.DeleteFunc(slices.Clone(output), func(line string) bool { return !testLinePattern.MatchString(line) })
}

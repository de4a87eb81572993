package release_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// keepFault runs the demo with a fault until the test ends. It returns the commands that the demo suggests, and their
// connection flags.
func keepFault(t *testing.T, fault string) (commands, flags []string) {
	t.Helper()
	demo := harness.StartCommand(t, "demo", "--fault", fault, "--keep")
	demo.AwaitOutput(t, "--password demo\n")
	_, suggested, _ := strings.Cut(demo.Stdout(), "\nTry:\n")
	return strings.Split(strings.TrimSpace(suggested), "\n"), strings.Fields(regexp.MustCompile(`--server .*`).FindString(suggested))
}

// checkCommands runs each command as it is, and checks that its output has the text with the same index.
func (s *shell) checkCommands(commands []string, want ...string) {
	s.t.Helper()
	if len(commands) != len(want) {
		s.t.Fatalf("the demo suggests %q, want %d commands", commands, len(want))
	}
	for i, command := range commands {
		if out, err := s.run(strings.Fields(command)); !strings.Contains(out, want[i]) {
			s.t.Errorf("$ %s\n%s\nerror: %v\nwant %q", command, out, err, want[i])
		}
	}
}

// The commands that the demo suggests for its stuck consumer work, and one of them prints what the README shows.
func TestReadmeShowsAStuckConsumer(t *testing.T) {
	t.Parallel()
	s := &shell{t: t, dir: t.TempDir()}
	commands, flags := keepFault(t, "stuck")
	s.checkCommands(commands, "ack_denied", "unacknowledged, after")

	examples, _ := readExamples(t, "README.md")
	i := slices.IndexFunc(examples, func(e example) bool { return strings.HasPrefix(e.command, "midge explain --stream") })
	if i < 0 {
		t.Fatal("the README shows no stuck consumer")
	}
	age := regexp.MustCompile(`the oldest for \S+`)
	want := age.ReplaceAllString(strings.TrimSuffix(examples[i].output, "...\n"), "")
	if out := age.ReplaceAllString(examples[i].check(s, flags...), ""); !strings.HasPrefix(out, want) { // check ignores the numbers
		t.Errorf("the README shows\n%s\nbut the output is\n%s", want, out)
	}
}

// The command that the demo suggests for its lost response works.
func TestDemoKeepsLosingResponses(t *testing.T) {
	t.Parallel()
	commands, _ := keepFault(t, "response")
	(&shell{t: t, dir: t.TempDir()}).checkCommands(commands, "Outcome: dropped")
}

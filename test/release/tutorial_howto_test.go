package release_test

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// example is a command of a console block, with the output that the page shows.
type example struct{ command, output string }

// readExamples returns the commands in the console blocks of a page, and the page's first conf block.
func readExamples(t *testing.T, page string) (examples []example, config string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", page))
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range fence.FindAllStringSubmatch(string(text), -1) {
		if block[1] == "console" {
			for _, step := range strings.Split("\n"+block[2], "\n$ ")[1:] {
				command, output, _ := strings.Cut(step, "\n")
				examples = append(examples, example{command, output})
			}
		} else if config == "" {
			config = block[2]
		}
	}
	return examples, config
}

// measured matches what varies between runs: numbers, durations, and the padding around them.
var measured = regexp.MustCompile(`[\d.]*\d( ?[nµm]?s\b)?| +`)

// check runs the example with further flags, and returns its output. Each line that the page shows must be in the
// output, in any order and with any numbers, so that the result does not depend on the machine's speed.
func (e example) check(s *shell, flags ...string) string {
	s.t.Helper()
	var out string
	harness.WaitUntil(s.t, e.command, func() bool { // the servers may not know of each other's subscriptions yet
		var err error
		out, err = s.run(append(strings.Fields(e.command), flags...))
		for line := range strings.Lines(e.output) {
			line = strings.TrimSpace(line)
			if line != "..." && !strings.Contains(measured.ReplaceAllString(out, ""), measured.ReplaceAllString(line, "")) {
				s.t.Logf("$ %s\n%s\nerror: %v\nthe page shows: %s", e.command, out, err, line)
				return false
			}
		}
		return true
	})
	return out
}

func (s *shell) writeFile(name, text string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// The first example of the README and that of the how-to on flows show the demo's slow service.
func TestReadmeShowsASlowService(t *testing.T) {
	t.Parallel()
	examples, _ := readExamples(t, "README.md")
	howTo, _ := readExamples(t, "docs/how-to/flows.md")
	_, flags := keepFault(t, "")
	for _, e := range []example{examples[0], howTo[0]} {
		e.check(&shell{t: t, dir: t.TempDir()}, flags...)
	}
}

// The examples of the tutorial and the how-to on tracing work on the demo's servers.
func TestTraceMessagesHowTo(t *testing.T) {
	t.Parallel()
	examples, _ := readExamples(t, "docs/tutorial/tracing.md")
	howTo, _ := readExamples(t, "docs/how-to/trace-messages.md")
	examples = append(examples, howTo...)
	demo := harness.StartCommand(t, "demo", "--keep")
	demo.AwaitOutput(t, "--user shop --password demo")
	flags := strings.Fields(regexp.MustCompile(`--server \S+ --user shop --password demo`).FindString(demo.Stdout()+demo.Stderr()) + " --timeout 1m")
	s := &shell{t: t, dir: t.TempDir()}
	for _, e := range examples {
		if command, file, ok := strings.Cut(e.command, " >"); ok {
			recording := example{command, "statistics"}.check(s, flags...)
			s.writeFile(file, strings.ReplaceAll(recording, "statistics", "reports")) // the change that the page detects
		} else if strings.Contains(e.command, " route ") {
			e.check(s, append(flags, "--interval", "1ms")...)
		} else {
			e.check(s, flags...)
		}
	}
}

// The example of the how-to on MQTT lists the offline session that the page has created before.
func TestMQTTHowTo(t *testing.T) {
	t.Parallel()
	examples, config := readExamples(t, "docs/how-to/mqtt.md")
	s, port := &shell{t: t, dir: t.TempDir()}, strconv.Itoa(harness.FreePort(t))
	s.writeFile("home.conf", strings.Replace(config, "1883", port, 1))
	ready := startDev(s, []string{"dev", "-c", "home.conf"})
	nc, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	harness.NewDevice(t, nc, harness.MQTTOptions{ID: "lamp-1", Resume: true}).Subscribe("home/kitchen/lamp", 1).Disconnect()
	examples[0].check(s, "--server", ready.Client)
}

// The audit works with the line of configuration that the page "Something is wrong" gives for a system user.
func TestInterestAuditHowTo(t *testing.T) {
	t.Parallel()
	examples, config := readExamples(t, "docs/how-to/missing-message.md")
	s := &shell{t: t, dir: t.TempDir()}
	s.writeFile("admin.conf", strings.Replace(config, "a secret", "secret", 1))
	ready := startDev(s, []string{"dev", "--servers", "3", "-c", "admin.conf"})
	examples[0].check(s, "--server", ready.Client)
}

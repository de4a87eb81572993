package release_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The tutorial works as written, with nats.go making the requests of the nats commands.
func TestClusterTutorial(t *testing.T) {
	t.Parallel()
	runTutorial(t, "cluster.md", request)
}

// The tutorial works as written, with the NATS CLI itself.
func TestClusterTutorialWithCLI(t *testing.T) {
	t.Parallel()
	cli, home := harness.RequireTool(t, "nats"), t.TempDir()
	runTutorial(t, "cluster.md", func(t *testing.T, args []string) (string, error) {
		cmd := exec.CommandContext(t.Context(), cli, args...)
		cmd.Env = []string{"HOME=" + home} // without the user's contexts
		out, err := cmd.CombinedOutput()
		return string(out), err
	})
}

// The how-to on tracing domains works as written.
func TestHideAHubHowTo(t *testing.T) {
	t.Parallel()
	runTutorial(t, "../how-to/hide-a-hub.md", request)
}

// natsCommand runs the arguments of a nats command and returns its output.
type natsCommand func(t *testing.T, args []string) (string, error)

var (
	fence    = regexp.MustCompile("(?s)```(conf|console)\n(.*?)```")
	pagePort = regexp.MustCompile(`\b([468]22[123]|7422)\b`)
	confName = regexp.MustCompile(`^# (\w+\.conf)\n`) // a block without such a first line is cluster.conf
)

// runTutorial runs a page's commands in order, on free ports, and compares their output with the page's.
func runTutorial(t *testing.T, page string, nats natsCommand) {
	data, err := os.ReadFile(filepath.Join("../../docs/tutorial", page))
	if err != nil {
		t.Fatal(err)
	}
	ports := map[string]string{}
	text := pagePort.ReplaceAllStringFunc(string(data), func(port string) string {
		if ports[port] == "" {
			ports[port] = strconv.Itoa(harness.FreePort(t))
		}
		return ports[port]
	})
	s := &shell{t: t, dir: t.TempDir(), nats: nats, servers: map[string]chan error{}}
	for _, block := range fence.FindAllStringSubmatch(text, -1) {
		if block[1] == "conf" {
			name := "cluster.conf"
			if m := confName.FindStringSubmatch(block[2]); m != nil {
				name = m[1]
			}
			if err := os.WriteFile(filepath.Join(s.dir, name), []byte(block[2]), 0o600); err != nil {
				t.Fatal(err)
			}
			continue
		}
		for _, step := range strings.Split("\n"+block[2], "\n$ ")[1:] {
			command, want, _ := strings.Cut(step, "\n")
			s.step(command, want)
		}
	}
	if s.started == 0 || len(s.servers) > 0 {
		t.Errorf("the page starts %d servers and leaves %d running", s.started, len(s.servers))
	}
}

// shell is the reader's terminal.
type shell struct {
	t       *testing.T
	dir     string
	nats    natsCommand
	servers map[string]chan error // how each running server ends, by its pid file
	started int
}

// step runs one command. Only those that change nothing are repeated until their output is right.
func (s *shell) step(command, want string) {
	words := strings.Fields(strings.ReplaceAll(command, "'", ""))
	if words[len(words)-1] == "&" {
		s.start(words[1 : len(words)-1])
		return
	}
	var out string
	var err error
	works := func() bool {
		out, err = s.run(words)
		return err == nil && matches(out, want)
	}
	defer func() {
		if s.t.Failed() {
			s.t.Logf("$ %s\n%s\nerror: %v\nthe page shows:\n%s", command, out, err, want)
		}
	}()
	if slices.Contains(words, "healthcheck") || slices.Contains(words, "info") || slices.Contains(words, "trace") {
		pace := time.NewTicker(100 * time.Millisecond) // each attempt starts a process
		defer pace.Stop()
		harness.WaitUntil(s.t, command, func() bool {
			<-pace.C
			return works()
		})
	} else if !works() {
		s.t.FailNow()
	}
	if _, pidFile, ok := strings.Cut(command, "--signal term="); ok {
		err = harness.Receive(s.t, "the server stops", s.servers[pidFile])
		if err != nil {
			s.t.FailNow()
		}
		delete(s.servers, pidFile)
	}
}

func (s *shell) run(words []string) (string, error) {
	if words[0] == "nats" {
		return s.nats(s.t, words[1:])
	}
	if words[0] != "midge" {
		s.t.Fatalf("unknown command %s", words[0])
	}
	out, err := s.midge(words[1:]).CombinedOutput()
	return string(out), err
}

func (s *shell) midge(args []string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), harness.Binary(s.t), args...)
	cmd.Dir = s.dir
	return cmd
}

// start runs a server in the background, at most until the test ends.
func (s *shell) start(args []string) {
	after := func(flag string) string { return args[slices.Index(args, flag)+1] }
	cmd, ended := s.midge(args), make(chan error, 1)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	go func() {
		ended <- cmd.Wait()
		close(ended)
	}()
	s.t.Cleanup(func() {
		<-ended
		if s.t.Failed() {
			log, _ := os.ReadFile(filepath.Join(s.dir, after("-l")))
			s.t.Logf("%s:\n%s%s", after("-l"), &stderr, log)
		}
	})
	s.servers[after("-P")] = ended
	s.started++
}

// matches reports whether out has the lines of want, in their order. "..." stands for any text, and
// indentation does not count.
func matches(out, want string) bool {
	for line := range strings.Lines(want) {
		line = strings.TrimSpace(line)
		if line == "" || line == "..." {
			continue
		}
		pattern := strings.ReplaceAll(regexp.QuoteMeta(line), `\.\.\.`, ".*")
		at := regexp.MustCompile(`(?m)^ *` + pattern + `$`).FindStringIndex(out)
		if at == nil {
			return false
		}
		out = out[at[1]:]
	}
	return true
}

package release_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/test"
)

// readTestingBlock returns the first code block in the given language on the page "Test against midge".
func readTestingBlock(t *testing.T, language string) string {
	page, err := os.ReadFile("../../docs/how-to/test.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(page)[1])
}

// This is the Go test of the page "Test against midge".
func TestOrdersExpire(t *testing.T) {
	t.Parallel()
	c := test.NewCluster(t, 3, test.WithStreamsFile("testdata/streams.json"))
	nc, err := nats.Connect(c.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()

	c.Inject(test.Fault{Subject: "orders.*", Action: test.DropReply, Count: 1})
	if _, err := nc.Request("orders.new", []byte("hat"), 100*time.Millisecond); err == nil {
		t.Error("the acknowledgement arrived")
	}
	if m := c.WaitForMessages("orders.new", 1)[0]; m.Fault != test.DropReply {
		t.Errorf("unexpected message: %v", m)
	}

	c.Advance(61 * time.Minute)
	js, _ := nc.JetStream()
	if info, err := js.StreamInfo("ORDERS"); err != nil || info.State.Msgs != 0 {
		t.Errorf("the order has not expired: %+v, %v", info, err)
	}
}

func TestTestingHowToShowsTheseFiles(t *testing.T) {
	for language, file := range map[string]string{"go": "tutorial_dev_test.go", "json": "testdata/streams.json"} {
		if text, _ := os.ReadFile(file); !strings.Contains(string(text), readTestingBlock(t, language)) {
			t.Errorf("the page's %s block differs from %s", language, file)
		}
	}
}

// startDev runs a midge dev command on free ports until the test ends, and returns its client and control URLs.
func startDev(s *shell, args []string) (ready struct{ Client, Control string }) {
	cmd := s.midge(append(args, "-p", "-1", "--ready-json"))
	cmd.Stderr, cmd.Cancel = s.t.Output(), func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { cmd.Wait() })
	if err := json.NewDecoder(out).Decode(&ready); err != nil {
		s.t.Fatal(err)
	}
	return ready
}

// The shell session on the page works as written, with nats.go in the place of nats pub.
func TestTestingHowToInAShell(t *testing.T) {
	t.Parallel()
	steps := strings.Split("\n"+readTestingBlock(t, "console"), "\n$ ")[1:]
	s := &shell{t: t, dir: "testdata"}
	ready := startDev(s, strings.Fields(strings.TrimSuffix(steps[0], "&"))[1:])
	s.nats = func(_ *testing.T, args []string) (string, error) {
		nc, err := nats.Connect(ready.Client, nats.Timeout(time.Minute))
		if err != nil {
			return "", err
		}
		defer nc.Close()
		nc.Publish(args[1], []byte(args[2]))
		return "", nc.Flush()
	}
	for _, step := range steps[1 : len(steps)-1] { // the last step ends the process
		command, want, _ := strings.Cut(step, "\n")
		if strings.HasPrefix(command, "midge") {
			command += " --control " + ready.Control
		}
		s.step(command, want)
	}
}

func TestTestingHowToWithCurl(t *testing.T) {
	t.Parallel()
	harness.RequireTool(t, "curl")
	ready := startDev(&shell{t: t}, []string{"dev"})
	command := strings.Replace(readTestingBlock(t, "sh"), "http://127.0.0.1:8220", "--noproxy '*' "+ready.Control, 1)
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", command).Output(); err != nil || !strings.Contains(string(out), `"id":1`) {
		t.Errorf("%s: %s, %v", command, out, err)
	}
}

func TestPythonExample(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), harness.RequireTool(t, "python3"), "-B", "../../examples/orders/python/test_orders.py")
	cmd.Env = append(os.Environ(), "MIDGE="+harness.Binary(t))
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "Ran 3 tests") {
		t.Errorf("%v\n%s", err, out)
	}
}

package release_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// container is a Docker container that ends with the test.
type container struct{ id string }

// start runs the image. args holds the options for docker, then "--", then the server's arguments. files, which maps
// paths to contents, are copied into the container.
func start(t *testing.T, files map[string]string, args ...string) *container {
	t.Helper()
	image := os.Getenv("MIDGE_TEST_IMAGE")
	if image == "" {
		harness.SkipOrFailMissing(t, "an image in MIDGE_TEST_IMAGE")
	}
	create := []string{"create", "-p", "127.0.0.1::4222", "--health-interval", "1s", "--health-timeout", "20s"}
	for i, a := range args {
		if a == "--" {
			args[i] = image
		}
	}
	c := &container{docker(t, append(create, args...)...)}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of the container:\n%s", docker(t, "logs", c.id))
		}
		docker(t, "rm", "-f", "-v", c.id)
	})
	for path, text := range files {
		c.copyFile(t, path, text)
	}
	docker(t, "start", c.id)
	return c
}

// copyFile writes a file in the container.
func (c *container) copyFile(t *testing.T, path, text string) {
	t.Helper()
	local := filepath.Join(t.TempDir(), filepath.Base(path))
	if err := os.WriteFile(local, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	docker(t, "cp", local, c.id+":"+path)
}

// docker runs a command of the client and returns its output.
func docker(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("docker", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("docker %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// state is what docker inspect says of a container.
type state struct {
	Running  bool
	ExitCode int
	Health   struct {
		Status string
		Log    []struct{ Output string }
	}
}

func (c *container) state(t *testing.T) (s state) {
	t.Helper()
	if err := json.Unmarshal([]byte(docker(t, "inspect", "-f", "{{json .State}}", c.id)), &s); err != nil {
		t.Fatal(err)
	}
	return s
}

// connect waits until the server serves.
func (c *container) connect(t *testing.T, options ...nats.Option) *nats.Conn {
	t.Helper()
	var nc *nats.Conn
	harness.WaitUntil(t, "the container serves clients", func() (ok bool) {
		if s := c.state(t); !s.Running {
			t.Fatalf("the container ended with %d", s.ExitCode)
		}
		var err error
		nc, err = nats.Connect("nats://"+docker(t, "port", c.id, "4222/tcp"), options...)
		return err == nil
	})
	t.Cleanup(nc.Close)
	return nc
}

func (c *container) becomesHealthy(t *testing.T) {
	t.Helper()
	harness.WaitUntil(t, "the container is healthy", func() bool {
		s := c.state(t)
		if s.Health.Status == "unhealthy" {
			t.Fatalf("unhealthy: %+v", s.Health.Log)
		}
		return s.Health.Status == "healthy"
	})
}

// A server that is started with only -js can store a stream, whether it runs as the image's user or as another user. If
// the stream is on a volume, a new container finds it again.
func TestStreams(t *testing.T) {
	for name, args := range map[string][]string{
		"plain":        {"--", "-js"},
		"another user": {"--user", "1234:1234", "--", "-js"},
		"volume":       {"-v", "/data", "--", "-js", "-sd", "/data"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := start(t, nil, args...)
			js := streams(t, first.connect(t))
			if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s", "plan"}, AllowMsgSchedules: true}); err != nil {
				t.Fatal(err)
			}
			if _, err := js.Publish(t.Context(), "s", []byte("kept")); err != nil {
				t.Fatal(err)
			}
			planned := nats.NewMsg("plan")
			planned.Header = nats.Header{"Nats-Schedule": {"0 0 9 * * *"}, "Nats-Schedule-Time-Zone": {"Europe/Paris"}, "Nats-Schedule-Target": {"s"}}
			if _, err := js.PublishMsg(t.Context(), planned); err != nil {
				t.Errorf("a schedule in a time zone: %v", err)
			}
			first.becomesHealthy(t)
			docker(t, "stop", first.id)
			if s := first.state(t); s.ExitCode != 0 {
				t.Errorf("docker stop: exit status %d", s.ExitCode)
			}
			if name != "volume" {
				return
			}
			second := start(t, nil, append([]string{"--volumes-from", first.id}, args[2:]...)...)
			s, err := streams(t, second.connect(t)).Stream(t.Context(), "S")
			if err != nil {
				t.Fatal(err)
			}
			if m, err := s.GetMsg(t.Context(), 1); err != nil || string(m.Data) != "kept" {
				t.Errorf("message 1: %v, %v", m, err)
			}
		})
	}
}

func streams(t *testing.T, nc *nats.Conn) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	return js
}

// The container is started and stopped as the official Helm chart does it. It gets a mounted configuration, here
// without monitoring, and is put into lame duck mode with the command nats-server. The stop signal that follows does
// not cut lame duck mode short.
func TestMountedConfiguration(t *testing.T) {
	t.Parallel()
	c := start(t, map[string]string{"/nats.conf": `
		pid_file: "/var/run/nats/nats.pid"
		authorization { user: u, password: p }
		lame_duck_grace_period: 5s, lame_duck_duration: 30s`},
		"--tmpfs", "/var/run/nats:mode=1777", "--", "--config", "/nats.conf")
	told, closed := make(chan struct{}, 1), make(chan struct{})
	c.connect(t, nats.UserInfo("u", "p"), nats.NoReconnect(),
		nats.LameDuckModeHandler(func(*nats.Conn) { told <- struct{}{} }),
		nats.ClosedHandler(func(*nats.Conn) { close(closed) }))
	c.becomesHealthy(t)
	docker(t, "exec", c.id, "nats-server", "-sl=ldm=/var/run/nats/nats.pid")
	harness.Receive(t, "the client hears of lame duck mode", told)
	docker(t, "stop", "-t", "30", c.id)
	harness.Receive(t, "the client is closed", closed)
	if s := c.state(t); s.ExitCode != 0 {
		t.Errorf("exit status %d after docker stop, want 0", s.ExitCode)
	}
	if log := docker(t, "logs", c.id); !strings.Contains(log, "Closing existing clients") {
		t.Errorf("clients were not given their time:\n%s", log)
	}
}

// A configuration is read where the official images read theirs, with any of their commands,
// and the health check follows it.
func TestOfficialPaths(t *testing.T) {
	const config = "authorization { user: u, password: p }\nproxy_protocol: true\n"
	for name, c := range map[string]struct{ path, more, command string }{
		"scratch":         {"/nats-server.conf", "", ""},
		"alpine":          {"/etc/nats/nats-server.conf", "http_port: 9000", ""},
		"scratch command": {"/nats-server.conf", "", "-c nats-server.conf"},
		"alpine command":  {"/etc/nats/nats-server.conf", "http_port: 9000", "nats-server -js"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := start(t, map[string]string{c.path: config + c.more}, append([]string{"--"}, strings.Fields(c.command)...)...)
			url := server.connect(t, nats.UserInfo("u", "p")).ConnectedUrl()
			if nc, err := nats.Connect(url); err == nil {
				nc.Close()
				t.Error("a client without a password is let in")
			}
			server.becomesHealthy(t)
			if log := docker(t, "logs", server.id); strings.Contains(log, ":8222") {
				t.Errorf("it opens a monitoring port that the file does not have:\n%s", log)
			}
		})
	}
}

// Without a mounted file the commands of the official images start an open server.
func TestOfficialCommands(t *testing.T) {
	for command, logged := range map[string]string{
		"": ":8222", "-c nats-server.conf": ":8222", "nats-server --config /etc/nats/nats-server.conf": ":8222", "nats-server -js": "JetStream",
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			server := start(t, nil, append([]string{"--"}, strings.Fields(command)...)...)
			server.connect(t)
			server.becomesHealthy(t)
			if log := docker(t, "logs", server.id); !strings.Contains(log, logged) {
				t.Errorf("no %q in the log:\n%s", logged, log)
			}
		})
	}
}

// On a read-only file system, a server without a store_dir serves memory streams.
func TestReadOnlyFileSystem(t *testing.T) {
	t.Parallel()
	c := start(t, nil, "--read-only", "--", "-js")
	js := streams(t, c.connect(t))
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "F"}); err == nil {
		t.Error("a file stream was created")
	}
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "M", Storage: jetstream.MemoryStorage}); err != nil {
		t.Error(err)
	}
	c.becomesHealthy(t)
}

// With --advertise, midge dev tells clients the host's name for all servers. The image's health check covers midge dev.
func TestDevAdvertises(t *testing.T) {
	t.Parallel()
	c := start(t, nil, "--", "dev", "--servers", "3", "--advertise", "localhost")
	nc := c.connect(t, nats.NoReconnect())
	harness.WaitUntil(t, "the client knows the third server", func() bool {
		return strings.Contains(strings.Join(nc.DiscoveredServers(), " "), "localhost:4224")
	})
	c.becomesHealthy(t)
}

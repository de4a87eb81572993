package release_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The configuration that the official Helm chart writes for three servers with JetStream.
const helmConfig = `{
	"cluster": {"name": "nats", "no_advertise": true, "port": 6222, "routes": [
		"nats://nats-0.nats-headless:6222", "nats://nats-1.nats-headless:6222", "nats://nats-2.nats-headless:6222"]},
	"http_port": 8222, "port": 4222, "server_name": $SERVER_NAME,
	"jetstream": {"max_file_store": 100Mi, "max_memory_store": 0, "store_dir": "/data"},
	"lame_duck_duration": "30s", "lame_duck_grace_period": "5s",
	"pid_file": "/var/run/nats/nats.pid"
}`

// Three servers as the official Helm chart runs them: each passes the three probes. One after
// the other is then stopped as Kubernetes does it in an update, and another takes its place with
// the same volume.
func TestHelmChart(t *testing.T) {
	if os.Getenv("MIDGE_TEST_IMAGE") == "" {
		harness.SkipOrFailMissing(t, "an image in MIDGE_TEST_IMAGE")
	}
	t.Parallel()
	config := t.TempDir()
	if err := os.WriteFile(filepath.Join(config, "nats.conf"), []byte(helmConfig), 0o644); err != nil {
		t.Fatal(err)
	}
	network := docker(t, "network", "create", fmt.Sprintf("midge-test-%d", os.Getpid()))
	t.Cleanup(func() { docker(t, "network", "rm", network) })
	run := func(i int, volumes ...string) *container {
		name := fmt.Sprintf("nats-%d", i)
		return start(t, nil, append(volumes, "--network", network, "--network-alias", name+".nats-headless", "-p", "127.0.0.1::8222",
			"-e", "SERVER_NAME="+name, "-e", "MIDGE_HTTP_PORT=tcp://10.0.0.1:8222", // Kubernetes sets this variable for a service named midge-http
			"--tmpfs", "/var/run/nats:mode=1777", "--", "--config", "/etc/nats-config/nats.conf")...)
	}
	var pods []*container
	for i := range 3 {
		pods = append(pods, run(i, "-v", config+":/etc/nats-config:ro", "-v", "/data"))
	}
	for _, pod := range pods {
		pod.passesProbes(t)
	}
	js := streams(t, pods[0].connect(t))
	harness.WaitUntil(t, "a stream is made", func() bool {
		_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
		return err == nil
	})
	if _, err := js.Publish(t.Context(), "s", []byte("kept")); err != nil {
		t.Fatal(err)
	}
	for i, pod := range pods {
		told := make(chan struct{}, 1)
		pod.connect(t, nats.LameDuckModeHandler(func(*nats.Conn) { told <- struct{}{} }))
		docker(t, "exec", pod.id, "nats-server", "-sl=ldm=/var/run/nats/nats.pid") // preStop
		harness.Receive(t, "clients are told to go elsewhere", told)
		docker(t, "stop", "-t", "60", pod.id)
		if s := pod.state(t); s.ExitCode != 0 {
			t.Errorf("nats-%d: exit status %d", i, s.ExitCode)
		}
		pods[i] = run(i, "--volumes-from", pod.id)
		pods[i].passesProbes(t)
	}
	js = streams(t, pods[0].connect(t))
	harness.WaitUntil(t, "the message is there", func() bool {
		s, err := js.Stream(t.Context(), "S")
		if err != nil {
			return false
		}
		m, err := s.GetMsg(t.Context(), 1)
		return err == nil && string(m.Data) == "kept"
	})
}

// passesProbes waits until the server passes the chart's startup, readiness and
// liveness probes.
func (c *container) passesProbes(t *testing.T) {
	t.Helper()
	for _, query := range []string{"", "?js-server-only=true", "?js-enabled-only=true"} {
		harness.WaitUntil(t, "the probe /healthz"+query+" is passed", func() bool {
			resp, err := http.Get("http://" + docker(t, "port", c.id, "8222/tcp") + "/healthz" + query)
			if err != nil {
				return false
			}
			resp.Body.Close()
			return resp.StatusCode == http.StatusOK
		})
	}
}

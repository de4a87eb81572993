//go:build ignore

// This test runs the container image by the NATS module of testcontainers-go, as tests
// in many projects do. Its modules stand in testcontainers.mod, not in midge's go.mod:
//
//	MIDGE_TEST_IMAGE=midge go test -modfile test/release/testcontainers/testcontainers.mod \
//		./test/release/testcontainers/testcontainers_test.go
package testcontainers

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/testcontainers/testcontainers-go"
	natsmodule "github.com/testcontainers/testcontainers-go/modules/nats"
	"github.com/testcontainers/testcontainers-go/wait"
)

func TestMain(m *testing.M) {
	// Where /.dockerenv exists testcontainers-go looks for published ports at the default gateway. The engine of this
	// test is always on this host.
	os.Setenv("TESTCONTAINERS_HOST_OVERRIDE", "127.0.0.1")
	os.Setenv("TESTCONTAINERS_RYUK_DISABLED", "true") // its helper would have to be downloaded
	os.Exit(m.Run())
}

// The module's default arguments, its user and password, and a configuration file.
func TestModule(t *testing.T) {
	image := os.Getenv("MIDGE_TEST_IMAGE")
	if image == "" {
		t.Skip("SKIPPED: MIDGE_TEST_IMAGE names no image, it is not tested with testcontainers-go")
	}
	config := strings.NewReader(`
		listen: 0.0.0.0:4222
		jetstream { store_dir: /data }
		authorization { user: ann, password: secret }`)
	for name, row := range map[string]struct {
		options []testcontainers.ContainerCustomizer
		login   nats.Option
	}{
		"plain": {nil, nats.Name("plain")},
		"password": {
			[]testcontainers.ContainerCustomizer{natsmodule.WithUsername("ann"), natsmodule.WithPassword("secret")}, nats.UserInfo("ann", "secret"),
		},
		"configuration": {[]testcontainers.ContainerCustomizer{natsmodule.WithConfigFile(config)}, nats.UserInfo("ann", "secret")},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := natsmodule.Run(t.Context(), image, row.options...)
			testcontainers.CleanupContainer(t, c)
			if err != nil {
				t.Fatal(err)
			}
			url, err := c.ConnectionString(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			// The engine takes connections before the server does, and an image without a
			// shell cannot be asked from inside: the first try may come too early.
			connected := make(chan struct{})
			nc, err := nats.Connect(url, row.login, nats.RetryOnFailedConnect(true), nats.ReconnectWait(50*time.Millisecond),
				nats.ConnectHandler(func(*nats.Conn) { close(connected) }))
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			select {
			case <-connected:
			case <-time.After(20 * time.Second):
				t.Fatal("no server within 20 s")
			}
			js, err := jetstream.New(nc)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}}); err != nil {
				t.Fatal(err)
			}
			if ack, err := js.Publish(t.Context(), "orders", []byte("hat")); err != nil || ack.Sequence != 1 {
				t.Fatalf("%+v, %v", ack, err)
			}
		})
	}
}

// midge dev runs a cluster in one container. With randomly mapped ports, a client survives the loss of its server.
func TestDevCluster(t *testing.T) {
	image, ctx := os.Getenv("MIDGE_TEST_IMAGE"), t.Context()
	if image == "" {
		t.Skip("SKIPPED: MIDGE_TEST_IMAGE names no image, it is not tested with testcontainers-go")
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c, err := testcontainers.Run(ctx, image, testcontainers.WithCmd("dev", "--servers", "3"),
		testcontainers.WithExposedPorts("4222/tcp", "8220/tcp"), testcontainers.WithWaitStrategy(wait.ForLog("Server is ready")))
	testcontainers.CleanupContainer(t, c)
	check(err)
	url, err := c.PortEndpoint(ctx, "4222/tcp", "nats")
	check(err)
	control, err := c.PortEndpoint(ctx, "8220/tcp", "http")
	check(err)
	post := func(path string) {
		t.Helper()
		resp, err := http.Post(control+path, "application/json", nil)
		check(err)
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", path, body)
		}
	}

	reconnected := make(chan struct{}, 1)
	nc, err := nats.Connect(url, nats.ReconnectWait(50*time.Millisecond), nats.ReconnectHandler(func(*nats.Conn) { reconnected <- struct{}{} }))
	check(err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	check(err)
	_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}, Replicas: 3})
	check(err)
	_, err = js.Publish(ctx, "orders", []byte("hat"))
	check(err)

	post("/servers/" + nc.ConnectedServerName() + "/kill")
	select {
	case <-reconnected:
	case <-time.After(20 * time.Second):
		t.Fatal("no other server within 20 s")
	}
	if told := nc.DiscoveredServers(); len(told) > 0 {
		t.Errorf("the client was told addresses inside the container: %v", told)
	}
	post("/streams/ORDERS/step-down") // returns when the stream has a leader
	if ack, err := js.Publish(ctx, "orders", []byte("coat"), jetstream.WithRetryAttempts(40)); err != nil || ack.Sequence != 2 {
		t.Fatalf("%+v, %v", ack, err)
	}
	if status, _, err := c.Exec(ctx, []string{"midge", "dev", "start", "s1"}); err != nil || status != 0 {
		t.Errorf("a subcommand in the container: status %d, %v", status, err)
	}
}

package process_test

// The packetloss_* files run a cluster on the kernel's TCP stack, and drop packets between its servers. They need
// Linux, the privilege to make network namespaces, and the programs ip and nft. make soak runs them.

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const numServers = 3

// routerVariable names the router's namespace to the test process that runs in it.
const routerVariable = "MIDGE_TEST_ROUTER"

// network is a namespace for each server, and one for the router that joins them. The clients run in the router's
// namespace, so the host's own links, routes and rules are neither used nor changed.
type network struct {
	t       *testing.T
	ip, nft string // the programs
	router  string // the name of the router's namespace
}

func (n *network) namespaceOf(server int) string { return fmt.Sprint(n.router, "-", server) }

// addressOf returns a server's address. The router has the address 1 in the same subnet.
func addressOf(server int) string { return fmt.Sprintf("10.0.%d.2", server) }

// inNetwork runs test in a new process, in the router's namespace of a new network.
func inNetwork(t *testing.T, test func(n *network)) {
	n := &network{t: t, ip: harness.RequireTool(t, "ip"), nft: harness.RequireTool(t, "nft"), router: os.Getenv(routerVariable)}
	if n.router != "" {
		test(n)
		return
	}
	n.router = "midge-" + strings.ToLower(rand.Text()[:10])
	if err := n.addNamespace(n.router); err != nil {
		t.Skipf("SKIPPED: making a network namespace takes the capabilities SYS_ADMIN and NET_ADMIN: %v", err)
	}
	n.runInRouter("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
	n.run(n.ip, "-n", n.router, "link", "set", "lo", "up")
	for i := range numServers {
		n.addServerNamespace(i)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	if deadline, ok := t.Deadline(); ok {
		// End before go test panics, which would leave the namespaces behind.
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-10*time.Second))
		defer cancel()
	}
	cmd := exec.CommandContext(ctx, n.ip, "netns", "exec", n.router, self, "-test.v", "-test.run=^"+t.Name()+"$", fmt.Sprint("-test.short=", testing.Short()))
	cmd.Env = append(os.Environ(), routerVariable+"="+n.router, "MIDGE_TEST_BIN="+harness.Binary(t))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	// The servers are in the process group, and end with it.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Run(); err != nil {
		t.Fatalf("the test in the network: %v", err)
	}
}

// addNamespace makes a namespace, which is removed with its links when the test ends.
func (n *network) addNamespace(name string) error {
	if out, err := exec.Command(n.ip, "netns", "add", name).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	n.t.Cleanup(func() {
		if out, err := exec.Command(n.ip, "netns", "delete", name).CombinedOutput(); err != nil {
			n.t.Errorf("remove the namespace %s: %v: %s", name, err, out)
		}
	})
	return nil
}

func (n *network) addServerNamespace(server int) {
	namespace := n.namespaceOf(server)
	link := fmt.Sprint("server", server)
	gateway := fmt.Sprintf("10.0.%d.1", server)
	if err := n.addNamespace(namespace); err != nil {
		n.t.Fatal(err)
	}
	for _, args := range [][]string{
		{"-n", n.router, "link", "add", "name", link, "type", "veth", "peer", "name", "uplink", "netns", namespace},
		{"-n", n.router, "address", "add", gateway + "/24", "dev", link},
		{"-n", n.router, "link", "set", "dev", link, "up"},
		{"-n", namespace, "address", "add", addressOf(server) + "/24", "dev", "uplink"},
		{"-n", namespace, "link", "set", "dev", "uplink", "up"},
		{"-n", namespace, "link", "set", "dev", "lo", "up"},
		{"-n", namespace, "route", "add", "default", "via", gateway},
	} {
		n.run(n.ip, args...)
	}
}

func (n *network) run(program string, args ...string) string {
	n.t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		n.t.Fatalf("%s %q: %v: %s", program, args, err, out)
	}
	return string(out)
}

func (n *network) runInRouter(args ...string) string {
	n.t.Helper()
	return n.run(n.ip, append([]string{"netns", "exec", n.router}, args...)...)
}

// drop makes the router silently drop the packets between servers that match one of the nft expressions.
func (n *network) drop(matches ...string) {
	n.t.Helper()
	script := "add table ip faults; add chain ip faults between { type filter hook forward priority 0; }"
	for _, match := range matches {
		script += "; add rule ip faults between " + match + " counter drop"
	}
	n.runInRouter(n.nft, script)
}

var droppedPackets = regexp.MustCompile(`counter packets [1-9]`)

// hasDropped reports whether the current fault has dropped a packet.
func (n *network) hasDropped() bool {
	n.t.Helper()
	return droppedPackets.MatchString(n.runInRouter(n.nft, "list table ip faults"))
}

// heal ends the fault. TCP then delivers what the servers have sent in the meantime.
func (n *network) heal() {
	n.t.Helper()
	n.runInRouter(n.nft, "delete table ip faults")
}

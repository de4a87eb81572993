package harness

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// Server is a running server under test, either a child process or embedded in the test process.
type Server interface {
	// URL is where clients connect: nats://127.0.0.1:4222.
	URL() string
	// Addr is the host:port of the client listener.
	Addr() string
	// ClusterAddr is the host:port of the route listener, empty without one.
	ClusterAddr() string
	// LeafAddr is the host:port of the leafnode listener, empty without one.
	LeafAddr() string
	// WebSocketURL is where WebSocket clients connect, ws:// or wss://; empty without
	// such a listener.
	WebSocketURL() string
	// MonitorURL is the base URL of the monitoring pages, without a trailing slash.
	MonitorURL() string
	// Reload replaces the configuration and tells the server to reload it, without waiting for the result. The new
	// configuration must omit the listeners or leave them unchanged.
	Reload(t testing.TB, config string)
	// LameDuck starts lame duck mode and does not wait for its end.
	LameDuck(t testing.TB)
	// Stop shuts the server down gracefully and waits until it has exited. It is idempotent.
	Stop(t testing.TB)
	// Done is closed when the server is gone.
	Done() <-chan struct{}
	// IsEmbedded reports whether the server runs inside the test.
	IsEmbedded() bool
	// Log is what the server has logged so far.
	Log() string
}

// OnBinaryAndEmbedded runs scenario twice, each time with a new server: once against the binary and once against an
// embedded server. It is for what the two do in different ways, such as a reload by a signal or by a method.
func OnBinaryAndEmbedded(t *testing.T, config string, scenario func(t *testing.T, srv Server)) {
	t.Helper()
	ForEachStarter(t, func(t *testing.T, start Starter) { scenario(t, start(t, config)) })
}

// Starter starts a server with a configuration. If that sets no listen or http address, free loopback ports are used.
type Starter func(t testing.TB, config string) Server

// ForEachStarter is like OnBinaryAndEmbedded, but the scenario starts the servers itself, so that it can run several or
// restart one.
func ForEachStarter(t *testing.T, scenario func(t *testing.T, start Starter)) {
	t.Helper()
	t.Parallel()
	for _, way := range runModes {
		if only := os.Getenv("MIDGE_TEST_ONLY"); only != "" && only != way.name {
			continue
		}
		t.Run(way.name, func(t *testing.T) {
			t.Parallel()
			scenario(t, way.start)
		})
	}
}

// runModes are the ways in which a server can run.
var runModes = []struct {
	name  string
	start Starter
}{
	{"binary", StartBinary},
	{"embedded", StartEmbedded},
}

// Start starts a server for a scenario in which the process does not matter. It is embedded, unless MIDGE_TEST_ONLY
// selects the binary.
func Start(t testing.TB, config string) Server {
	t.Helper()
	if os.Getenv("MIDGE_TEST_ONLY") == "binary" {
		return StartBinary(t, config)
	}
	return StartEmbedded(t, config)
}

// These expressions match top-level listeners, which start a line, unlike listeners inside a block.
var (
	hasListen = regexp.MustCompile(`(?m)^listen:`)
	hasHTTP   = regexp.MustCompile(`(?m)^http:`)
)

var hasUI = regexp.MustCompile(`\bui *[:=]`)

// anyRoutePort matches the start of a cluster block from [Cluster.String] that leaves the choice of the port to the
// server.
var anyRoutePort = regexp.MustCompile(`(?m)^(cluster \{ name: [^,]+, listen: )"127\.0\.0\.1:-1"`)

// configFile is the configuration file of a server under test.
type configFile struct {
	path      string
	routeAddr string // the reserved address of the route listener, once the server has needed one
	// showsRecords adds ui: true, unless the configuration sets that option. An embedded server has no live page, but
	// its /dropz then shows the records that many tests read.
	showsRecords bool
}

// write writes config to the file, with the listeners that it leaves out. The route listener gets a reserved port. An
// ephemeral one might have belonged to a stopped server of another test, whose peers would then join this cluster.
func (f *configFile) write(t testing.TB, config string) {
	t.Helper()
	if anyRoutePort.MatchString(config) {
		if f.routeAddr == "" {
			f.routeAddr = FreeAddr(t)
		}
		config = anyRoutePort.ReplaceAllString(config, `${1}"`+f.routeAddr+`"`)
	}
	if f.showsRecords && !hasUI.MatchString(config) {
		config += "\nui: true"
	}
	writeFile(t, f.path, addDefaultListeners(config))
}

// addDefaultListeners adds the listeners that a configuration leaves out.
func addDefaultListeners(config string) string {
	var b strings.Builder
	if !hasListen.MatchString(config) {
		b.WriteString("listen: \"127.0.0.1:-1\"\n")
	}
	if !hasHTTP.MatchString(config) {
		b.WriteString("http: \"127.0.0.1:-1\"\n")
	}
	b.WriteString(config)
	b.WriteString("\n")
	return b.String()
}

// SkipIfOlderThan skips the test if the server is older than version, which the named feature requires. This can happen
// when scenarios run against a server other than midge.
func SkipIfOlderThan(t testing.TB, srv Server, version, feature string) {
	t.Helper()
	have := ReadInfo(t, srv).Version
	if olderThan(have, version) {
		t.Skipf("SKIPPED: %s needs version %s, this server says it is %s", feature, version, have)
	}
}

// olderThan compares versions by their first two numbers.
func olderThan(have, want string) bool {
	h, w := majorMinor(have), majorMinor(want)
	return h[0] < w[0] || (h[0] == w[0] && h[1] < w[1])
}

func majorMinor(version string) (n [2]int) {
	for i, part := range strings.SplitN(strings.TrimPrefix(version, "v"), ".", 3) {
		if i < len(n) {
			n[i], _ = strconv.Atoi(part) // a part that is not a number counts as 0
		}
	}
	return n
}

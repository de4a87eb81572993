package lint

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// module is the import path of the repository.
const module = "github.com/midge-nats/midge"

// Modules that some packages may use.
const (
	xsync      = "golang.org/x/sync"
	xcrypto    = "golang.org/x/crypto"
	nkeys      = "github.com/nats-io/nkeys"
	nuid       = "github.com/nats-io/nuid"
	jwt        = "github.com/nats-io/jwt/v2"
	natsgo     = "github.com/nats-io/nats.go"
	compress   = "github.com/klauspost/compress"
	cobra      = "github.com/spf13/cobra"
	pflag      = "github.com/spf13/pflag"
	cron       = "github.com/robfig/cron/v3"
	xsys       = "golang.org/x/sys"
	gobwas     = "github.com/gobwas"
	prometheus = "github.com/prometheus/client_golang"
	prommodel  = "github.com/prometheus/client_model"
	highway    = "github.com/minio/highwayhash"
	slimotlp   = "go.opentelemetry.io/proto/slim/otlp"
	protobuf   = "google.golang.org/protobuf"
	porcupine  = "github.com/anishathalye/porcupine"
	raft       = "go.etcd.io/raft/v3"
)

// helpers lists the utility packages that have nothing to do with messaging. Package core and all packages above it may
// import them.
var helpers = []string{"internal/base/...", "internal/logging"}

// A layer says what a set of packages may import. Packages of this module are named by their path within the module,
// and other modules by their full path. "x/..." matches x and everything below it. The standard library is always
// allowed, except for the packages in the never field.
type layer struct {
	packages    []string
	mayImport   []string
	neverImport []string
}

// graph is the package graph of docs/design/architecture.md, from the bottom up. The test fails for a package that is
// missing from the graph, so add new packages here. It also fails for an allowed import that no package uses.
var graph = []layer{
	// Layer 1: utility packages.
	{packages: helpers, mayImport: []string{"internal/base/group", "internal/base/mono", "internal/base/redact", xsync}},

	// Layer 2: subjects, the wire protocol, the configuration and traces.
	{packages: []string{"protocol"}, mayImport: []string{"internal/pubsub/header"}},
	{packages: []string{"internal/pubsub/header", "internal/pubsub/subject", "internal/pubsub/topic", "mqtt/internal/packet"}},
	{packages: []string{"internal/pubsub/inbox"}, mayImport: []string{"core"}}, // in layer 4
	{packages: []string{"internal/pubsub/..."}, mayImport: []string{"internal/pubsub/...", "protocol"}},
	{packages: []string{"internal/investigate/drops"}, mayImport: []string{"internal/base/mono", "internal/base/rate", "internal/pubsub/...", "protocol", "trace"}},
	{packages: []string{"internal/trace/watch"}, mayImport: []string{"trace", "trace/link", "internal/investigate/drops", "internal/pubsub/subject"}},
	{packages: []string{"conf/..."}, mayImport: join(helpers, "conf/internal/conflang", "internal/pubsub/subject", "internal/trace/watch", "trace", jwt)},
	{packages: []string{"internal/process"}, mayImport: []string{"conf", "internal/base/textfile"}},
	{packages: []string{"internal/trace/outcome"}, mayImport: []string{"trace", "trace/link", "internal/investigate/drops"}},
	{packages: []string{"internal/trace/timeline"}, mayImport: []string{"internal/base/wording", "trace", "trace/link"}},
	{packages: []string{"trace/render"}, mayImport: []string{"internal/base/wording", "trace", "trace/link", "internal/trace/outcome"}},
	{packages: []string{"trace/..."}, mayImport: []string{"trace/...", "internal/pubsub/header", compress}}, // they work with trace messages from any server

	// Layer 3: Core NATS. It does not depend on the configuration, JSON, HTTP, or the packages client, route, gateway
	// and leafnode.
	{packages: []string{"core"}, mayImport: join(helpers, "protocol", "trace", "internal/investigate/drops", "internal/pubsub/..."), neverImport: []string{"net/http", "encoding/json"}},
	{packages: []string{"internal/transport/websocket"}, mayImport: join(helpers, "protocol", gobwas, compress)},
	{packages: []string{"internal/transport/link"}, mayImport: join(helpers, "core", "protocol", "internal/investigate/drops", compress)},

	// Layer 4. These packages implement the seams of core for tracing and investigating, so core imports none of them.
	{packages: []string{"internal/investigate/notice"}, mayImport: join(helpers, "core", "protocol", "internal/investigate/drops", "internal/pubsub/...")},
	{packages: []string{"internal/trace/mark"}, mayImport: join(helpers, "core", "trace", "internal/pubsub/subject", "internal/trace/watch")},
	{packages: []string{"internal/trace/report"}, mayImport: []string{"core", "trace", "internal/trace/watch"}},
	{packages: []string{"internal/trace/domain"}, mayImport: []string{"core", "trace", "internal/trace/mark", "internal/trace/report"}},
	{
		packages:  []string{"internal/trace/response"},
		mayImport: join(helpers, "core", "protocol", "trace", "internal/investigate/drops", "internal/pubsub/...", "internal/trace/domain", "internal/trace/mark", "internal/trace/report", "internal/trace/watch"),
	},
	{
		packages:  []string{"internal/trace/watchserver"},
		mayImport: join(helpers, "core", "protocol", "trace", "internal/investigate/drops", "internal/pubsub/...", "internal/trace/mark", "internal/trace/report", "internal/trace/response", "internal/trace/watch"),
	},

	// The packages for the kinds of connection import core, but never each other.
	{packages: []string{"client"}, mayImport: join(helpers, "core", "protocol", "trace", "internal/investigate/drops", "internal/pubsub/...")},
	{packages: []string{"mqtt"}, mayImport: join(helpers, "core", "protocol", "trace", "internal/investigate/drops", "internal/pubsub/...", "internal/sandbox/fault", "mqtt/internal/packet")},
	{packages: []string{"internal/drain"}, mayImport: []string{"core", "protocol", "internal/base/wake", "internal/investigate/drops", "internal/pubsub/pullmsg", "internal/pubsub/subject"}},
	{packages: []string{"route", "gateway", "leafnode"}, mayImport: join(helpers, "internal/investigate/notice", "core", "protocol", "trace", "internal/investigate/drops", "internal/pubsub/...", "internal/transport/...")},

	// The storage packages deal with records, and do not depend on connections.
	{packages: []string{"jetstream/api"}, mayImport: []string{"internal/pubsub/pullmsg", "internal/pubsub/subject"}},
	{packages: []string{"internal/investigate/diagnosis"}, mayImport: []string{"internal/base/shell", "internal/base/wording", "internal/investigate/drops", "internal/pubsub/subject", "jetstream/api"}},
	{packages: []string{"internal/investigate/disclosure"}, mayImport: []string{"trace", "internal/investigate/drops", "internal/pubsub/...", "jetstream/api"}},
	{packages: []string{"internal/investigate/diagnosis/nearest"}, mayImport: []string{"internal/base/wording", "internal/pubsub/subject"}},
	{packages: []string{"jetstream/vfs"}, mayImport: []string{xsys}},
	{packages: []string{"jetstream/store/file/format"}, mayImport: []string{"jetstream/store", compress, xcrypto}},
	{packages: []string{"jetstream/store/layout"}, mayImport: join(helpers, "jetstream/api", "jetstream/store/...", "jetstream/vfs")},
	{packages: []string{"jetstream/store/..."}, mayImport: []string{"internal/pubsub/subject", "jetstream/store/...", "jetstream/vfs"}},
	{packages: []string{"jetstream/natsstore/..."}, mayImport: []string{"jetstream/store", "protocol", compress, xcrypto, highway}},

	// Raft and the meta group know neither connections nor streams.
	{packages: js("raft/..."), mayImport: join(js("raft/journal"), "jetstream/store/...", "jetstream/vfs", raft, protobuf)},
	{packages: js("catchup"), mayImport: []string{"jetstream/store/..."}},
	{packages: js("clock"), mayImport: []string{"internal/base/mono", "jetstream/store/..."}},
	{packages: js("meta"), mayImport: join(js("catchup"), "internal/base/wake", "internal/pubsub/subject", "jetstream/api", "jetstream/store/...")},
	{packages: js("reconcile"), mayImport: join(js("meta"), "jetstream/api")},
	{packages: js("rpc"), mayImport: join(helpers, "core", "jetstream/api")},
	{packages: js("proxy"), mayImport: join(js("rpc"), "core", "jetstream/store")},
	{packages: js("cluster"), mayImport: slices.Concat(helpers, js("meta", "proxy", "raft/...", "rpc"), storagePackages, []string{"core"})},

	// Consumers and sources access their stream through an interface, and a stream accesses its account through an
	// interface.
	{packages: js("events"), mayImport: []string{"core", "protocol", "trace", "internal/investigate/drops", "jetstream/api", "jetstream/store", nuid}},
	{packages: js("headers"), mayImport: []string{"internal/base/token", "protocol", "trace", "jetstream/api", "jetstream/store", cron}},
	{packages: js("inflow"), mayImport: []string{"core", "internal/base/mono"}},
	{packages: js("failover"), mayImport: []string{"core", "protocol", "internal/base/group", "internal/base/memlimit", "internal/base/mono", "internal/base/wake", "internal/pubsub/pullmsg", "internal/pubsub/subject", "internal/pubsub/sublist", "jetstream/api"}},
	{packages: js("backup"), mayImport: join(js("inflow"), "core", "jetstream/api", "jetstream/store", "internal/base/memlimit", "internal/base/wake", "jetstream/natsstore", nuid, compress)},
	{packages: js("consumer"), mayImport: slices.Concat(helpers, js("clock", "events"), storagePackages, []string{"core", "protocol", "trace", "internal/investigate/diagnosis", "internal/investigate/notice", "internal/investigate/drops", "internal/pubsub/pullmsg", "internal/pubsub/subject", nuid})},
	{
		packages:  js("source"),
		mayImport: slices.Concat(helpers, js("clock", "consumer", "events", "headers", "inflow"), []string{"core", "protocol", "internal/investigate/diagnosis", "internal/pubsub/subject", "jetstream/api", "jetstream/store", nuid}),
	},
	{packages: js("search"), mayImport: join(js("clock", "consumer", "events", "headers"), "internal/investigate/disclosure", "internal/pubsub/subject", "jetstream/api", "jetstream/store")},
	{
		packages: js("stream"),
		mayImport: slices.Concat(helpers, js("catchup", "clock", "consumer", "events", "failover", "headers", "proxy", "rpc", "search", "source"), storagePackages,
			[]string{"core", "protocol", "trace", "internal/investigate/diagnosis", "internal/investigate/disclosure", "internal/investigate/notice", "internal/investigate/drops", "internal/pubsub/...", nuid}),
	},
	{packages: js("replica"), mayImport: slices.Concat(helpers, js("catchup", "raft", "rpc", "stream"), []string{"core", "internal/pubsub/pullmsg", "jetstream/api", "jetstream/store/..."})},
	{
		packages: js("migrate"),
		mayImport: slices.Concat(helpers, js("backup", "cluster", "consumer", "headers", "meta", "rpc", "source", "stream"), storagePackages,
			[]string{"core", "protocol", "internal/process", "internal/pubsub/subject", "jetstream/natsstore"}),
	},
	{
		packages: js("catalog"),
		mayImport: slices.Concat(helpers, js("clock", "cluster", "meta", "migrate", "raft", "reconcile", "replica", "rpc", "stream"), storagePackages,
			[]string{"core", "internal/pubsub/subject"}),
	},
	{packages: []string{"jetstream"}, mayImport: join(helpers, "core", "protocol", "internal/investigate/diagnosis/...", "internal/investigate/disclosure", "internal/investigate/notice", "internal/investigate/drops", "internal/pubsub/...", "jetstream/...")},

	{packages: []string{"internal/investigate/history"}, mayImport: join(storagePackages, "core", "trace", "internal/base/group", "internal/investigate/disclosure", "internal/investigate/drops", "internal/pubsub/...")},
	{
		packages:  []string{"internal/investigate/finder"},
		mayImport: join(helpers, "internal/investigate/diagnosis", "internal/investigate/diagnosis/nearest", "internal/investigate/drops", "internal/pubsub/subject", "internal/trace/timeline", "jetstream/api", "trace", "trace/link"),
	},
	{packages: []string{"internal/monitor/broadcast"}, mayImport: []string{natsgo}},
	{packages: []string{"internal/investigate/diagnosis/report"}, mayImport: join(helpers, "internal/investigate/diagnosis", "jetstream/api", natsgo)},

	{packages: []string{"internal/sandbox/fault"}, mayImport: []string{"core"}},
	{packages: []string{"internal/sandbox"}, mayImport: []string{"core", "internal/base/netx", "internal/sandbox/fault", "internal/trace/mark", "protocol", "trace", "internal/investigate/drops", "internal/pubsub/...", "jetstream", "jetstream/api", "jetstream/vfs"}},

	{packages: []string{"internal/auth"}, mayImport: join(helpers, "core", "protocol", "internal/pubsub/access", nkeys, xcrypto)},
	{packages: []string{"internal/auth/revocation"}, mayImport: join(helpers, "internal/logging", "conf", "protocol", xcrypto)},
	{packages: []string{"internal/auth/resolver"}, mayImport: join(helpers, nkeys, jwt)},
	{packages: []string{"internal/auth/..."}, mayImport: join(helpers, "core", "protocol", "trace", "internal/investigate/notice", "internal/investigate/drops", "internal/pubsub/...", "internal/auth/...", nkeys, jwt, xsync)},

	{packages: []string{"internal/investigate/explain"}, mayImport: []string{"internal/base/wording", "conf", "protocol", "trace", "trace/link", "internal/investigate/drops", "internal/pubsub/...", "internal/trace/outcome"}},
	{packages: []string{"internal/monitor/metrics"}, mayImport: []string{"internal/monitor", "jetstream/api", prometheus, prommodel}},
	{ // The system account responds with the monitoring pages.
		packages:  []string{"internal/monitor", "internal/monitor/system"},
		mayImport: join(helpers, "core", "protocol", "trace", "conf", "internal/investigate/notice", "internal/trace/watch", "internal/trace/watchserver", "internal/investigate/drops", "internal/pubsub/...", "jetstream/api", "internal/monitor", "internal/investigate/explain", nuid, jwt),
	},

	// The OpenTelemetry exporter and the web UI do not depend on package server.
	{packages: []string{"internal/trace/otel/..."}, mayImport: join(helpers, "conf", "trace", "trace/link", "internal/trace/otel/...", "internal/trace/timeline", "internal/investigate/drops", compress, slimotlp, protobuf)},
	{
		packages: []string{"internal/ui/..."},
		mayImport: join(helpers, "trace/...", "internal/ui/...", "internal/investigate/diagnosis", "internal/investigate/explain", "internal/investigate/drops", "internal/pubsub/subject",
			"internal/trace/watch", "internal/trace/outcome", "internal/trace/timeline", "jetstream/api"),
	},

	// The clients of tracing, for the command.
	{
		packages:  []string{"internal/trace/tracer"},
		mayImport: join(helpers, "internal/investigate/drops", "internal/investigate/explain", "internal/pubsub/subject", "internal/trace/outcome", "internal/trace/watch", "trace", "trace/link", "trace/render", natsgo),
	},
	{
		packages:  []string{"internal/trace/watchclient"},
		mayImport: join(helpers, "internal/monitor/broadcast", "internal/investigate/drops", "internal/pubsub/subject", "internal/trace/otel/otlp", "internal/trace/otel/spans", "internal/trace/outcome", "internal/trace/timeline", "internal/trace/watch", slimotlp, "internal/ui/tracepage", "trace", "trace/link", "trace/render", natsgo, nkeys),
	},

	// Layer 5: the embedding API, which must not pull in heavy dependencies (see TestServerStaysLight).
	{packages: []string{"server/otel"}, mayImport: join(helpers, "server", "trace", "internal/trace/otel/spans", "internal/trace/otel/otlp", "internal/trace/watch")},
	{
		packages: []string{"server"},
		mayImport: slices.Concat(helpers, storagePackages, []string{
			"core", "client", "mqtt", "route", "gateway", "leafnode", "jetstream", "conf", "protocol", "trace", "internal/process", "internal/investigate/drops", "internal/pubsub/...",
			"internal/investigate/disclosure", "internal/drain", "internal/investigate/history", "internal/investigate/notice", "internal/sandbox",
			"internal/trace/domain", "internal/trace/report", "internal/trace/response", "internal/trace/watch", "internal/trace/watchserver",
			"internal/transport/...", "internal/auth/...", "internal/monitor", "internal/investigate/explain", "internal/monitor/system", nkeys, jwt, xsys,
		}),
	},
	{
		packages:  []string{"internal/devcluster/..."},
		mayImport: join(helpers, "server", "conf", "internal/sandbox", "internal/devcluster/assets", "jetstream/api", "jetstream/vfs", xsync),
	},
	{packages: []string{"test/conformance"}, mayImport: []string{"test/harness", compress, nkeys}},
	{packages: []string{"test/compare/bottleneck"}, mayImport: []string{xsys}},
	{packages: []string{"test/..."}, mayImport: []string{"...", natsgo}, neverImport: []string{module + "/cmd"}},

	// Layer 6: the command, which wires everything together.
	{
		packages: []string{"cmd/..."},
		mayImport: slices.Concat(helpers, storagePackages, []string{
			"internal/investigate/explain", "internal/trace/tracer", "internal/trace/watchclient",
			"internal/monitor/broadcast", "internal/investigate/finder", "internal/sandbox", "internal/investigate/diagnosis/...", "internal/devcluster/...", "internal/trace/outcome", "internal/trace/timeline",
			"cmd/midge/internal/...", "server/...", "conf", "trace/...", "jetstream", "jetstream/natsstore", "internal/process", "internal/pubsub/subject",
			"internal/investigate/drops", "internal/trace/watch", "internal/monitor/...", "internal/trace/otel/...", "internal/ui/...", cobra, pflag, natsgo, nkeys, jwt, xsys, slimotlp,
		}),
	},

	// The examples use only what other modules can import.
	{packages: []string{"examples/..."}, mayImport: []string{natsgo}},

	// Development tools, which are not linked into any released binary.
	{packages: []string{"internal/testkit/kvmodel"}, mayImport: []string{porcupine}},
	{packages: []string{"internal/testkit/rawclient"}, mayImport: []string{"internal/base/group"}},
	{packages: []string{"internal/testkit/coretest"}, mayImport: []string{"core", "protocol", "internal/base/group", "internal/testkit/testutil"}},
	{packages: []string{"internal/testkit/tracetest"}, mayImport: []string{"core", "protocol", "trace", "internal/testkit/coretest", "internal/trace/..."}},
	{packages: []string{"internal/testkit/..."}},
}

// storagePackages are the packages that describe and store streams without a server.
var storagePackages = []string{"jetstream/api", "jetstream/store/...", "jetstream/vfs"}

// js returns the paths of packages below jetstream/internal.
func js(names ...string) (paths []string) {
	for _, name := range names {
		paths = append(paths, "jetstream/internal/"+name)
	}
	return paths
}

// join returns a new slice with the elements of list followed by the remaining arguments.
func join(list []string, more ...string) []string {
	return append(slices.Clone(list), more...)
}

// matchesAnyPattern reports whether path is matched by one of the patterns.
func matchesAnyPattern(path string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		if p == "..." {
			return true
		}
		if base, ok := strings.CutSuffix(p, "/..."); ok {
			return path == base || strings.HasPrefix(path, base+"/")
		}
		return path == p
	})
}

// listedPackage is what the go command reports about a package.
type listedPackage struct {
	ImportPath string
	Imports    []string
	Standard   bool
}

// goList asks the go command about packages of this module.
func goList(t *testing.T, args ...string) []listedPackage {
	t.Helper()
	cmd := exec.Command("go", append([]string{"list", "-e", "-json=ImportPath,Imports,Standard"}, args...)...)
	cmd.Dir = root(t)
	out, err := cmd.Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			t.Fatalf("go list: %v\n%s", err, exit.Stderr)
		}
		t.Fatalf("go list: %v", err)
	}
	var list []listedPackage
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p listedPackage
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return list
		} else if err != nil {
			t.Fatalf("go list: %v", err)
		}
		list = append(list, p)
	}
}

func TestImportsFollowTheGraph(t *testing.T) {
	used := make([][]string, len(graph)) // what the packages of a layer import
	for _, p := range goList(t, "./...") {
		path := strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
		i := slices.IndexFunc(graph, func(l layer) bool { return matchesAnyPattern(path, l.packages) })
		if i < 0 {
			t.Errorf("package %s has no place in the graph of imports_test.go", path)
			continue
		}
		for _, imported := range p.Imports {
			if why := whyForbidden(graph[i], imported); why != "" {
				t.Errorf("%s imports %s: %s", path, imported, why)
			}
		}
		used[i] = append(used[i], p.Imports...)
	}
	for i, l := range graph {
		for _, m := range l.mayImport {
			only := layer{mayImport: []string{m}}
			needed := func(imported string) bool {
				return strings.Contains(imported, ".") && whyForbidden(only, imported) == ""
			}
			if !slices.Contains(helpers, m) && !slices.ContainsFunc(used[i], needed) {
				t.Errorf("%s may import %s and none does", l.packages, m)
			}
		}
	}
}

// whyForbidden returns why a package of the layer may not import something, "" if it may.
func whyForbidden(l layer, imported string) string {
	if slices.ContainsFunc(l.neverImport, func(n string) bool { return imported == n || strings.HasPrefix(imported, n+"/") }) {
		return "never from here"
	}
	if ours, ok := strings.CutPrefix(imported, module+"/"); ok {
		if !matchesAnyPattern(ours, l.mayImport) {
			return "against the package graph"
		}
		return ""
	}
	first, _, _ := strings.Cut(imported, "/")
	if !strings.Contains(first, ".") {
		return "" // the standard library
	}
	if !slices.ContainsFunc(l.mayImport, func(m string) bool { return imported == m || strings.HasPrefix(imported, m+"/") }) {
		return "a module this package may not use"
	}
	return ""
}

// A program that embeds a server does not get a command-line framework, a metrics library or
// an exporter of traces with it.
func TestServerStaysLight(t *testing.T) {
	heavy := []string{cobra, prometheus, pflag, natsgo, slimotlp}
	for _, p := range goList(t, "-deps", "./server", "./test") {
		for _, h := range heavy {
			if p.ImportPath == h || strings.HasPrefix(p.ImportPath, h+"/") {
				t.Errorf("a program that embeds a server gets %s", p.ImportPath)
			}
		}
	}
}

func TestForbidden(t *testing.T) {
	l := layer{mayImport: []string{"core", "jetstream/...", xsync}, neverImport: []string{"net/http"}}
	for imported, allowed := range map[string]bool{
		"fmt":                               true,
		"net":                               true,
		"net/http":                          false,
		"net/http/httptest":                 false,
		module + "/core":                    true,
		module + "/core/x":                  false,
		module + "/jetstream/store/file":    true,
		module + "/server":                  false,
		xsync + "/errgroup":                 true,
		xcrypto + "/bcrypt":                 false,
		"github.com/nats-io/nats-server/v2": false,
	} {
		if got := whyForbidden(l, imported) == ""; got != allowed {
			t.Errorf("%s: allowed is %v, want %v", imported, got, allowed)
		}
	}
}

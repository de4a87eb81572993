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
	highway    = "github.com/minio/highwayhash"
	slimotlp   = "go.opentelemetry.io/proto/slim/otlp"
	protobuf   = "google.golang.org/protobuf"
	raft       = "go.etcd.io/raft/v3"
)

// helpers know nothing of messaging; everything from core up may use them.
var helpers = []string{"internal/base/bufpool", "internal/base/queue", "internal/base/redact", "internal/base/netx", "internal/logging", "internal/base/group", "core", "internal/base/token"}

// A layer says what a package may import: packages of this module by their
// path within it, other modules by their whole path. "x/..." is x and
// everything below it. The standard library is allowed but for never.
type layer struct {
	packages []string
	may      []string
	never    []string
}

// graph is the package graph of docs/architecture.md, from the bottom up. A
// package that is not in it fails the test: give it its place. So does what is
// allowed and not made use of.
var graph = []layer{
	{packages: join(helpers, "internal/pubsub/subject", "protocol"), may: []string{xsync}},
	{packages: []string{"internal/base/textfile"}, may: []string{"internal/base/redact"}},
	{packages: []string{"internal/pubsub/sublist"}, may: []string{"internal/pubsub/subject"}},
	{packages: []string{"core"}, may: []string{"protocol"}},
	{packages: []string{"core"}, may: []string{"internal/pubsub/subject", "protocol"}},
	{packages: []string{"internal/pubsub/access"}, may: []string{"internal/pubsub/subject", "internal/pubsub/sublist", "protocol"}},
	{packages: []string{"conf/internal/conflang"}, may: []string{"internal/base/redact", "internal/base/textfile"}},
	{packages: []string{"conf"}, may: []string{"conf/internal/conflang", "internal/base/redact", "internal/pubsub/subject", "internal/base/textfile", jwt}},
	{packages: []string{"cmd/midge/internal/slack"}, may: []string{"golang.org/x/sys/unix"}},
	{packages: []string{"internal/process"}, may: []string{"conf"}},
	{packages: []string{"internal/monitor/explain"}, may: []string{"conf", "internal/pubsub/subject"}},
	{packages: []string{"internal/transport/websocket"}, may: join(helpers, "protocol", gobwas, compress)},
	{packages: []string{"trace"}, may: []string{compress}},
	{packages: []string{"internal/pubsub/drops", "core"}, may: []string{"trace"}},

	{ // Core NATS: knows no configuration, no JSON, no HTTP, no protocol package.
		packages: []string{"core"},
		may: join(helpers, "protocol", "internal/pubsub/access", "core", "core", "core", "internal/pubsub/sublist", "internal/pubsub/subject",
			"internal/pubsub/drops", "trace"),
		never: []string{"net/http", "encoding/json"},
	},
	{packages: []string{"internal/transport/link"}, may: join(helpers, "core", "protocol", "internal/pubsub/drops", compress)},

	// The protocols see core and never each other.
	{packages: []string{"client"}, may: join(helpers, "core", "protocol", "internal/pubsub/subject", "internal/pubsub/drops", "trace")},
	{
		packages: []string{"route", "gateway", "leafnode"},
		may: join(helpers, "core", "protocol", "internal/pubsub/access", "core", "internal/pubsub/subject", "internal/pubsub/sublist", "trace",
			"internal/transport/link", "internal/transport/websocket", "internal/pubsub/drops"),
	},

	// A store knows records, not connections.
	{packages: []string{"jetstream/api"}, may: []string{"internal/pubsub/subject"}},
	{packages: []string{"jetstream/vfs"}},
	{packages: []string{"jetstream/store/subjects"}, may: []string{"internal/pubsub/subject"}},
	{packages: []string{"jetstream/store/file"}, may: []string{"jetstream/store"}},
	{packages: []string{"jetstream/store/file/format"}, may: []string{"jetstream/store", compress, xcrypto}},
	{packages: []string{"jetstream/store/file"}, may: []string{"jetstream/store/file/format", "jetstream/vfs"}},
	{packages: []string{"jetstream/store/..."}, may: []string{"internal/pubsub/subject", "jetstream/store/subjects", "jetstream/vfs", "jetstream/store/..."}},
	{packages: []string{"jetstream/natsstore/..."}, may: []string{"jetstream/store", "protocol", compress, xcrypto, highway}},
	{packages: []string{"jetstream/internal/raft/journal"}, may: []string{"jetstream/vfs", "jetstream/store/..."}},
	{packages: []string{"jetstream/internal/raft"}, may: []string{"jetstream/internal/raft/journal", "jetstream/store", raft, protobuf}},
	{packages: []string{"jetstream/internal/catchup"}, may: []string{"jetstream/store/..."}},
	{packages: []string{"jetstream/internal/meta"}, may: []string{"jetstream/api", "jetstream/store/layout", "jetstream/internal/catchup", "jetstream/store/..."}},
	{packages: []string{"jetstream/internal/rpc"}, may: []string{"core", "internal/base/group", "internal/base/queue", "internal/base/token", "jetstream/api"}},
	{packages: []string{"jetstream"}, may: []string{"jetstream/api", "jetstream/store/...", "jetstream/vfs"}},
	{packages: []string{"jetstream"}, may: []string{"core", "jetstream/vfs"}},
	{packages: []string{"jetstream/internal/cluster"}, may: []string{"jetstream/api", "jetstream/vfs", "internal/base/group", "internal/base/queue", "internal/base/token", "jetstream/internal/raft/journal", "jetstream/internal/meta", "jetstream/internal/raft", "jetstream/store/..."}},
	{packages: []string{"jetstream/internal/cluster"}, may: []string{"jetstream/api", "jetstream/internal/rpc", "jetstream/internal/cluster", "jetstream/internal/meta", "jetstream/internal/rpc", "jetstream/internal/raft"}},
	{packages: []string{"jetstream/internal/reconcile"}, may: []string{"jetstream/api", "jetstream/internal/meta"}},
	{packages: []string{"jetstream/internal/clock"}, may: []string{"jetstream/store"}},
	{packages: []string{"jetstream/internal/rpc"}, may: []string{"core", "protocol"}},
	{packages: []string{"jetstream/internal/events"}, may: []string{"core", "jetstream/api", nuid}},
	{packages: []string{"jetstream/store/layout"}, may: []string{"internal/base/token", "jetstream/api", "jetstream/vfs", "jetstream/store/..."}},
	{packages: []string{"jetstream/internal/events"}, may: []string{"core", "internal/pubsub/drops", "jetstream/api", "jetstream/store", "protocol", "trace"}},
	{ // What a consumer delivers; of its stream it knows an interface.
		packages: []string{"jetstream/internal/consumer"},
		may: join(helpers, "core", "jetstream/api", "jetstream/vfs", "jetstream/store/...", "jetstream/internal/clock", "jetstream/internal/events", "jetstream/store/layout", "jetstream/internal/events",
			"protocol", "internal/pubsub/subject", nuid),
	},
	{packages: []string{"jetstream/internal/headers"}, may: []string{"jetstream/api", "jetstream/store", "protocol", "trace", cron}},
	{ // How other streams are copied; of the one that copies it knows an interface.
		packages: []string{"jetstream/internal/source"},
		may: []string{"core", "jetstream/api", "jetstream/store", "jetstream/internal/clock", "jetstream/internal/consumer", "jetstream/internal/events", "jetstream/internal/headers",
			"protocol", "internal/pubsub/subject", "internal/base/token", nuid},
	},
	{packages: []string{"jetstream/internal/stream"}},
	{packages: []string{"jetstream/internal/stream"}, may: []string{"jetstream", "jetstream/store"}},
	{packages: []string{"jetstream/internal/stream"}, may: []string{"core", "internal/pubsub/sublist"}},
	{packages: []string{"jetstream/internal/stream"}, may: []string{"internal/pubsub/subject", "jetstream/api", "jetstream/internal/clock", "jetstream/internal/events", "jetstream/store"}},
	{packages: []string{"jetstream/internal/stream"}, may: []string{"jetstream/api", "jetstream/internal/stream", "jetstream/store/layout", "jetstream/internal/catchup", "jetstream/store/..."}},
	{ // Archives and their way to a client and back; knows no streams.
		packages: []string{"jetstream/internal/backup"},
		may:      []string{"core", "jetstream/api", "jetstream/store", "jetstream/natsstore", nuid, compress},
	},
	{ // One copy of a stream. What it needs of its account is an interface.
		packages: []string{"jetstream/internal/stream"},
		may: join(helpers, "core", "jetstream/api", "jetstream/vfs", "jetstream/store/...", "jetstream/internal/clock", "jetstream/internal/events", "jetstream/store/layout", "jetstream/internal/events",
			"jetstream/internal/headers", "jetstream/internal/consumer", "jetstream/internal/source", "jetstream/internal/catchup", "jetstream/internal/stream", "jetstream/internal/stream", "jetstream/internal/stream", "jetstream/internal/stream", "jetstream/internal/stream", "protocol", "internal/pubsub/subject", "internal/pubsub/sublist", "internal/pubsub/drops", "trace", nuid),
	},
	{packages: []string{"jetstream/internal/stream"}, may: []string{"core", "jetstream/api", "jetstream/internal/rpc", "jetstream/internal/stream", "jetstream/store", "jetstream/internal/stream", "protocol"}},
	{packages: []string{"jetstream/internal/replica"}, may: []string{"core", "core", "internal/base/group", "jetstream/api", "jetstream/internal/stream", "jetstream/internal/rpc", "jetstream/internal/raft", "jetstream/internal/catchup", "jetstream/store/...", "jetstream/internal/stream"}},
	{ // Streams out of a nats-server's files and out of backups.
		packages: []string{"jetstream/internal/migrate"},
		may: []string{"core", "jetstream/api", "jetstream/vfs", "jetstream/store/...", "jetstream/natsstore", "jetstream/store/layout", "jetstream/internal/headers", "jetstream/internal/consumer",
			"jetstream/internal/source", "jetstream/internal/backup", "jetstream/internal/stream", "protocol", "internal/pubsub/subject", "internal/process"},
	},
	{ // Streams out of the copies that several servers have taken over.
		packages: []string{"jetstream/internal/migrate"},
		may:      []string{"internal/base/group", "jetstream/api", "jetstream/vfs", "jetstream/store/...", "jetstream/store/layout", "jetstream/internal/meta", "jetstream/internal/cluster", "jetstream/internal/rpc", "jetstream/internal/migrate"},
	},
	{ // Accounts, the API, and who answers.
		packages: []string{"jetstream"},
		may:      join(helpers, "core", "jetstream/...", "protocol", "internal/pubsub/subject", "internal/pubsub/drops"),
	},

	// They serve any server's trace messages.
	{packages: []string{"trace/link", "trace/render"}, may: []string{"trace/..."}},
	{packages: []string{"internal/ui/diagram"}},
	{packages: []string{"internal/ui/tracepage"}, may: []string{"trace/...", "internal/ui/diagram", "internal/monitor/explain"}},

	{packages: []string{"internal/ui/livepage"}, may: []string{"internal/base/group", "internal/ui/diagram", "internal/ui/tracepage", "internal/pubsub/drops", "trace/..."}},

	{packages: []string{"internal/auth"}, may: join(helpers, "core", "protocol", "internal/pubsub/access", nkeys, xcrypto)},
	{
		packages: []string{"internal/monitor/system", "internal/monitor"},
		may: join(helpers, "core", "protocol", "trace", "conf", "internal/pubsub/access", "internal/pubsub/subject", "jetstream/api", "internal/monitor/explain", "internal/pubsub/drops",
			"internal/monitor", // the system account answers with the monitoring pages
			nuid),
	},
	{packages: []string{"internal/auth/revocation"}, may: []string{"conf", "internal/base/group", "protocol", xcrypto}},
	{packages: []string{"internal/auth/resolver"}, may: []string{"internal/base/redact", "internal/base/textfile", nkeys, jwt}},
	{ // Who is let in beyond what the configuration itself says.
		packages: []string{"internal/auth/operator", "internal/auth/callout"},
		may: join(helpers, "core", "protocol", "internal/pubsub/access", "internal/pubsub/subject", "internal/auth/resolver", "internal/auth", "internal/auth/operator",
			"internal/base/textfile", nkeys, jwt, xsync),
	},
	{ // What the monitoring pages show, for Prometheus.
		packages: []string{"internal/monitor/metrics"},
		may:      []string{"internal/monitor", "jetstream/api", prometheus},
	},
	// The packages that export spans know nothing of the server, but for the one that
	// joins them with it.
	{packages: []string{"internal/otel/spans"}, may: []string{"trace", slimotlp}},
	{packages: []string{"internal/otel/otlp"}, may: []string{"conf", "internal/base/group", "internal/base/textfile", compress, slimotlp, protobuf}},
	{packages: []string{"internal/otel/exporter"}, may: []string{"trace", "internal/base/group", "internal/otel/spans", "internal/otel/otlp", slimotlp}},
	{packages: []string{"server/otel"}, may: []string{"server", "trace", "internal/base/group", "internal/otel/spans", "internal/otel/otlp"}},
	{ // The embeddable API: stays light, see TestServerStaysLight.
		packages: []string{"server"},
		may: join(helpers, "core", "client", "route", "gateway", "leafnode", "jetstream/...", "internal/monitor/system",
			"internal/auth", "internal/monitor", "internal/auth/operator", "internal/auth/callout", "internal/auth/resolver", "internal/auth/revocation", "internal/monitor/explain",
			"internal/transport/link", "internal/transport/websocket", "internal/process", "internal/base/textfile", "conf", "protocol", "trace", "internal/pubsub/access", "internal/pubsub/subject", nkeys, jwt),
	},
	{ // The command joins everything.
		packages: []string{"cmd/..."},
		may: join(helpers, "server/...", "conf", "trace/...", "jetstream/api", "jetstream/internal/migrate", "jetstream/natsstore", "jetstream/vfs", "jetstream/store/...", "internal/monitor/metrics", "internal/process", "cmd/midge/internal/slack", "internal/base/textfile", "internal/pubsub/subject",
			"internal/monitor", "internal/monitor/explain", "internal/ui/tracepage", "internal/ui/livepage", "internal/otel/otlp", "internal/otel/exporter", cobra, pflag, natsgo, nkeys, xsys, slimotlp),
	},
	{packages: []string{"jetstream", "internal/dev/lint", "internal/dev/testsum", "internal/dev/tooltests", "internal/dev/crosscheck", "internal/dev/testutil", "internal/dev/testutil"}},
	{packages: []string{"jetstream/store/storetest"}, may: []string{"internal/pubsub/subject", "jetstream/store"}},
	{packages: []string{"test/conformance"}, may: []string{"test/harness", compress, nkeys}},
	{packages: []string{"test/..."}, may: []string{"...", natsgo}, never: []string{module + "/cmd"}},
}

// join returns a new list of helpers and more.
func join(list []string, more ...string) []string {
	return append(slices.Clone(list), more...)
}

// within reports whether path is matched by one of the patterns.
func within(path string, patterns []string) bool {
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

// listed is what the go command tells about a package.
type listed struct {
	ImportPath string
	Imports    []string
	Standard   bool
}

// goList asks the go command about packages of this module.
func goList(t *testing.T, args ...string) []listed {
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
	var list []listed
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p listed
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
		i := slices.IndexFunc(graph, func(l layer) bool { return within(path, l.packages) })
		if i < 0 {
			t.Errorf("package %s has no place in the graph of imports_test.go", path)
			continue
		}
		for _, imported := range p.Imports {
			if why := forbidden(graph[i], imported); why != "" {
				t.Errorf("%s imports %s: %s", path, imported, why)
			}
		}
		used[i] = append(used[i], p.Imports...)
	}
	for i, l := range graph {
		for _, m := range l.may {
			only := layer{may: []string{m}}
			needed := func(imported string) bool { return strings.Contains(imported, ".") && forbidden(only, imported) == "" }
			if !slices.Contains(helpers, m) && !slices.ContainsFunc(used[i], needed) {
				t.Errorf("%s may import %s and none does", l.packages, m)
			}
		}
	}
}

// forbidden returns why a package of the layer may not import something, "" if it may.
func forbidden(l layer, imported string) string {
	if slices.ContainsFunc(l.never, func(n string) bool { return imported == n || strings.HasPrefix(imported, n+"/") }) {
		return "never from here"
	}
	if ours, ok := strings.CutPrefix(imported, module+"/"); ok {
		if !within(ours, l.may) {
			return "against the package graph"
		}
		return ""
	}
	first, _, _ := strings.Cut(imported, "/")
	if !strings.Contains(first, ".") {
		return "" // the standard library
	}
	if !slices.ContainsFunc(l.may, func(m string) bool { return imported == m || strings.HasPrefix(imported, m+"/") }) {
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
	l := layer{may: []string{"core", "jetstream/...", xsync}, never: []string{"net/http"}}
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
		if got := forbidden(l, imported) == ""; got != allowed {
			t.Errorf("%s: allowed is %v, want %v", imported, got, allowed)
		}
	}
}

package lint

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// module is the import path of the repository.
const module = "github.com/midge-nats/midge"

// In the tables of this file, a path stands for a package and all packages below it. Those of this module are relative
// to its root.

// layers are the layers of docs/design/architecture.md, from the bottom up. A package is in the layer of the longest
// path that it is below. It imports nothing from a higher layer.
var layers = [][]string{
	{"internal/base", "internal/logging"},
	{
		"protocol", "trace", "conf", "jetstream/api", "internal/pubsub", "internal/process", "internal/flows",
		"internal/trace/record/drops", "internal/trace/record/disclosure", "internal/trace/judge/outcome", "internal/trace/record/watch",
	},
	{"internal/core", "internal/transport"},
	{
		"internal/client", "internal/mqtt", "route", "gateway", "leafnode", "jetstream", "internal", "internal/pubsub/inbox",
		"internal/flows/flowmap", "internal/flows/keeper",
	},
	{"server", "test", "internal/devcluster", "internal/testkit"},
	{"cmd", "examples"},
}

// A ban forbids imports that the layers would allow. A path that is on both sides may still import what is below it.
type ban struct {
	packages []string // nil for all
	except   []string
	imports  []string
	reason   string
}

var wireProtocols = []string{"internal/client", "internal/mqtt", "route", "gateway", "leafnode", "jetstream"}

const upwards = "show imports judge, and judge imports record"

var bans = []ban{
	{packages: wireProtocols, imports: wireProtocols, reason: "the wire protocols meet only in core"},
	{packages: wireProtocols, imports: []string{"conf"}, reason: "package server translates the configuration"},
	{packages: []string{"internal/core"}, imports: []string{"conf", "encoding/json"}, reason: "configuration and encodings belong above core"},
	{packages: []string{"internal/core", "internal/trace/record/disclosure"}, imports: []string{"net/http"}, reason: "HTTP belongs above core"},
	{
		packages: []string{
			"jetstream/api", "jetstream/store", "jetstream/vfs", "jetstream/natsstore", "internal/store", "jetstream/internal/raft", "jetstream/internal/meta",
		},
		imports: []string{"internal/core", "jetstream/internal/stream"},
		reason:  "stores, Raft and the meta group know neither connections nor running streams",
	},
	{packages: []string{"internal/trace/record"}, imports: []string{"internal/trace/judge", "internal/trace/otel", "internal/trace/show"}, reason: upwards},
	{packages: []string{"internal/trace/judge"}, imports: []string{"internal/trace/otel", "internal/trace/show"}, reason: upwards},
	{packages: []string{"internal/trace/otel", "server"}, imports: []string{"internal/trace/show"}, reason: "only commands and pages show"},
	{packages: []string{"examples"}, imports: []string{"internal"}, reason: "examples use only what other modules can import"},
	{except: []string{"test", "internal/testkit"}, imports: []string{"test", "internal/testkit"}, reason: "it is only for tests"},
	{imports: []string{"github.com/nats-io/nats-server"}, reason: "midge shares no code with nats-server"},
}

// heavyModules are not linked into a program that embeds a server.
var heavyModules = []string{"github.com/spf13", "github.com/prometheus", "github.com/nats-io/nats.go", "go.opentelemetry.io"}

// longestParent returns the longest of the paths that is pkg or has pkg below it, or "" if there is none.
func longestParent(pkg string, paths []string) (longest string) {
	for _, path := range paths {
		if len(path) > len(longest) && strings.HasPrefix(pkg+"/", path+"/") {
			longest = path
		}
	}
	return longest
}

// layerOf returns the layer of a package, counted from 1. It returns 0 if the package is in none, as those of other
// modules are.
func layerOf(pkg string) int {
	parent := longestParent(pkg, slices.Concat(layers...))
	return 1 + slices.IndexFunc(layers, func(paths []string) bool { return slices.Contains(paths, parent) })
}

func (b ban) forbids(pkg, imported string) bool {
	from, to := longestParent(pkg, b.packages), longestParent(imported, b.imports)
	applies := (b.packages == nil || from != "") && longestParent(pkg, b.except) == ""
	return applies && to != "" && to != from
}

// whyForbidden returns why a package may not import another, or "" if it may.
func whyForbidden(pkg, imported string) string {
	if layerOf(imported) > layerOf(pkg) {
		return "it is in a higher layer"
	}
	for _, b := range bans {
		if b.forbids(pkg, imported) {
			return b.reason
		}
	}
	return ""
}

// listedPackage is what the go command reports about a package.
type listedPackage struct {
	ImportPath string
	Imports    []string
}

// goList asks the go command about packages of this module.
func goList(t *testing.T, args ...string) []listedPackage {
	t.Helper()
	cmd := exec.Command("go", append([]string{"list", "-e", "-json=ImportPath,Imports"}, args...)...)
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

func TestImportsFollowLayersAndBans(t *testing.T) {
	for _, p := range goList(t, "./...") {
		pkg := strings.TrimPrefix(p.ImportPath, module+"/")
		if layerOf(pkg) == 0 {
			t.Errorf("package %s is in none of the layers of imports_test.go", pkg)
		}
		for _, imported := range p.Imports {
			if why := whyForbidden(pkg, strings.TrimPrefix(imported, module+"/")); why != "" {
				t.Errorf("%s must not import %s: %s", pkg, imported, why)
			}
		}
	}
}

// A rule for a folder that has moved would check nothing.
func TestLayersAndBansNameFolders(t *testing.T) {
	paths := slices.Concat(layers...)
	for _, b := range bans {
		paths = slices.Concat(paths, b.packages, b.except)
	}
	for _, path := range paths {
		if _, err := os.Stat(filepath.Join(root(t), path)); err != nil {
			t.Error(err)
		}
	}
}

func TestServerStaysLight(t *testing.T) {
	for _, p := range goList(t, "-deps", "./server", "./test") {
		if longestParent(p.ImportPath, heavyModules) != "" {
			t.Errorf("a program that embeds a server gets %s", p.ImportPath)
		}
	}
}

func TestForbiddenImportsAreFound(t *testing.T) {
	for _, c := range []struct {
		pkg, imported string
		allowed       bool
	}{
		{"route", "internal/core", true},
		{"internal/core", "route", false},
		{"route", "gateway", false},
		{"jetstream", "jetstream/api", true},
		{"internal/core", "internal/pubsub/subject", true},
		{"internal/core", "internal/pubsub/inbox", false},
		{"internal/core", "net", true},
		{"internal/core", "net/http/httptest", false},
		{"server", "testing", true},
		{"server", "internal/testkit/simnet", false},
		{"internal/testkit/harness", "internal/testkit/simnet", true},
		{"internal/testkit/harness", "github.com/nats-io/nats-server/v2/server", false},
	} {
		if why := whyForbidden(c.pkg, c.imported); (why == "") != c.allowed {
			t.Errorf("%s imports %s: got %q, want allowed = %v", c.pkg, c.imported, why, c.allowed)
		}
	}
}

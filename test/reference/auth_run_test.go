package reference_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// waitTimeout limits each wait for a server. It only catches hangs: no outcome is defined by a time without an event.
const waitTimeout = 15 * time.Second

// scenario fills a table of cells. It does the same whichever program it runs on.
type scenario struct {
	name string
	play func(*run)
	// natsServer names a server that is nats-server in midge's run too, which makes the system a mixed one.
	natsServer string
}

// andMixed returns the scenario, and for each of the named servers a variant in which that one is nats-server.
func (s scenario) andMixed(servers ...string) []scenario {
	variants := []scenario{s}
	for _, name := range servers {
		variants = append(variants, scenario{name: s.name + "+nats-server-as-" + name, play: s.play, natsServer: name})
	}
	return variants
}

// cell is the place of one observation. In a table of logins, the row is a listener and the column a login.
type cell struct {
	row, column string
	// detail names a further observation. It is compared only if the outcomes of the cell without it are equal.
	detail string
}

// table holds the outcomes of one run.
type table map[cell]string

// startCell records whether the servers have accepted their configurations. If not, the scenario ends there.
var startCell = cell{row: "configuration", column: "start"}

// The outcomes of startCell.
const (
	starts       = "starts"
	doesNotStart = "does not start"
)

// program is what a run starts its servers with.
type program struct {
	path    string // of the binary; empty for servers that are embedded in the test
	isMidge bool
	// natsServerPath is the binary for the other servers of a mixed system.
	natsServerPath string
	// selection says which logins are tried. The default is all.
	selection selection
}

// run is one scenario on one program.
type run struct {
	t        *testing.T
	scenario scenario
	program  program
	certs    *certificates
	dir      string
	addrs    map[string]string // by the name of a placeholder
	cells    table
}

// playOn runs the scenario in a subtest, at whose end its servers are stopped. It returns nil if the subtest fails.
func (s scenario) playOn(t *testing.T, name string, p program, certs *certificates) table {
	cells := table{startCell: starts}
	hasPassed := t.Run(name, func(t *testing.T) {
		defer func() {
			cause := recover()
			if cause != nil && cause != (startRefusal{}) {
				t.Fatalf("panic: %v", cause)
			}
		}()
		s.play(&run{t: t, scenario: s, program: p, certs: certs, dir: t.TempDir(), addrs: map[string]string{}, cells: cells})
	})
	if !hasPassed {
		return nil
	}
	return cells
}

// startRefusal is the panic that ends a scenario whose configuration a server refuses.
type startRefusal struct{}

// note records an outcome.
func (r *run) note(row, column string, outcome any) {
	r.cells[cell{row: row, column: column}] = fmt.Sprint(outcome)
}

// addr returns the loopback address that is reserved for a name.
func (r *run) addr(name string) string {
	if r.addrs[name] == "" {
		r.addrs[name] = "127.0.0.1:" + strconv.Itoa(harness.FreePort(r.t))
	}
	return r.addrs[name]
}

// placeholder matches <NAME> in a configuration. A name with a dot belongs to a certificate, and any other name stands
// for an address, or with the suffix -port for its port.
var placeholder = regexp.MustCompile(`<[\w.+-]+>`)

// expand replaces the placeholders of a configuration.
func (r *run) expand(config string) string {
	return placeholder.ReplaceAllStringFunc(config, func(match string) string {
		name := strings.Trim(match, "<>")
		if strings.Contains(name, ".") {
			return strconv.Quote(r.certs.placeholders[name])
		}
		if owner, ok := strings.CutSuffix(name, "-port"); ok {
			return strings.TrimPrefix(r.addr(owner), "127.0.0.1:")
		}
		return r.addr(name)
	})
}

func (r *run) writeFile(path, text string) {
	testutil.Check(r.t, os.WriteFile(path, []byte(text), 0o600))
}

var lastID atomic.Int64

// newID returns a name that no other connection or marker has.
func newID() string { return fmt.Sprint("p", lastID.Add(1)) }

// listOf returns the outcome for a set of names.
func listOf(names []string) string {
	if len(names) == 0 {
		return "nothing"
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), " ")
}

// choose returns one of two outcomes.
func choose(condition bool, ifTrue, ifFalse string) string {
	if condition {
		return ifTrue
	}
	return ifFalse
}

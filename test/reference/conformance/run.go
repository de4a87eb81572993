package conformance

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// serverBinaries are the binaries that run as the servers of a scenario.
type serverBinaries struct {
	main        string   // the one under test, or the one to record from
	old         string   // for the servers that a scenario lists as "old"
	peer        string   // the binary for the servers in peerServers
	peerServers []string // names of servers
}

// binaryFor returns the binary for a server.
func (p serverBinaries) binaryFor(sc *scenario, server string) string {
	switch {
	case slices.Contains(sc.Old, server):
		return p.old
	case slices.Contains(p.peerServers, server):
		return p.peer
	}
	return p.main
}

// scenarioRun is one execution of a scenario. An error that keeps it from continuing ends the test.
type scenarioRun struct {
	t          testing.TB
	scenario   *scenario
	programs   serverBinaries
	dir        string // working directory of all its processes
	inbox      *inbox
	normalizer *normalizer

	servers        map[string]*server
	processes      []*process                   // all processes that this run has started
	variables      map[string]map[string]string // template variables, by server, role or "tls"
	certificates   *certificates
	tokens         map[string]string // JWTs that are signed already
	conns          map[string]*client
	subs           map[string]subscription
	logins         map[string]connSpec // credentials for probe messages, by loginName
	reachablePairs []string            // the pairs that probes connect
	serial         int                 // makes subjects unique
	nextStepStart  time.Time           // if the next step has after_ms, events from this time on belong to it
	activity       string              // what the run is doing, for failure messages
}

// newScenarioRun writes the files of a scenario and starts nothing yet.
func newScenarioRun(t testing.TB, sc *scenario, p serverBinaries) *scenarioRun {
	r := &scenarioRun{
		t: t, scenario: sc, programs: p, dir: t.TempDir(), inbox: newInbox(), normalizer: newNormalizer(sc.Alias),
		servers:   make(map[string]*server),
		variables: make(map[string]map[string]string),
		tokens:    make(map[string]string),
		conns:     make(map[string]*client),
		subs:      make(map[string]subscription),
		logins:    make(map[string]connSpec),
		activity:  "setup",
	}
	for _, name := range slices.Concat(sc.Ports, sc.serverNames()) {
		r.variables[name] = r.serverVariables(name)
	}
	if sc.anyFileContains("{{.tls.") {
		r.certificates = newCertificates(t, r.dir)
		r.variables["tls"] = r.certificates.files
	}
	for name, text := range sc.files {
		if name != scenarioFile {
			r.check(os.WriteFile(r.path(name), []byte(r.render(text, nil)), 0o600))
		}
	}
	for _, name := range sc.serverNames() {
		r.servers[name] = &server{name: name, variables: r.variables[name], config: r.path(name + ".conf"), logFile: r.path(name + ".log")}
	}
	t.Cleanup(r.cleanUp)
	return r
}

// serverVariables returns the template variables of a server. It allocates ports only for listeners that the scenario
// may use, because a test process has just a few hundred.
func (r *scenarioRun) serverVariables(name string) map[string]string {
	variables := map[string]string{"name": name, "store": r.path("store-" + name), "dir": r.dir}
	for _, listener := range listeners {
		if r.scenario.anyFileContains("." + name + "." + listener) {
			variables[listener] = harness.FreeAddr(r.t)
		}
	}
	return variables
}

// setUp prepares the servers and clients for the first step. Events that arrive during setup count toward that step's
// outcome.
func (r *scenarioRun) setUp() {
	sc := r.scenario
	for _, stage := range sc.Start {
		r.start(stage.Up)
		r.awaitLinks(stage.Ready)
	}
	r.awaitLinks(sc.Ready)
	for _, spec := range sc.Conns {
		if err := r.connect(spec); err != nil {
			r.fatalf("connection %s: %v", spec.ID, err)
		}
	}
	for _, spec := range sc.Subs {
		r.subscribe(spec)
	}
	r.awaitInterest(sc.Interest)
}

// verify plays the scenario and fails the test at the first step whose outcome is
// not the recorded one: later steps would only show the consequences.
func (r *scenarioRun) verify(want *recording) {
	if len(want.Steps) != len(r.scenario.Steps) {
		r.fatalf("%s has %d steps, the scenario %d", recordingFile, len(want.Steps), len(r.scenario.Steps))
	}
	r.reachablePairs = want.Reach
	r.setUp()
	r.probeInterest()
	for i, expected := range want.Steps {
		if diff := expected.diff(r.runStep(r.beginStep(i), expected)); diff != "" {
			r.fatalf("- recorded, + now\n%s", diff)
		}
	}
	r.activity = "after the last step"
	if len(want.Steps[len(want.Steps)-1]) > 1 {
		return // wait: more events may turn this into another acceptable outcome
	}
	if late := r.lateEvents(); len(late) > 0 {
		r.fatalf("more has arrived:\n%s", formatJSON(late))
	}
}

// cleanUp closes the connections and stops the servers.
func (r *scenarioRun) cleanUp() {
	for _, c := range r.conns {
		c.abort()
	}
	for _, s := range r.servers {
		s.signal(syscall.SIGINT) // TERM would be ignored in lame duck mode
	}
	for _, name := range sortedKeys(r.servers) {
		r.servers[name].awaitExit(r.t)
	}
	for _, p := range r.processes {
		p.signal(syscall.SIGKILL)
		<-p.ended
	}
}

func (r *scenarioRun) path(name string) string { return filepath.Join(r.dir, name) }

// server returns a server by its name or by its role.
func (r *scenarioRun) server(name string) *server {
	s, ok := r.servers[r.variables[name]["name"]]
	if !ok {
		r.fatalf("no server %q", name)
	}
	return s
}

func (r *scenarioRun) conn(id string) *client {
	c, ok := r.conns[id]
	if !ok {
		r.fatalf("no connection %q", id)
	}
	return c
}

func (r *scenarioRun) fatalf(format string, args ...any) {
	r.t.Helper()
	r.t.Fatalf("%s: %s", r.activity, fmt.Sprintf(format, args...))
}

func (r *scenarioRun) check(err error) {
	r.t.Helper()
	if err != nil {
		r.fatalf("%v", err)
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

package conformance

import (
	"flag"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// defaultParallelism replaces the default of -parallel, the number of cores: scenarios
// mostly wait for timers and elections.
const defaultParallelism = "12"

var (
	recordFrom = flag.String("record", "", "write want.json from what this `nats-server` does, and test nothing")
	peer       = flag.String("peer", "", "the `server` that plays those named by -assign")
	assign     = flag.String("assign", "", "`names` of servers, such as B,C, that -peer plays in every scenario")
)

func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", defaultParallelism); err != nil { // the command line is parsed later
		panic(err)
	}
	harness.Main(m)
}

// In each scenario, clients observe the same from midge as was recorded from nats-server.
func TestScenarios(t *testing.T) {
	eachScenario(t, "")
}

// Clients also observe the recorded outcomes when midge is linked to a nats-server that predates message tracing.
func TestOldServerScenarios(t *testing.T) {
	eachScenario(t, harness.NATSServerBinary(t, harness.OldNATS))
}

// eachScenario runs the scenarios that need an old nats-server, whose binary is oldServer. If oldServer is empty, it
// runs all the other scenarios instead.
func eachScenario(t *testing.T, oldServer string) {
	files, err := filepath.Glob(filepath.Join("testdata", "*", "*", scenarioFile))
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	var scenarios []*scenario
	for _, file := range files {
		if sc := loadScenario(t, filepath.Dir(file)); (len(sc.Old) > 0) == (oldServer != "") {
			scenarios = append(scenarios, sc)
		}
	}
	// Those with many servers take longest, so they start first.
	slices.SortStableFunc(scenarios, func(a, b *scenario) int { return len(b.serverNames()) - len(a.serverNames()) })
	p := choosePrograms(t, oldServer)
	for _, sc := range scenarios {
		t.Run(sc.name(), func(t *testing.T) {
			t.Parallel()
			t.Log(sc.About)
			if *recordFrom != "" {
				record(t, sc, p)
			} else {
				newScenarioRun(t, sc, p).verify(loadRecording(t, sc))
			}
		})
	}
}

func choosePrograms(t *testing.T, oldServer string) serverBinaries {
	p := serverBinaries{old: oldServer}
	if *assign != "" {
		p.peer, p.peerServers = absoluteProgramPath(t, *peer), strings.Split(*assign, ",")
	}
	if *recordFrom != "" {
		p.main = absoluteProgramPath(t, *recordFrom)
	} else {
		p.main = absoluteProgramPath(t, harness.Binary(t))
	}
	return p
}

// absoluteProgramPath looks up a program and returns its absolute path, because the program will run in another
// directory.
func absoluteProgramPath(t *testing.T, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	check(t, err)
	path, err = filepath.Abs(path)
	check(t, err)
	return path
}

package reference_test

// The auth_* files compare whom midge and nats-server admit, what they permit, and what they show.
//
// A scenario starts servers and fills a table of cells with what it observes. It runs once with each program, and the
// two tables must be equal, except for the cells that a line of the table of differences describes.
//
//	go test -run Recording               # a sample against the recorded outcomes of nats-server; -all for all
//	go test -run BothServers             # against a running nats-server, which also checks the recording
//	go test -run BothServers -record     # rewrite the recording
//
// To add a configuration, add a setup and record again. To add credentials, add a login. The lines of the table of
// differences are in auth_table_*_test.go.
//
// nats-server has no MQTT 5, and the tests do not link it. MQTT 5 is therefore held against its outcome for MQTT 3.1.1,
// and an in-process client against its outcome for a TCP client.

import (
	"flag"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

var (
	record = flag.Bool("record", false, "rewrite the recorded outcomes of nats-server")
	tryAll = flag.Bool("all", false, "hold each login on each listener against the recording, instead of a sample")
)

// Embedded servers admit whom nats-server has admitted in the recording.
func TestLoginsMatchRecording(t *testing.T) {
	midge := program{isMidge: true, selection: sampledLogins}
	if *tryAll {
		midge.selection = allLogins
	}
	certs := newCertificates(t)
	recordings := readRecordings(t)
	results := newResults(t)
	forEach(t, loginScenarios(), func(t *testing.T, s scenario) {
		if recordings[s.name] == "" {
			t.Fatal("the scenario is not recorded: run TestBothServers with -record")
		}
		results.judge(t, s, decode(recordings[s.name]), s.playOn(t, "midge", midge, certs), false)
	})
}

// The binary does what nats-server does in each scenario, the recording of the logins is still true, and each line of
// the table of differences is still needed.
func TestBothServers(t *testing.T) {
	reference := harness.NATSServerBinary(t, harness.CurrentNATS)
	natsServer := program{path: reference, natsServerPath: reference}
	midge := program{path: harness.Binary(t), isMidge: true, natsServerPath: reference}
	embedded := program{isMidge: true, selection: inProcessLogins}
	certs := newCertificates(t)
	recordings := readRecordings(t)
	results := newResults(t)
	logins, others := loginScenarios(), otherScenarios()
	var live sync.Map
	forEach(t, others, func(t *testing.T, s scenario) {
		results.judge(t, s, s.playOn(t, "nats-server", natsServer, certs), s.playOn(t, "midge", midge, certs), true)
	})
	forEach(t, logins, func(t *testing.T, s scenario) {
		expected := s.playOn(t, "nats-server", natsServer, certs)
		if expected == nil {
			return
		}
		lines := expected.encode()
		live.Store(s.name, lines)
		if lines != recordings[s.name] && !*record {
			t.Errorf("the recording is out of date: run with -record. nats-server now has:\n%s", lines)
		}
		actual := s.playOn(t, "in-process", embedded, certs)
		overSockets := s.playOn(t, "midge", midge, certs)
		if actual != nil && overSockets != nil {
			maps.Copy(actual, overSockets)
			results.judge(t, s, expected, actual, true)
		}
	})
	t.Cleanup(func() {
		if results.scenarios == len(logins)+len(others) {
			results.checkPatternsAreUsed(t)
		}
		if *record {
			updateRecordings(t, logins, &live)
		}
	})
}

// otherScenarios returns the scenarios that are not recorded.
func otherScenarios() []scenario {
	return slices.Concat(routeScenarios(), leafScenarios(), gatewayScenarios(), dialScenarios(), rawScenarios(),
		acknowledgementScenarios(), domainScenarios(), changeScenarios(), jwtScenarios(), exportScenarios(),
		systemScenarios(), hearingScenarios(), mixedLoginScenarios(), limitScenarios(), deviceScenarios())
}

// forEach runs a parallel subtest for each scenario. They end before the cleanup functions of t begin.
func forEach(t *testing.T, scenarios []scenario, test func(*testing.T, scenario)) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			test(t, s)
		})
	}
}

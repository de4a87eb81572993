package planted_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// fault is a bug that midge once had, with a seed for which the first round of TestOperator finds it.
type fault struct {
	what           string // in words
	edits          []edit // revert the fix
	seed           int
	stepsPattern   string // a regular expression for the steps of the seed that matter
	failurePattern string // a regular expression for the verdict
}

var faults = []fault{
	{
		what: "a server in operator mode opens its replicas before its resolver",
		edits: []edit{
			{"server/server.go", "if err := s.startOperatorMode(); err != nil {", "if err := error(nil); err != nil {"},
			// Accounts are loaded in the background, so the resolver is delayed to let them come first.
			{
				"server/server.go", "s.loadStoredAccounts()",
				"s.loadStoredAccounts(); time.Sleep(time.Second); if err := s.startOperatorMode(); err != nil { return err }",
			},
			{"internal/auth/operator/manager.go", "if s == nil {\n\t\treturn \"\", ErrNotOpen", "if false {\n\t\treturn \"\", ErrNotOpen"},
		},
		seed: 31928, stepsPattern: `full resolver(.|\n)*R3 file(.|\n)*restart east`, failurePattern: `panic: `,
	},
	{
		what:  "a new stream waits for a server that is away",
		edits: []edit{{"jetstream/internal/raft/change.go", "if absent {", "if absent { return }; if false {"}},
		seed:  32709, stepsPattern: `is away.*\n.*create stream.*R3`, failurePattern: `create S\d+ (fails|is refused)`,
	},
	{
		what: "purging a deleted account leaves its files",
		edits: []edit{
			{
				"jetstream/internal/catalog/act.go", "if files := p.findDeletedStreamDir(k, want); files != nil {",
				"if files := p.findDeletedStreamDir(k, want); false {",
			},
		},
		seed: 1113, stepsPattern: `delete account.*purged first false`, failurePattern: `files are left`,
	},
	{
		what:  "a renamed server does not take the place of its former name",
		edits: []edit{{"jetstream/internal/cluster/rename.go", "r.Disk == now.Disk && r.RenamedTo != server {", "false {"}},
		seed:  4339, stepsPattern: `rename east`, failurePattern: `not settled`,
	},
	{
		what: "the usage of a removed server counts forever",
		edits: []edit{
			{"jetstream/internal/rpc/usage.go", "return !slices.Contains(online, server)", "return false"},
			// Servers report once a second, and no client can see when. One could be lost before its first report, or
			// its successor's could be missing from the sum. So they also report whenever the test looks at their
			// usage.
			{"jetstream/account.go", "localUsage(tier int) api.Usage {", `localUsage(tier int) api.Usage {
				if ce := acc.engine.cluster.Load(); ce != nil {
					use := map[string]any{acc.name: acc.storedBytes.BytesInTier(0)}
					ce.rpc.SendJSON(rpc.UsageSubject, map[string]any{"from": acc.engine.opts.ServerName, "use": use})
				}`},
		},
		// With three servers, the lost one has a replica wherever the stream is placed.
		seed: 27422, stepsPattern: `servers 3, second cluster 0(.|\n)*is lost, removed.*\n.*probe the limit.*R3`, failurePattern: `within the limit is stored`,
	},
	{
		what:  "a stream that has lost one of two replicas cannot be shrunk",
		edits: []edit{{"jetstream/cluster_executor.go", "&& r.isScaleDownToSurvivingReplica(rep, a)", "&& false"}},
		seed:  11645, stepsPattern: `R2 file.*upper(.|\n)*east[23] is lost`, failurePattern: `STREAM.UPDATE.* fails .*10008`,
	},
	{
		what:  "`/jsz` leaves out the consumers of followers",
		edits: []edit{{"jetstream/report.go", "info.State.Consumers += acc.replica(s).NumConsumersIfFollower()", ""}},
		seed:  20332, stepsPattern: `create stream.*R3`, failurePattern: `its replica of .*Consumers:0`,
	},
	{
		what:  "the restore of a replicated stream is checked against the R1 limits",
		edits: []edit{{"jetstream/api_restore.go", "if !r.engine.clustered() {", "if true {"}},
		seed:  3712, stepsPattern: `tiers \[3\](.|\n)*back up`, failurePattern: `restore S\d+ is refused.*10120`,
	},
}

// The table still fits the code.
func TestFaultsFitTheCode(t *testing.T) {
	for _, f := range faults {
		for _, e := range f.edits {
			e.checkFit(t, f.what)
		}
	}
}

// Each seed passes as the code is, and fails with its fault in the way that the table says.
func TestOperatorFindsFaults(t *testing.T) {
	skipUnlessPlanting(t)
	t.Parallel()
	for _, f := range faults {
		t.Run(fmt.Sprint(f.seed, " ", f.what), func(t *testing.T) {
			t.Parallel() // most of a run is waiting
			if plan, _ := f.play(t, "MIDGE_PLAN=1"); !regexp.MustCompile(f.stepsPattern).MatchString(plan) {
				t.Fatalf("the seed no longer draws %q; MIDGE_PLAN helps to find another:\n%s", f.stepsPattern, plan)
			}
			if out, err := f.play(t); err != nil {
				t.Fatalf("the seed does not pass without the fault: %v\n%s", err, shorten(out))
			}
			overlay, variable := plant(f.edits)
			out, err := f.play(t, "MIDGE_TEST_BIN="+buildServer(t, overlay), variable)
			line := regexp.MustCompile(`.*(` + f.failurePattern + `).*`).FindString(out)
			if err == nil || line == "" {
				t.Fatalf("the seed does not fail with %q:\n%s", f.failurePattern, shorten(out))
			}
			t.Logf("%.400s", strings.TrimSpace(line))
		})
	}
}

// play runs the first round of the fault's seed with further variables, and returns the output.
func (f *fault) play(t *testing.T, variables ...string) (string, error) {
	t.Helper()
	const pkg = "test/faults/process"
	variables = append(variables, fmt.Sprint("MIDGE_SEED=", f.seed), "MIDGE_ROUNDS=1")
	return runTests(t, buildTests(t, pkg, emptyOverlay()), pkg, "^TestOperator$", variables...)
}

package jetstream_test

// The pairs_* files take each feature of JetStream, and each pair of features, through the same steps in several
// settings, and compare what a client sees.
//
// The baseline is one server with file storage on fake time, which is never interrupted. The other settings have
// memory storage, three replicas, restarts, kills, changes of leader, or messages directly behind each other.
// nats-server is compared too, on real time. A mismatch with it fails the test unless a line in
// pairs_differences_test.go describes it. A busy machine changes the outcomes of nats-server, so only the soak runs
// that comparison.
//
//	MIDGE_SEED=0 MIDGE_SEEDS=94 go test -run SettingsAgree                  # all pairs, in two minutes of CPU time
//	MIDGE_SEED=17 go test -run SettingsAgree -only '^ttl\+at$' -save /tmp   # one pair; keeps what differs
//	go test -timeout 0 -run NATSServerAgrees -reference -only mirror
//
// To add a feature, add a row in pairs_features_test.go. Keep its timers away from the others, which
// pairs_steps_test.go lists.

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

var (
	onlyPairs = flag.String("only", "", "regular expression for the names of the pairs to run, such as ttl\\+mirror")
	saveDir   = flag.String("save", "", "write both outcomes of each pair that differs to this directory")
)

// numSamples is the number of consecutive seeds that cover all pairs.
const numSamples = 94

// selectPairs returns those of the pairs that -only asks for.
func selectPairs(t *testing.T, pairs []pair) []pair {
	wanted := testutil.MustIn[*regexp.Regexp](t)(regexp.Compile(*onlyPairs))
	return slices.DeleteFunc(pairs, func(p pair) bool { return !wanted.MatchString(p.String()) })
}

// choosePairs returns the pairs of a seed, or with -only the pairs that it names.
func choosePairs(t *testing.T, seed uint64) (pairs []pair) {
	if *onlyPairs != "" {
		return selectPairs(t, listPairs())
	}
	for i, p := range listPairs() {
		if uint64(i)%numSamples == seed%numSamples {
			pairs = append(pairs, p)
		}
	}
	if os.Getenv("MIDGE_SEED") == "" && os.Getenv("MIDGE_SEEDS") == "" {
		return pairs[:2] // for make test
	}
	return pairs
}

// chooseSettings returns what a seed compares with the baseline. One of the two single servers gets its messages
// together.
func chooseSettings(seed uint64) []setting {
	random := rand.New(rand.NewPCG(seed, 0))
	chooseFaults := func(from ...fault) (faults [3]fault) {
		for i := range faults {
			faults[i] = from[random.IntN(len(from))]
		}
		return faults
	}
	isTogether := random.IntN(2) == 0
	settings := []setting{
		{replicas: 1, storage: "memory", isTogether: isTogether, faults: baseline.faults},
		{replicas: 1, storage: "file", isTogether: !isTogether, faults: chooseFaults(noFault, restart, kill, kill)},
	}
	replicated := setting{replicas: 3, storage: []string{"file", "memory"}[random.IntN(2)], isTogether: random.IntN(2) == 0}
	if replicated.storage == "memory" { // its messages need one replica that keeps running
		replicated.faults = chooseFaults(noFault, stepDown, killLeader)
	} else {
		replicated.faults = chooseFaults(noFault, restart, kill, stepDown, killLeader)
	}
	replicated.transferAhead = time.Duration(max(random.IntN(16)-7, 0)) * linkDelay / 2 // 0 for every other seed
	return append(settings, replicated)
}

// A client sees the same in each setting as in the baseline.
func TestSettingsAgree(t *testing.T) {
	for seed, end := testutil.SeedRange(1); seed < end; seed++ {
		t.Run(fmt.Sprint("MIDGE_SEED=", seed), func(t *testing.T) {
			pairs := choosePairs(t, seed)
			want := simulate(t, baseline, pairs)
			for _, s := range chooseSettings(seed) {
				t.Run(s.String(), func(t *testing.T) {
					for i, got := range simulate(t, s, pairs) {
						mismatches := slices.DeleteFunc(findMismatches(want[i], got), func(m mismatch) bool {
							return dependsOnSetting(pairs[i], s, m)
						})
						report(t, fmt.Sprint(pairs[i], ",", s), mismatches, want[i], got)
					}
				})
			}
		})
	}
}

// report fails the test if there are mismatches, and shows the first ones.
func report(t *testing.T, name string, mismatches []mismatch, want, got *outcome) {
	t.Helper()
	if len(mismatches) == 0 {
		return
	}
	var b strings.Builder
	for _, m := range mismatches[:min(len(mismatches), 3)] {
		fmt.Fprintf(&b, "\n%s\n\twant %s\n\tgot  %s", m.key, m.want, m.got)
	}
	t.Errorf("%s has %d mismatches:%s", name, len(mismatches), &b)
	if *saveDir != "" {
		testutil.Check(t, os.WriteFile(filepath.Join(*saveDir, name+".want"), []byte(want.String()), 0o644))
		testutil.Check(t, os.WriteFile(filepath.Join(*saveDir, name+".got"), []byte(got.String()), 0o644))
	}
}

package reference_test

import (
	"sync"
	"testing"
)

// results sums up the scenarios of a test.
type results struct {
	// Guarded by mu.
	mu                                 sync.Mutex
	scenarios, cells, details, allowed int
	used                               map[*pattern]bool
}

// newResults returns results whose counts are logged when the test ends.
func newResults(t *testing.T) *results {
	r := &results{used: map[*pattern]bool{}}
	t.Cleanup(func() {
		t.Logf("%d scenarios, %d cells, %d details, %d allowed differences", r.scenarios, r.cells, r.details, r.allowed)
	})
	return r
}

// judge fails the test for each mismatch that the table of differences does not allow. A table is nil if its run has
// failed already.
func (r *results) judge(t *testing.T, s scenario, natsServer, midge table, isComplete bool) {
	if natsServer == nil || midge == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.scenarios++
	for c := range midge {
		if c.detail == "" {
			r.cells++
		} else {
			r.details++
		}
	}
	var faults []mismatch
	for _, m := range compare(s.name, natsServer, midge, isComplete) {
		if p := findPattern(m, natsServer); p != nil {
			r.used[p] = true
			r.allowed++
		} else {
			faults = append(faults, m)
		}
	}
	if len(faults) > 0 {
		t.Errorf("%d cells differ without a line in the table of differences:\n%s", len(faults), describe(faults))
	}
}

// checkPatternsAreUsed fails the test for each pattern that has matched no cell. All scenarios must have run.
func (r *results) checkPatternsAreUsed(t *testing.T) {
	for _, d := range differences() {
		for _, p := range d.cells {
			if !r.used[p] {
				t.Errorf("no cell differs as the line %q says: %+v", d.situation, *p)
			}
		}
	}
}

package planted_test

import (
	"slices"
	"testing"
)

// rightsDefects show somebody more than they may learn, or break a change of rights.
var rightsDefects = slices.Concat(disclosureDefects, privacyDefects, changeDefects, linkDefects, scopeAndTLSDefects)

func TestRightsDefectsFitTheCode(t *testing.T) {
	for _, d := range rightsDefects {
		d.checkFit(t)
	}
}

// Each rule is guarded by a test. [C-18] [J-182] [L-41] [R-31] [V-7]
func TestRightsDefectsAreFound(t *testing.T) {
	skipUnlessPlanting(t)
	t.Parallel()
	for _, d := range rightsDefects {
		t.Run(d.what, d.expectFound)
	}
}

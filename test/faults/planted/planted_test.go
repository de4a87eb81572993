// Package planted_test shows that the tests of replication and security notice when these are broken. Each step of a
// login and each invariant of docs/design/replication.md has defects that are planted in the real code, by the go
// command's -overlay, so that no file changes.
package planted_test

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// numInvariants is the number of invariants in docs/design/replication.md.
const numInvariants = 15

// defect is a change of the code that breaks an invariant, and the test that has to notice.
type defect struct {
	invariant      int
	what           string // in words
	file           string // from the root of the repository
	old, new       string // code; old occurs once in the file
	pkg, test      string // the test runs the code in its own process: a binary that it builds has no defect
	failurePattern string // a regular expression for how the test fails
}

// root is the path of the repository's root directory.
const root = "../../.."

// The table still fits the code and the tests. Whoever changes a line that it names changes the table too, and runs
// make planted.
func TestTableFitsTheCode(t *testing.T) {
	for n := 1; n <= numInvariants; n++ {
		if !slices.ContainsFunc(defects, func(d defect) bool { return d.invariant == n }) {
			t.Errorf("invariant %d has no defect", n)
		}
	}
	for _, d := range defects {
		d.checkFit(t)
	}
}

// Each test passes as the code is, and fails with its defect in the way that the table says.
func TestDefectsAreFound(t *testing.T) {
	skipUnlessPlanting(t)
	t.Parallel()
	for _, d := range defects {
		t.Run(fmt.Sprintf("%02d %s", d.invariant, d.what), d.expectFound)
	}
}

func (d *defect) edits() []edit { return []edit{{d.file, d.old, d.new}} }

// checkFit checks that the code of the defect and its test exist.
func (d *defect) checkFit(t *testing.T) {
	t.Helper()
	d.edits()[0].checkFit(t, d.what)
	files := testutil.Must(fs.Glob(os.DirFS(root), d.pkg+"/*_test.go"))
	if !slices.ContainsFunc(files, func(file string) bool { return strings.Contains(read(file), "\nfunc "+d.test+"(") }) {
		t.Errorf("%s: %s has no %s", d.what, d.pkg, d.test)
	}
}

// expectFound runs the test of the defect without it, and then with it.
func (d *defect) expectFound(t *testing.T) {
	t.Parallel()
	pattern := "^" + d.test + "$"
	sound := buildTests(t, d.pkg, sharedOverlay())
	out, err := once(d.pkg+pattern, func() (string, error) { return runTests(t, sound, d.pkg, pattern) })
	if err != nil || !strings.Contains(out, "--- PASS: "+d.test+" ") {
		t.Fatalf("%s does not pass without the defect: %v\n%s", d.test, err, shorten(out))
	}
	overlay, variable := plant(d.edits())
	out, err = runTests(t, buildTests(t, d.pkg, overlay), d.pkg, pattern, variable)
	if err == nil {
		t.Fatalf("%s passes with the defect", d.test)
	}
	line := regexp.MustCompile(`.*(` + d.failurePattern + `).*`).FindString(out)
	if line == "" || !strings.Contains(out, "--- FAIL: "+d.test+" ") {
		t.Fatalf("%s does not fail with %q:\n%s", d.test, d.failurePattern, shorten(out))
	}
	t.Logf("%s: %.200s", d.test, strings.TrimSpace(line))
}

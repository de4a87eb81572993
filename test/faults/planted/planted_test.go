// Package planted_test shows that the tests of replication and security notice when these are broken. Each step of a
// login and each invariant of docs/design/replication.md has defects that are planted in the real code, by the go
// command's -overlay, so that no file changes.
package planted_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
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

func read(t *testing.T, file string) string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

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
	passed := map[string]bool{}
	for _, d := range defects {
		t.Run(fmt.Sprintf("%02d %s", d.invariant, d.what), func(t *testing.T) {
			d.expectFound(t, passed)
		})
	}
}

func skipUnlessPlanting(t *testing.T) {
	t.Helper()
	if os.Getenv("MIDGE_PLANTED") == "" {
		t.Skip("rebuilds the code for each defect: make planted")
	}
}

// checkFit checks that the code of the defect and its test exist.
func (d *defect) checkFit(t *testing.T) {
	t.Helper()
	if n := strings.Count(read(t, filepath.Join(root, d.file)), d.old); n != 1 {
		t.Errorf("%s: %s has %q %d times, want once", d.what, d.file, d.old, n)
	}
	files, err := filepath.Glob(filepath.Join(root, d.pkg, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(files, func(file string) bool { return strings.Contains(read(t, file), "\nfunc "+d.test+"(") }) {
		t.Errorf("%s: %s has no %s", d.what, d.pkg, d.test)
	}
}

// expectFound runs the test of the defect with it, and without it unless passed has that run.
func (d *defect) expectFound(t *testing.T, passed map[string]bool) {
	t.Helper()
	if run := d.pkg + " " + d.test; !passed[run] {
		if out, err := d.runTest(); err != nil || !strings.Contains(out, "--- PASS: "+d.test+" ") {
			t.Fatalf("%s does not pass without the defect: %v\n%s", d.test, err, shorten(out))
		}
		passed[run] = true
	}
	out, err := d.runTest("-overlay", d.writeOverlay(t))
	if err == nil {
		t.Fatalf("%s passes with the defect", d.test)
	}
	line := regexp.MustCompile(`.*(` + d.failurePattern + `).*`).FindString(out)
	if line == "" || !strings.Contains(out, "--- FAIL: "+d.test+" ") {
		t.Fatalf("%s does not fail with %q:\n%s", d.test, d.failurePattern, shorten(out))
	}
	t.Logf("%s: %.200s", d.test, strings.TrimSpace(line))
}

// runTest runs the test of a defect, with the seeds that it has in the gate, and returns the output.
func (d *defect) runTest(flags ...string) (string, error) {
	args := slices.Concat([]string{"test", "-v", "-vet=off", "-count=1", "-timeout=5m", "-run=^" + d.test + "$"}, flags, []string{"./" + d.pkg})
	cmd := exec.Command("go", args...)
	cmd.Dir = root
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MIDGE_") })
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// writeOverlay writes a copy of the file with the defect, and returns the overlay that puts it in place.
func (d *defect) writeOverlay(t *testing.T) string {
	t.Helper()
	file, err := filepath.Abs(filepath.Join(root, d.file))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	planted, overlay := filepath.Join(dir, "planted.go"), filepath.Join(dir, "overlay.json")
	list, err := json.Marshal(map[string]map[string]string{"Replace": {file: planted}})
	if err == nil {
		err = os.WriteFile(overlay, list, 0o600)
	}
	if err == nil {
		err = os.WriteFile(planted, []byte(strings.Replace(read(t, file), d.old, d.new, 1)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return overlay
}

// shorten leaves out the middle of a long output.
func shorten(out string) string {
	const keptBytes = 2000
	if len(out) <= 2*keptBytes {
		return out
	}
	return out[:keptBytes] + "\n...\n" + out[len(out)-keptBytes:]
}

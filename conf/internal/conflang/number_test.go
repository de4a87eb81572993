package conflang

import (
	"regexp"
	"strings"
	"testing"
)

// These regular expressions define the syntax of numbers and dates. The hand-written parsing functions must agree with
// them.
var (
	integerForm  = regexp.MustCompile(`^(-?\d+)([kKmMgGtTpPeE][iI]?[bB]?)?$`)
	floatingForm = regexp.MustCompile(`^-?\d+\.\d+`)
	numericForm  = regexp.MustCompile(`^-?[\d.]+$`)
	dateForm     = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$`)
)

func FuzzNumbers(f *testing.F) {
	for _, w := range []string{
		"0", "-1", "10k", "10KiB", "1ib", "1b", "1kbi", "3x", "-", "k", "--1", "1.5", "-1.5G", "1.", ".5", "1.2.3.4", "-.", "1e3", "5e",
		"2026-01-02T15:04:05Z", "2026-01-02T15:04:05", "2026-01-02 15:04:05Z", "2o26-01-02T15:04:05Z", "١", "1\u212a", "",
	} {
		f.Add(w)
	}
	f.Fuzz(func(t *testing.T, w string) {
		want := integerForm.FindStringSubmatch(w)
		number, unit, ok := SplitInteger(w)
		if ok != (want != nil) || (ok && (number != want[1] || unit != strings.ToLower(want[2]))) {
			t.Errorf("integer(%q) = %q, %q, %v, want %q", w, number, unit, ok, want)
		}
		if got := floatPrefix(w); got != floatingForm.FindString(w) {
			t.Errorf("floating(%q) = %q", w, got)
		}
		if IsNumeric(w) != numericForm.MatchString(w) || isDate(w) != dateForm.MatchString(w) {
			t.Errorf("%q: numeric %v, date %v", w, IsNumeric(w), isDate(w))
		}
	})
}

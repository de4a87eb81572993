package acksubject

import (
	"strconv"
	"strings"
	"testing"
)

func FuzzCutNumber(f *testing.F) {
	for _, subj := range []string{"", ".1", "0", "12.x", "+1", "1x.2", "007.", "18446744073709551615", "18446744073709551616", "99999999999999999999"} {
		f.Add(subj)
	}
	f.Fuzz(func(t *testing.T, subj string) {
		token, wantRest, _ := strings.Cut(subj, ".")
		want, err := strconv.ParseUint(token, 10, 64)
		got, rest, ok := cutNumber([]byte(subj))
		if ok != (err == nil) || (ok && (got != want || string(rest) != wantRest)) {
			t.Errorf("cutNumber(%q) = %d, %q, %v; want %d, %q, %v", subj, got, rest, ok, want, wantRest, err)
		}
	})
}

package conflang

import (
	"slices"
	"testing"
)

func TestEffectiveFieldsWithMixedCase(t *testing.T) {
	f := []*Field{{Key: "A"}, {Key: "a"}, {Key: "A"}}
	if got := (&Tree{Fields: f}).EffectiveFields(); !slices.Equal(got, f[1:]) {
		t.Errorf("got %d fields, want the last two in order", len(got))
	}
}

package stream

import (
	"math"
	"testing"
)

// A malformed expected sequence matches no stream, so the message is refused.
// [J-24]
func TestParseExpected(t *testing.T) {
	for value, want := range map[string]uint64{
		"0": 0, "17": 17, "": math.MaxUint64, "\t 0": math.MaxUint64, "-1": math.MaxUint64, "99999999999999999999": math.MaxUint64,
	} {
		if got := parseExpectedSeq([]byte(value)); got != want {
			t.Errorf("%q is %d, want %d", value, got, want)
		}
	}
}

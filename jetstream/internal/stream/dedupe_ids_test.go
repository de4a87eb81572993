package stream

import (
	"slices"
	"testing"
	"time"
)

// An id whose message was taken back and came again is listed once.
func TestRowsOfIDsThatCameAgain(t *testing.T) {
	d := msgIDs{Window: time.Minute}
	d.Remember("a", 1, 5)
	d.Remember("b", 2, 5)
	d.Undo(1)
	d.Remember("b", 2, 5)
	if got, want := d.Rows(), []idRow{{"a", 1, 5}, {"b", 2, 5}}; !slices.Equal(got, want) {
		t.Errorf("there are %v, want %v", got, want)
	}
}

package stream

import (
	"slices"
	"testing"
	"time"
)

// An id whose message was rolled back and published again is listed once.
func TestRowsListRepublishedIDOnce(t *testing.T) {
	d := msgIDs{window: time.Minute}
	d.add("a", 1, 5)
	d.add("b", 2, 5)
	d.removeAfter(1)
	d.add("b", 2, 5)
	if got, want := d.allRecords(), []msgIDRecord{{"a", 1, 5}, {"b", 2, 5}}; !slices.Equal(got, want) {
		t.Errorf("there are %v, want %v", got, want)
	}
}

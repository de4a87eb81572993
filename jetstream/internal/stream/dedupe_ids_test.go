package stream

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/midge-nats/midge/protocol"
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

// The ids of the servers' own writes are limited in number, and do not displace other ids.
func TestWriteIDsAreLimited(t *testing.T) {
	d := msgIDs{window: time.Minute}
	d.add("user", 1, 5)
	id := func(i int) string { return protocol.WriteIDPrefix + strconv.Itoa(i) }
	for i := range maxWriteIDs + 1 {
		d.add(id(i), uint64(i+2), 5)
	}
	d.expire(5)
	for name, want := range map[string]bool{"user": true, id(0): false, id(1): true, id(maxWriteIDs): true} {
		if _, got := d.findSeq([]byte(name), 5); got != want {
			t.Errorf("%s is known: %v, want %v", name, got, want)
		}
	}
	if d.expire(5 + int64(time.Minute)); len(d.ids) != 0 {
		t.Errorf("%d ids have outlived the window", len(d.ids))
	}
}

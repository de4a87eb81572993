package drops

import (
	"fmt"
	"testing"
	"time"
)

// [I-46]
func TestErasureSelectsRecordsOfItsMessage(t *testing.T) {
	before := time.Now().Add(-time.Second)
	for _, c := range []struct {
		what     string
		account  string
		x        Record
		isErased bool
	}{
		{"its place", "A", Record{Time: before, Stream: "S", Seq: 7}, true},
		{"its id", "A", Record{Time: before, Subject: "typo", ID: "id"}, true},
		{"its subject", "A", Record{Time: before, Subject: "jane"}, true},
		{"its subject before a mapping", "A", Record{Time: before, Subject: "x", Mapping: &Renaming{Subject: "jane"}}, true},
		{"a delivery", "A", Record{Time: before, Subject: "_INBOX.x", StoredSubject: "jane"}, true},
		{"an error that quotes its id", "A", Record{Time: before, ID: "other", LastID: "id"}, true},
		{"another id on its subject", "A", Record{Time: before, Subject: "jane", ID: "other"}, false},
		{"another place on its subject", "A", Record{Time: before, Subject: "jane", Stream: "S", Seq: 8}, false},
		{"no subject", "A", Record{Time: before}, false},
		{"a later drop", "A", Record{Time: time.Now().Add(time.Hour), Subject: "jane", ID: "id"}, false},
		{"another account", "B", Record{Time: before, Subject: "jane", ID: "id"}, false},
	} {
		h := NewHistory()
		NewLedger(c.account, h).Keep(NoInterest, c.x)
		h.Erase(NewErasure("A", "S", 7, "jane", "id"))
		if got := len(h.Items()) == 0; got != c.isErased {
			t.Errorf("%s: erased is %v", c.what, got)
		}
	}
}

// A server that hears of too many erasures at once, or has missed them, still forgets the first. [I-46]
func TestErasuresAreBounded(t *testing.T) {
	h, other := NewHistory(), NewHistory()
	NewLedger("A", other).Keep(NoInterest, Record{Time: time.Now().Add(-time.Second), Subject: "s0"})
	for i := range maxErasures + 10 {
		e := NewErasure("A", "S", uint64(i+1), fmt.Sprint("s", i), "")
		e.Time = e.Time.Add(-time.Second / 2).Add(time.Duration(i)) // a coarse clock would repeat a time
		h.Erase(e)
	}
	list, _ := h.ListErasures(0)
	if numKeys := len(h.erasures["A"].latest); len(list) != maxErasures+1 || numKeys != 2*maxErasures {
		t.Errorf("%d erasures with %d keys are kept", len(list), numKeys)
	}
	other.Erase(list...)
	if items := other.Items(); len(items) > 0 {
		t.Errorf("the record of the first erased message is still there: %+v", items[0])
	}
}

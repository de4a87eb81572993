package gateway

import (
	"testing"

	"github.com/midge-nats/midge/internal/transport/link"
)

// Plain (non-queue) subscriptions match only after the other server has sent its complete interest, whereas queue
// groups match at once. Interest that has been withdrawn no longer matches. [G-12] [G-14] [G-20]
func TestRemoteInterestMatch(t *testing.T) {
	heard := make(map[link.Interest]int32) // what leafnodes are told
	c := new(Conn)
	w, known := &c.interest, new(matchCache)
	w.onChange = func(_ string, i link.Interest, by int32) {
		heard[i] += by
		if heard[i] == 0 {
			delete(heard, i)
		}
	}
	check := func(when, subject string, plain bool, groups int) {
		t.Helper()
		p, g := w.match("A", []byte(subject))
		if p != plain || len(g) != groups {
			t.Errorf("%s: %s is wanted %v and by %d groups, want %v and %d", when, subject, p, len(g), plain, groups)
		}
		if p, g := known.match(c, "A", []byte(subject)); p != plain || len(g) != groups {
			t.Errorf("%s: a publisher thinks that %s is wanted %v and by %d groups, want %v and %d", when, subject, p, len(g), plain, groups)
		}
	}
	check("at first", "a", false, 0)
	w.add("A", "A a", &interestEntry{"a", ""})
	w.add("A", "A a q", &interestEntry{"a", "q"})
	w.setMode("A", modeInterestOnly)
	check("what was told before the start", "a", false, 1)
	w.setMode("A", modeTransitioning)
	w.add("A", "A *", &interestEntry{"*", ""})
	check("while it tells", "a", false, 1)
	w.setMode("A", modeInterestOnly)
	check("when it has told", "a", true, 1)
	check("when it has told", "a.b", false, 0)
	w.setNoInterest("A", true)
	check("groups outlive A-", "a", true, 1)
	w.remove("A", "A a q")
	w.remove("A", "A a q")
	w.setNoInterest("A", true)
	check("nothing is wanted", "a", false, 0)
	w.setNoInterest("A", false)
	check("something again", "a", true, 0)
	w.remove("A", "A *")
	check("at last", "a", false, 0)
	w.add("A", "A b", &interestEntry{"b", ""})
	if len(heard) != 1 || heard[link.Interest{Subject: "b"}] != 1 {
		t.Errorf("leafnodes have heard of %v, want b", heard)
	}
	check("a new one", "b", true, 0)
	w.close()
	check("when the connection is gone", "b", false, 0)
	w.add("A", "A late", &interestEntry{"late", ""})
	w.remove("A", "A b")
	if len(heard) != 0 {
		t.Errorf("leafnodes still think that %v is wanted", heard)
	}
}

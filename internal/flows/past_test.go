package flows

import (
	"fmt"
	"testing"
	"time"
)

func TestRatioExceedsOnlyBeyondChance(t *testing.T) {
	for _, c := range []struct {
		now, usual Ratio
		want       bool
	}{
		{Ratio{4, 4}, Ratio{0, 120}, true},
		{Ratio{2, 2}, Ratio{0, 10000}, false},
		{Ratio{3, 100}, Ratio{0, 60}, false},
		{Ratio{108, 120}, Ratio{12, 120}, true},
		{Ratio{24, 120}, Ratio{12, 120}, false},
		{Ratio{15000, 100000}, Ratio{10000, 100000}, false},
		{Ratio{1500, 100000}, Ratio{0, 100000}, false},
		{Ratio{100, 100}, Ratio{200, 300}, true},
		{Ratio{100, 100}, Ratio{0, 0}, false},
	} {
		if got := c.now.Exceeds(c.usual); got != c.want {
			t.Errorf("%v exceeds %v: %v", c.now, c.usual, got)
		}
	}
}

var firstStep = time.Unix(1e9, 0)

// learn has a step for each letter: "o" for a healthy one, "x" for one of 4xx codes, and "." for none.
func learn(steps string) *Past {
	var l Learner
	end := firstStep
	for _, letter := range steps {
		c := Counts{Messages: 20, Requests: 20}
		if letter == 'x' {
			c.Rejected = 20
		}
		if letter != '.' {
			l.Add(&c, end, end.Add(Step))
		}
		end = end.Add(Step)
	}
	return l.Past(end)
}

func TestPastLacksTroubles(t *testing.T) {
	for steps, want := range map[string]string{
		"ooooo":                "known false, 0 of 100, changed false, pause 0s",
		"xxxxxxxx":             "known true, 160 of 160, changed false, pause 0s",
		"ooooooxxxxxxxxxxxxxx": "known true, 0 of 120, changed true, pause 0s",
		"ooooooxxxxxxoooooooo": "known true, 0 of 160, changed false, pause 0s",
		"oooooo...oo":          "known true, 0 of 160, changed false, pause 0s",
		"oooooo...oo....o":     "known true, 0 of 180, changed false, pause 30s",
		"oo......oo":           "known true, 0 of 80, changed false, pause 1m0s",
	} {
		p := learn(steps)
		got := fmt.Sprintf("known %v, %d of %d, changed %v, pause %v", p.IsKnown(), p.Usual.Rejected, p.Usual.Requests, !p.ChangedAt.IsZero(), p.Pause)
		if got != want {
			t.Errorf("%s: %s, want %s", steps, got, want)
		}
	}
}

// A broken release runs on another server, which has never seen the flow work.
func TestLaterPastOfAnotherServerIsNotUsual(t *testing.T) {
	old, broken := learn("oooooooo"), learn("........xxxxxxxxxxxx")
	for _, order := range [][]*Past{{old, broken}, {broken, old}} {
		var sum Past
		sum.Merge(order[0])
		sum.Merge(order[1])
		if sum.Usual.Rejected != 0 || sum.Usual.Requests != 160 || !sum.Last.Equal(broken.Last) {
			t.Errorf("got %+v", sum)
		}
	}
}

func TestFloodOfFactsHidesNoOther(t *testing.T) {
	var table FactTable
	repeated := FactKey{Kind: FactFailedLogin, User: "exporter"}
	table.Add(Fact{FactKey: repeated, Count: 5})
	table.Add(Fact{FactKey: FactKey{Kind: FactGivenUp, Account: "A"}, Count: 1})
	for i := range 2 * maxFacts {
		table.Add(Fact{FactKey: FactKey{Kind: FactFailedLogin, User: fmt.Sprint(i)}, Count: 1})
	}
	counts := make(map[FactKey]uint64)
	for _, f := range table.List(func(string) time.Time { return time.Time{} }) {
		counts[f.FactKey] = f.Count
	}
	if len(counts) != maxFactsOfKind+1 || counts[repeated] != 5 {
		t.Errorf("%d facts are left, and the repeated one has the count %d", len(counts), counts[repeated])
	}
}

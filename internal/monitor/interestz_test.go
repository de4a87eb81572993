package monitor

import (
	"fmt"
	"strings"
	"testing"
)

// CompareInterest reports each kind of disagreement between two servers as a sentence. It reports nothing for a link
// whose ends agree, or for a link to a server that has not responded.
func TestCompareInterest(t *testing.T) {
	set := func(entries ...string) InterestSet {
		s := make(InterestSet)
		for _, e := range entries {
			account, key, _ := strings.Cut(e, ": ")
			subject, queue, _ := strings.Cut(key, " ")
			s.Add(account, subject, queue, 1)
		}
		return s
	}
	servers := []*Interestz{
		{Name: "S1", Links: []LinkInterest{
			{Type: "route", Peer: "S2", Told: set("A: same", "A: lost", "A: w q", "A: w q"), Held: set("B: x")},
			{Type: "gateway", Peer: "S3", Held: set("A: far")},
			{Type: "gateway", Peer: "S3", Told: set("A: near")},
			{Type: "leafnode", Peer: "OLD", Told: set("A: a"), Held: set("A: b")},
		}},
		{Name: "S2", Links: []LinkInterest{
			{Type: "route", Peer: "S1", Told: set("B: x"), Held: set("A: same", "A: stale", "A: w q")},
			{Type: "route", Peer: "S3", Told: set(), Held: set()},
		}},
		{Name: "S3", Links: []LinkInterest{
			{Type: "gateway", Peer: "S1", Told: set("A: far")},
			{Type: "gateway", Peer: "S1", Held: set("A: near")},
		}},
	}
	all, compared := CompareInterest(servers)
	want := []string{
		`route: S1 wants "lost" in account A, S2 does not know`,
		`route: S1 does not want "stale" in account A any more, S2 does not know`,
		`route: S1 wants "w q" in account A 2 times, S2 knows of 1`,
		`route: S1 and S3 are in one cluster, but have no route to each other`,
		`route: S2 has a link to S3, which knows of none`,
	}
	var got []string
	for _, d := range all {
		got = append(got, d.String())
	}
	if fmt.Sprint(got) != fmt.Sprint(want) || compared != 5 {
		t.Errorf("%d links compared\n%s\nwant 5\n%s", compared, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A missing route is reported once, whether one of its ends has responded or both.
func TestCompareInterestFindsMissingRoutes(t *testing.T) {
	server := func(name string, peers ...string) *Interestz {
		z := &Interestz{Name: name}
		for _, peer := range peers {
			z.Links = append(z.Links, LinkInterest{Type: "route", Peer: peer, Told: InterestSet{}, Held: InterestSet{}})
		}
		return z
	}
	const missing = "[route: B and C are in one cluster, but have no route to each other]"
	for _, c := range []struct {
		servers []*Interestz
		want    string
	}{
		{[]*Interestz{server("A", "B", "C"), server("B", "A"), server("C", "A")}, missing},
		{[]*Interestz{server("A", "B", "C"), server("C", "A")}, missing},
		{[]*Interestz{server("A", "B", "C")}, "[]"},
		{[]*Interestz{server("A", "B", "C"), server("B", "A", "C"), server("C", "A", "B"), server("LEAF")}, "[]"},
	} {
		if all, _ := CompareInterest(c.servers); fmt.Sprint(all) != c.want {
			t.Errorf("%d servers: %v, want %s", len(c.servers), all, c.want)
		}
	}
}

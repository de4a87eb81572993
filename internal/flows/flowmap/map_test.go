package flowmap

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/judge"
)

// parsePlace reads ACCOUNT/NAME. A name in capitals is a stream.
func parsePlace(text string) flows.Place {
	account, name, _ := strings.Cut(text, "/")
	if name[0] >= 'A' && name[0] <= 'Z' {
		return flows.Place{Account: account, Stream: name}
	}
	return flows.Place{Account: account, Subject: name}
}

// reportOf reads lines such as "send CLIENT PLACE" and "mirror PLACE PLACE".
func reportOf(lines ...string) *flows.Report {
	r := &flows.Report{Until: time.Time{}.Add(time.Minute)}
	for _, line := range lines {
		words := strings.SplitN(line, " ", 3)
		to := parsePlace(words[2])
		if role := flows.Role(words[0]); role == flows.Send || role == flows.Receive || role == flows.Consume {
			key := flows.Key{Account: to.Account, Role: role, Client: words[1], Subject: to.Subject, Stream: to.Stream, Consumer: words[1]}
			r.Flows = append(r.Flows, flows.Flow{Key: key, Counts: flows.Counts{Messages: 600}})
		} else {
			r.Paths = append(r.Paths, flows.Path{Kind: words[0], From: parsePlace(words[1]), To: to})
		}
	}
	return r
}

func graphOf(r *flows.Report, o *Options) *graph {
	list, _ := o.candidates(r)
	choose(list, r.Paths)
	g := newGraph(r, o, list)
	g.layOut()
	return g
}

func edgesOf(g *graph) string {
	var edges []string
	for _, e := range g.Edges {
		edges = append(edges, e.from.Name+"→"+e.to.Name)
	}
	slices.Sort(edges)
	return strings.Join(edges, " ")
}

func TestEdgesFollowMessages(t *testing.T) {
	for name, c := range map[string]struct {
		lines        []string
		filter, want string
	}{
		"wildcard": {lines: []string{"send s A/a.x", "send s A/b", "receive r A/a.>"}, want: "a.x→r s→a.x s→b"},
		"accounts": {lines: []string{"send s A/a.x", "receive r B/a.>"}, want: "a.>→r s→a.x"},
		"import": {
			lines: []string{"send s A/a.x", "import A/a.> B/a.>", "import A/a.> C/a.>", "receive r B/a.x", "receive idle B/a.y"},
			want:  "a.x→a.x a.x→r a.y→idle s→a.x",
		},
		"mapping and mirror": {
			lines: []string{"send s A/old", "mapping A/old A/new", "stream A/new A/S", "mirror A/S A/M", "consume c A/M"},
			want:  "M→c S→M new→S old→new s→old",
		},
		"whole mapping": {lines: []string{"send s A/a.1", "mapping A/a.1 A/a.2", "stream A/a.* A/S", "receive r A/a.*"}, want: "a.1→a.2 a.2→S a.2→r s→a.1"},
		"partial mapping": {
			lines: []string{"send s A/a.1", "mapping A/a.1 A/a.2", "mapping A/a.1 A/a.1", "receive r A/a.*"},
			want:  "a.1→a.2 a.1→r a.2→r s→a.1",
		},
		"circle":       {lines: []string{"send s A/a", "stream A/a A/S", "republish A/S A/a"}, want: "a→S s→a"},
		"past a limit": {lines: []string{"send s A/" + flows.Other, "receive r A/*"}, want: "*→r s→(all other)"},
		"calls":        {lines: []string{"send s A/a", "send s A/$JS.API.INFO"}, want: "s→a"},
		"filter": {
			lines:  []string{"send s A/a", "send t A/b", "stream A/a A/S", "consume c A/S", "receive c2 A/b"},
			filter: "c", want: "S→c a→S s→a",
		},
	} {
		if got := edgesOf(graphOf(reportOf(c.lines...), &Options{Filter: c.filter})); got != c.want {
			t.Errorf("%s: the edges are %s, want %s", name, got, c.want)
		}
	}
}

// randomReport returns the flows of 200 applications, whose links depend on the seed, and whose rates on the turn.
func randomReport(seed, turn uint64) *flows.Report {
	random := rand.New(rand.NewPCG(seed, 0))
	var lines []string
	for i := range 100 {
		lines = append(lines, fmt.Sprintf("send s%d A/a.%d", i, random.IntN(20)), fmt.Sprintf("receive r%d A/a.%d", i, random.IntN(20)))
	}
	for i := range 6 {
		lines = append(lines, fmt.Sprintf("stream A/a.%d A/S%d", random.IntN(20), i), fmt.Sprintf("source A/S%d A/S%d", random.IntN(6), i),
			fmt.Sprintf("republish A/S%d A/a.%d", random.IntN(20), random.IntN(20)), fmt.Sprintf("consume c%d A/S%[1]d", i))
	}
	r := reportOf(lines...)
	random = rand.New(rand.NewPCG(seed, turn))
	for i := range r.Flows {
		r.Flows[i].Messages = 10 + random.Uint64N(10000)
	}
	return r
}

func TestNothingOverlaps(t *testing.T) {
	for seed := range uint64(30) {
		g := graphOf(randomReport(seed, 1), &Options{})
		nodes := g.Nodes
		for _, e := range g.Edges {
			nodes = append(nodes, e.lanes...)
			if e.from.X >= e.to.X {
				t.Errorf("seed %d: %s does not run to the right", seed, e.Title)
			}
		}
		for i, a := range nodes {
			overlaps := func(b *node) bool { return a.X == b.X && math.Abs(a.Y-b.Y) < (a.height()+b.height())/2 }
			if slices.ContainsFunc(nodes[:i], overlaps) || a.Y < headHeight || a.Y > g.Height {
				t.Errorf("seed %d: %s %s overlaps or is outside", seed, a.Kind, a.Name)
			}
		}
	}
}

func TestMapStandsStillWhileRatesChange(t *testing.T) {
	positions := func(g *graph) (list []string) {
		for _, n := range g.Nodes {
			list = append(list, fmt.Sprint(n.Name, n.X, n.Y))
		}
		return list
	}
	for seed := range uint64(10) {
		first, err := Draw(randomReport(seed, 1), &Options{})
		if err != nil {
			t.Fatal(err)
		}
		before, after := graphOf(randomReport(seed, 1), &Options{}), graphOf(randomReport(seed, 2), &Options{Kept: first.Drawn})
		if !slices.Equal(positions(before), positions(after)) {
			t.Errorf("seed %d: the boxes have moved from\n%q to\n%q", seed, positions(before), positions(after))
		}
	}
}

func TestTroubleIsDrawnHoweverSmall(t *testing.T) {
	r := randomReport(1, 1)
	first, err := Draw(r, &Options{})
	if err != nil {
		t.Fatal(err)
	}
	failing := reportOf("send caller A/rare", "receive <b>failing A/rare").Flows
	failing[0].Counts, failing[1].Counts = flows.Counts{Messages: 4}, flows.Counts{Messages: 4, Errors: 4}
	r.Flows = append(r.Flows, failing...)
	r.Unanswered = []string{"n2"}
	m, err := Draw(r, &Options{Kept: first.Drawn, Findings: judge.Findings(r)})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"<bdi>caller<", "<bdi>&lt;b&gt;failing<", "100% errors", "more receivers", "of 208 flows", "No answer from n2."} {
		if !strings.Contains(string(m.Drawing)+strings.Join(m.Notes, " "), want) {
			t.Errorf("the map lacks %q; its notes are %q", want, m.Notes)
		}
	}
	if len(m.Rows) != maxRows || m.Rows[0].Tone != Bad {
		t.Errorf("%d rows begin with %+v", len(m.Rows), m.Rows[0])
	}
}

func TestFailingServiceStandsOutFromItsCallers(t *testing.T) {
	r := reportOf("send caller A/a", "receive service A/a", "send lonely A/b")
	for i := range r.Flows {
		r.Flows[i].Requests, r.Flows[i].Errors = 600, 60
	}
	var affected []string
	for _, n := range graphOf(r, &Options{Findings: judge.Findings(r)}).Nodes {
		if n.IsAffected {
			affected = append(affected, n.Name)
		}
	}
	if !slices.Equal(affected, []string{"caller"}) {
		t.Errorf("the boxes of %q are pale, want only the caller's", affected)
	}
}

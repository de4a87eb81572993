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
)

// parseKey reads STREAM, CLIENT:SUBJECT, or CLIENT:STREAM/CONSUMER, each with an optional @ACCOUNT.
func parseKey(text string, role flows.Role) flows.Key {
	text, account, _ := strings.Cut(text, "@")
	client, object, isFlow := strings.Cut(text, ":")
	if !isFlow {
		return flows.Key{Account: account, Stream: text}
	}
	if stream, consumer, isConsumer := strings.Cut(object, "/"); isConsumer {
		return flows.Key{Account: account, Role: flows.Consume, Client: client, Stream: stream, Consumer: consumer}
	}
	return flows.Key{Account: account, Role: role, Client: client, Subject: object}
}

// reportOf reads lines such as "web:a.x S". A "-" at one end leaves the other without a line.
func reportOf(lines ...string) *flows.Report {
	r := &flows.Report{Until: time.Time{}.Add(time.Minute)}
	for _, line := range lines {
		from, to, _ := strings.Cut(line, " ")
		l := flows.Line{From: parseKey(from, flows.Send), To: parseKey(to, flows.Receive), Messages: 600}
		if from != "-" && to != "-" {
			r.Lines = append(r.Lines, l)
		}
		for _, k := range []flows.Key{l.From, l.To} {
			if k.Role != "" && !slices.ContainsFunc(r.Flows, func(f flows.Flow) bool { return f.Key == k }) {
				r.Flows = append(r.Flows, flows.Flow{Key: k, Counts: flows.Counts{Messages: 600}})
			}
		}
	}
	return r
}

func pictureOf(r *flows.Report, o *Options) *picture {
	r, _ = o.selectFlows(r)
	g := newGraph(r, o.Findings)
	o.choose(g)
	p := newPicture(r, g, o)
	p.layOut()
	return p
}

func mustDraw(t *testing.T, r *flows.Report, o *Options) *Map {
	t.Helper()
	m, err := Draw(r, o)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// read returns the rows of s, but for its rate and its kind.
func read(s *shape) string {
	var texts []string
	for _, row := range s.Rows {
		if row.Class != "rate" && row.Text != "stream" {
			texts = append(texts, row.Text)
		}
	}
	return strings.Join(texts, " ")
}

// describe lists each line as FROM→[LABEL]→TO, with ← if it runs to the left, and each box that has no line.
func describe(p *picture) string {
	var list []string
	senders := make(map[*shape]*shape)
	for _, s := range p.Strokes {
		from, to := s.way[0], s.way[len(s.way)-1]
		if from.isBox() {
			senders[to] = from
		} else if from.X < to.X {
			list = append(list, fmt.Sprintf("%s→[%s]→%s", read(senders[from]), read(from), read(to)))
		} else {
			list = append(list, fmt.Sprintf("%s←[%s]←%s", read(to), read(from), read(senders[from])))
		}
	}
	for _, s := range p.Shapes {
		if len(s.beside[0])+len(s.beside[1]) == 0 {
			list = append(list, read(s))
		}
	}
	slices.Sort(list)
	return strings.Join(list, "; ")
}

func TestMapHasTheLinesOfTheReport(t *testing.T) {
	shop := []string{"web:a cart:a", "cart:b price:b", "price:c S", "S mail:S/m", "web:$JS.API.INFO -"}
	for name, c := range map[string]struct {
		lines   []string
		options Options
		want    string
	}{
		"chain":            {lines: shop, want: "S→[consumer m]→mail; cart→[b]→price; price→[c]→S; web→[a]→cart"},
		"cycle":            {lines: []string{"web:in z:in", "z:x b:x", "b:y z:y"}, want: "web→[in]→z; z←[y]←b; z→[x]→b"},
		"to itself":        {lines: []string{"a:x a:x"}, want: "a to itself: x"},
		"only overlapping": {lines: []string{"web:*.get -", "- log:orders.>"}, want: "log no sender seen: orders.>; web no receiver seen: *.get"},
		"ephemeral":        {lines: []string{"S office:S/*"}, want: "S→[ephemeral consumer]→office"},
		"streams":          {lines: []string{"S M", "M a:x"}, want: "M→[republished to x]→a; S→[copies]→M"},
		"no name":          {lines: []string{":x S"}, want: "(no name) unnamed clients→[x]→S"},
		"many subjects":    {lines: []string{"a:1 b:*", "a:2 b:*", "a:3 b:*", "a:4 b:*", "a:5 b:*"}, want: "a→[1 2 3 and 2 more]→b"},
		"neighbours":       {lines: shop, options: Options{Filter: "cart"}, want: "cart→[b]→price; web→[a]→cart"},
		"a stream":         {lines: shop, options: Options{Filter: "S"}, want: "S→[consumer m]→mail; price→[c]→S"},
		"part of a name":   {lines: shop, options: Options{Filter: "MAI"}, want: "S→[consumer m]→mail"},
		"calls":            {lines: shop, options: Options{Filter: "$"}, want: "web no receiver seen: $JS.API.INFO"},
		"no match":         {lines: shop, options: Options{Filter: "nobody"}},
		"an account": {
			lines:   []string{"a:x@A a:x@B", "b:y@B c:y@B"},
			options: Options{Account: "A"}, want: "a in A→[x]→a in B",
		},
	} {
		if got := describe(pictureOf(reportOf(c.lines...), &c.options)); got != c.want {
			t.Errorf("%s: the map has\n%s, want\n%s", name, got, c.want)
		}
	}
}

func TestDirectReadsAreALine(t *testing.T) {
	r := reportOf("web:$JS.API.DIRECT.GET.KV_A.> -")
	r.Lines = []flows.Line{{From: flows.Key{Stream: "KV_A"}, To: r.Flows[0].Key, Messages: 1}}
	if got := describe(pictureOf(r, &Options{})); got != "KV_A→[reads]→web" {
		t.Errorf("the map has %s", got)
	}
}

func TestMessageForSeveralReceiversCountsOnce(t *testing.T) {
	p := pictureOf(reportOf("a:x b:x", "a:x c:x"), &Options{})
	if len(p.Shapes) != 4 || p.Shapes[3].Rows[1].Text != "10/s" {
		t.Errorf("%d shapes, of which the last has %v", len(p.Shapes), p.Shapes[len(p.Shapes)-1].Rows)
	}
}

// randomReport returns the flows of some applications, whose lines depend on the seed, and whose rates on the turn.
func randomReport(size int, seed, turn uint64) *flows.Report {
	random := rand.New(rand.NewPCG(seed, 0))
	var lines []string
	for i := range size {
		lines = append(lines, fmt.Sprintf("app%d:a app%d:a", i, random.IntN(size/2)), fmt.Sprintf("app%d:b S%d", random.IntN(size), i%3),
			fmt.Sprintf("S%d app%d:S%[1]d/c", i%3, random.IntN(size)), fmt.Sprintf("alone%d:c -", i%5))
	}
	r := reportOf(lines...)
	random = rand.New(rand.NewPCG(seed, turn))
	for i := range r.Flows {
		r.Flows[i].Messages = 10 + random.Uint64N(100000)
	}
	for i := range r.Lines {
		r.Lines[i].Messages = 10 + random.Uint64N(100000)
	}
	return r
}

func TestNothingOverlaps(t *testing.T) {
	for seed := range uint64(40) {
		p := pictureOf(randomReport(5+int(seed)*5, seed, 1), &Options{})
		for i, a := range p.Shapes {
			overlaps := func(b *shape) bool { return a.X < b.X+b.W && b.X < a.X+a.W && math.Abs(a.Y-b.Y) < (a.H+b.H)/2 }
			isInside := a.Top() >= 0 && a.Top()+a.H <= p.Height && a.X+a.W <= p.Width
			if slices.ContainsFunc(p.Shapes[:i], overlaps) || !isInside {
				t.Errorf("seed %d: %s overlaps or is outside", seed, read(a))
			}
		}
	}
}

func TestMapStandsStillWhileRatesChange(t *testing.T) {
	positions := func(p *picture) (list []string) {
		for _, s := range p.Shapes {
			list = append(list, fmt.Sprint(read(s), s.X, s.Y))
		}
		return list
	}
	for seed := range uint64(20) {
		size := 10 + int(seed)*10
		first := randomReport(size, seed, 1)
		findings := []flows.Finding{{Kind: flows.KindSlow, Flow: first.Lines[0].To}}
		kept := mustDraw(t, first, &Options{Findings: findings}).Drawn
		before := positions(pictureOf(first, &Options{Findings: findings}))
		after := positions(pictureOf(randomReport(size, seed, 2), &Options{Findings: findings, Kept: kept}))
		if !slices.Equal(before, after) {
			t.Errorf("seed %d: the boxes have moved from\n%q to\n%q", seed, before, after)
		}
	}
}

func TestLargeMapNamesEveryApplicationOnce(t *testing.T) {
	r := randomReport(200, 1, 1)
	m := mustDraw(t, r, &Options{})
	for i := range 200 {
		if n := strings.Count(string(m.Drawing), fmt.Sprintf("<bdi>app%d<", i)); n != 1 {
			t.Errorf("app%d is there %d times", i, n)
		}
	}
	if notes := strings.Join(m.Notes, " "); !strings.Contains(notes, "of 208 applications and streams") || !strings.Contains(notes, "lists 200 of") {
		t.Errorf("the notes are %q", notes)
	}
}

func TestFindingIsDrawnHoweverSmall(t *testing.T) {
	r, rare := randomReport(200, 1, 1), reportOf("caller:rare <b>failing:rare")
	kept := mustDraw(t, r, &Options{}).Drawn
	rare.Lines[0].Messages = 1
	r.Flows, r.Lines = append(r.Flows, rare.Flows...), append(r.Lines, rare.Lines...)
	o := &Options{Kept: kept, Findings: []flows.Finding{{Kind: flows.KindErrors, Flow: rare.Lines[0].To, Text: "<b>"}}}
	if got := describe(pictureOf(r, o)); !strings.Contains(got, "caller→[rare]→<b>failing errors") {
		t.Errorf("the map has %s", got)
	}
	if m := mustDraw(t, r, o); m.Rows[0].Tone != Bad || strings.Contains(string(m.Drawing), "<b>") {
		t.Errorf("the rows begin with %+v, in\n%s", m.Rows[0], m.Drawing)
	}
}

func TestOnlyFindingsHaveAColour(t *testing.T) {
	r := reportOf("caller:a service:a", "lonely:b -")
	for i := range r.Flows {
		r.Flows[i].Errors, r.Flows[i].Dropped = 300, 300
		r.Flows[i].Took.Observe(time.Minute, 600)
	}
	if m := fmt.Sprint(mustDraw(t, r, &Options{})); strings.Contains(m, string(Bad)) || strings.Contains(m, string(Warning)) {
		t.Errorf("without a finding, the map is\n%s", m)
	}
	var coloured []string
	for _, s := range pictureOf(r, &Options{Findings: []flows.Finding{{Kind: flows.KindSlow, Flow: r.Flows[1].Key}}}).Shapes {
		if s.Tone != "" {
			coloured = append(coloured, read(s))
		}
	}
	if want := []string{"service slow"}; !slices.Equal(coloured, want) {
		t.Errorf("%q have a colour, want %q", coloured, want)
	}
}

func TestFileHasGapsAndFollowsTheFilter(t *testing.T) {
	r := reportOf("web:a cart:a", "batch:b S")
	r.Unanswered, r.NotCounted = []string{"n2"}, []string{"<old>"}
	var page strings.Builder
	if err := WriteHTML(&page, r, nil, "cart"); err != nil {
		t.Fatal(err)
	}
	id := idOf(r.Flows[0].Key)
	for text, want := range map[string]bool{
		"No answer from n2": true, "clients of &lt;old&gt; are not": true, `href="#` + id: true, `<tr id="` + id: true, "batch": false, "<script": false,
	} {
		if strings.Contains(page.String(), text) != want {
			t.Errorf("the page has %q: %v", text, !want)
		}
	}
}

func TestFilterMayBeASubject(t *testing.T) {
	r := reportOf("web:shop.*.paid -", "batch:ord.new -", "log:> -")
	for filter, want := range map[string]string{"shop.acme.paid": "web", "ord.>": "batch", "*.new": "batch", "hop.": "web"} {
		if got := Filter(r, filter).Flows; len(got) != 1 || got[0].Client != want {
			t.Errorf("%s selects %v", filter, got)
		}
	}
}

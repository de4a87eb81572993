package stream

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// Each origin takes each step or has a reason to skip it. [J-180]
func TestStepTable(t *testing.T) {
	for st, row := range stepTable {
		for o, rule := range row {
			if rule == "" {
				t.Errorf("stepTable does not say whether origin %d takes step %d", o, st)
			}
		}
	}
}

// The code obeys the table: it asks about each step, and nothing but the ingester and a restore appends. [J-180]
func TestOneWayIntoAStream(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	appends := regexp.MustCompile(`(Messages|Store\(\)|storeForWrite\(\))\.Append\(|\.recs = append\(`)
	mayAppend := map[string]bool{"ingest.go": true, "ingest_append.go": true, "restore.go": true}
	var code strings.Builder
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		if appends.Match(text) && !mayAppend[name] {
			t.Errorf("%s stores messages without the ingester", name)
		}
		code.Write(text)
	}
	rows := regexp.MustCompile(`(?m)^\t(step\w+): \{$`).FindAllStringSubmatch(code.String(), -1)
	if len(rows) != int(numSteps) {
		t.Fatalf("found %d rows for %d steps", len(rows), numSteps)
	}
	for _, row := range rows {
		if !strings.Contains(code.String(), ".takes("+row[1]+")") {
			t.Errorf("no code asks whether a message takes %s", row[1])
		}
	}
}

// A counter keeps a total for each source, also for streams with the same name, and finds the totals that nats-server
// and earlier releases have stored. [J-99]
func TestCounterTellsItsSourcesApart(t *testing.T) {
	// A message is "SOURCE SUBJECT VALUE". One that is stored already also has the counter's total and its header, and
	// "old" if its Nats-Stream-Source has the plain name. The source "-" is a client.
	for _, c := range []struct {
		name, sources  string
		stored, copied []string
		totals, header string
	}{
		{"two external", "EU US", nil, []string{"EU a 100", "US a 5", "EU a 101", "US a 6"}, "100 105 106 107", ""},
		{"local and external", "local EU", nil, []string{"local a 5", "EU a 100", "local a 6", "EU a 101"}, "5 105 106 107", ""},
		{
			"from nats-server", "EU", []string{`EU a 100 100 {"HITS:o21F4vhF":{"a":"100"}}`},
			[]string{"EU a 101"}, "101", `{"HITS:o21F4vhF":{"a":"101"}}`,
		},
		{
			"from an earlier release", "EU", []string{`EU a 100 100 {"HITS":{"a":"100"}} old`},
			[]string{"EU a 101", "EU a 102"}, "101 102", `{"HITS:o21F4vhF":{"a":"102"}}`,
		},
		{"without its history", "EU", []string{`- a 1 110 {"HITS":{"a":"100"}}`}, []string{"EU a 101"}, "111", ""},
		{
			"beside a local one", "local EU",
			[]string{`EU e 100 100 {"HITS":{"e":"100"}} old`, `local l 5 105 {"HITS":{"e":"100","l":"5"}} old`},
			[]string{"EU e 101", "local l 6", "EU e 102"}, "106 107 108", `{"HITS":{"l":"6"},"HITS:o21F4vhF":{"e":"102"}}`,
		},
		{
			"with another added", "EU US", []string{`EU a 100 100 {"HITS":{"a":"100"}} old`},
			[]string{"US a 5", "US a 6", "EU a 101"}, "105 106 107", "",
		},
		{"in place of a local one", "EU", []string{`local a 5 5 {"HITS":{"a":"5"}} old`}, []string{"EU a 100", "EU a 101"}, "105 106", ""},
		{
			"counted twice", "EU", []string{`EU a 101 201 {"HITS":{"a":"101"},"HITS:o21F4vhF":{"a":"100"}} old`},
			[]string{"EU a 102"}, "102", `{"HITS:o21F4vhF":{"a":"102"}}`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newCounterBench(t, strings.Fields(c.sources))
			for _, m := range c.stored {
				b.storeAsIs(strings.Fields(m))
			}
			var totals []string
			var last store.Record
			for _, m := range c.copied {
				last = b.copy(strings.Fields(m))
				total, _ := headers.ParseCounterPayload(last.Payload)
				totals = append(totals, total.String())
			}
			if got := strings.Join(totals, " "); got != c.totals {
				t.Errorf("the totals are %s, want %s", got, c.totals)
			}
			if got := string(protocol.HeaderValue(last.Header, counterSourcesHeader)); c.header != "" && got != c.header {
				t.Errorf("the header is %s, want %s", got, c.header)
			}
		})
	}
}

// counterBench is a stream with one counter, whose sources are all called HITS.
type counterBench struct {
	*bench
	t        *testing.T
	byRegion map[string]*source.Source
}

func newCounterBench(t *testing.T, regions []string) counterBench {
	cfg := &api.StreamConfig{Name: "S", Storage: api.FileStorage, MaxMsgSize: -1, AllowMsgCounter: true}
	for _, region := range regions {
		src := &api.StreamSource{Name: "HITS"}
		if region != "local" {
			src.External = &api.ExternalStream{APIPrefix: region + ".API"}
		}
		cfg.Sources = append(cfg.Sources, src)
	}
	b := counterBench{newBench(t, cfg), t, map[string]*source.Source{}}
	t.Cleanup(b.stop)
	for i, region := range regions {
		b.byRegion[region] = b.stream.sources[i]
	}
	return b
}

// header returns the header block of a sourced message.
func (b counterBench) header(region, subj string, isQualified bool) []byte {
	name, id := "HITS", "removed1"
	if src := b.byRegion[region]; src != nil {
		id = src.OriginID()
		if isQualified {
			name = src.QualifiedName()
		}
	}
	header := protocol.AppendWithHeader(nil, nil, "Nats-Incr", "1")
	if region == "-" {
		return header
	}
	return protocol.AppendWithHeader(nil, header, "Nats-Stream-Source", fmt.Sprint(name, " 1 > > ", subj, " ", id))
}

func (b counterBench) storeAsIs(m []string) {
	header := protocol.AppendWithHeader(nil, b.header(m[0], m[1], len(m) == 5), counterSourcesHeader, m[4])
	recs := []store.Record{{Subject: []byte("hits"), Header: header, Payload: []byte(`{"val":"` + m[3] + `"}`)}}
	if _, err := b.stream.storeForWrite().Append(recs, true); err != nil {
		b.t.Fatal(err)
	}
	b.stream.lastSeq++
}

func (b counterBench) copy(m []string) store.Record {
	from := source.MessageOrigin{Source: b.byRegion[m[0]], Subject: []byte(m[1])}
	if b.stream.StoreCopy(from, []byte("hits"), b.header(m[0], m[1], true), []byte(`{"val":"`+m[2]+`"}`)).Kind == 0 {
		b.t.Fatalf("%q is refused: %s", m, b.stream.sourceBlockage)
	}
	return *b.stream.ingester.lastRecord()
}

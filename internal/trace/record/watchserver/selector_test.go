package watchserver

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/coretest"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/response"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// The quick check never rules out a subject that matches, also where * and > are ordinary characters.
func TestWatchMayMatch(t *testing.T) {
	for pattern, subj := range map[string]string{
		">": "a", "*": "a", "a": "a", "*.new": "a.new", "a.*.c": "a.b.c", "*.b.>": "a.b.c", "a*b.*": "a*b.c", "*.a>b": "x.a>b",
		"ab.cd.>": "ab.cd.e", "*.*.c": "a.b.c", "a.*.c.*": "a.bb.c.d", "a*b.c.>": "a*b.c.d",
	} {
		b := coretest.New(t).Broker
		reports := report.NewExchange(b)
		e := New(reports, response.NewTracer(reports))
		w := e.Start(Config{Spec: watch.Spec{Account: "LATER", Subject: pattern}})
		if !b.Account("LATER").MayBeWatched([]byte(subj)) {
			t.Errorf("%s alone rules out %s", pattern, subj)
		}
		e.Start(Config{Spec: watch.Spec{Account: "LATER", Subject: "*.z.z"}})
		if acc, s := b.Account("LATER"), []byte(subj); !acc.MayBeWatched(s) || !w.mayMatch(s) || (w.infix != "" && !w.mayHaveInfix(s)) {
			t.Errorf("%s rules out %s", pattern, subj)
		}
	}
}

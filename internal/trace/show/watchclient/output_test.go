package watchclient

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// Any number of paths takes bounded memory, and does not crowd out a late failure. [D-23]
func TestWatchSummaryIsBounded(t *testing.T) {
	var s summary
	for i := range 1000 {
		s.add(fmt.Sprint("path ", i), &watch.Result{Duration: time.Duration(1+i%2*2) * time.Millisecond}, 0)
	}
	s.add("rare", &watch.Result{Failed: true}, 0)
	paths := s.sortedPaths()
	if len(paths) != maxSummaryPaths+2 || paths[0].text != "rare" || !strings.Contains(s.formatTable(), "900      2ms      3ms  other paths\n") {
		t.Errorf("%d paths:\n%s", len(paths), s.formatTable())
	}
	if got := s.describeCounts(watch.Stats{Reported: 1008}, new(watch.Spec)); !strings.Contains(got, "7 missed") {
		t.Errorf("results that never arrived are not counted: %s", got)
	}
}

// A message is unconfirmed if its outcome is unknown, and no receiver is known to have lost it. [D-23]
func TestWatchOutcomes(t *testing.T) {
	for want, r := range map[string]watch.Result{
		"UNCONFIRMED: stream_unconfirmed":                {Drops: []string{"stream_unconfirmed"}},
		"in all  UNCONFIRMED: stream_unconfirmed":        {Drops: []string{"stream_unconfirmed", "no_echo"}, Receivers: 1},
		"PARTLY LOST: slow_consumer, stream_unconfirmed": {Drops: []string{"stream_unconfirmed", "slow_consumer"}, Receivers: 1},
		"NOT DELIVERED: stream_no_leader":                {Drops: []string{"stream_no_leader"}},
	} {
		r.Failed = true
		if got := DescribePath(&r, nil); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := new(summary).describeCounts(watch.Stats{Pending: 3}, new(watch.Spec)); !strings.Contains(got, "3 still on their way") {
		t.Errorf("pending messages are not counted: %s", got)
	}
}

// The time spent waiting for a report or a commit is not shown as the message's duration. [D-23]
func TestWatchShowsNoTimeoutAsDuration(t *testing.T) {
	for _, cause := range []string{`"missing":1`, `"drops":["stream_unconfirmed"]`} {
		var b strings.Builder
		o := NewOutput(OutputOptions{Stdout: &b})
		err := o.add([]byte(`{"subject":"a","failed":true,"duration":3000000000,` + cause + "}"))
		if got := b.String() + o.summary.formatTable(); err != nil || strings.Contains(got, "3s") || strings.Count(got, " - ") != 3 {
			t.Errorf("%v, output:\n%s", err, got)
		}
	}
}

// A request's line waits for its response, while later messages are printed.
func TestWatchMarksLinesOutOfOrder(t *testing.T) {
	var lines, notes strings.Builder
	o := NewOutput(OutputOptions{Stdout: &lines, Stderr: &notes})
	for _, seconds := range []string{"05.0009", "05.0001", "01", "02", "06"} {
		if err := o.add([]byte(`{"subject":"a","time":"2026-01-01T00:00:` + seconds + `Z"}`)); err != nil {
			t.Fatal(err)
		}
	}
	marks := ""
	for line := range strings.Lines(lines.String()) {
		marks += string(line[len("15:04:05.000")])
	}
	if marks != "  ^^ " || strings.Count(notes.String(), "^ marks") != 1 {
		t.Errorf("lines:\n%snotes:\n%s", &lines, &notes)
	}
}

// A server whose lease has expired in between counts from zero again.
func TestWatchTotalsSpanLeases(t *testing.T) {
	var l Lease
	var s serverWatchState
	for _, step := range [][2]uint64{{1, 5}, {1, 9}, {2, 3}} {
		l.recordStatus(&s, watch.Status{Started: time.Unix(int64(step[0]), 0), Stats: watch.Stats{Skipped: step[1]}})
	}
	if l.totals.Skipped != 12 {
		t.Errorf("%d left out, want 12", l.totals.Skipped)
	}
}

// Whatever a result contains, it is one line that cannot control the terminal.
func FuzzWatchOutput(f *testing.F) {
	f.Add(`{"subject":"a\u001b","client":"\n","failed":true,"drops":["\r"],"receivers":2}`)
	f.Add(`{"subject":"a","duration":9223372036854775807,"traces":[{"events":[{"type":"in"},{"type":"eg","kind":1,"hop":"1",` +
		`"name":"\n"},{"type":"js","error":"\n"}]}]}`)
	f.Fuzz(func(t *testing.T, result string) {
		var b strings.Builder
		o := NewOutput(OutputOptions{Stdout: &b, Stderr: io.Discard})
		if err := o.add([]byte(result)); err != nil || strings.ContainsAny(strings.TrimSuffix(b.String(), "\n"), "\r\n\x1b") {
			t.Errorf("%q, %v", b.String(), err)
		}
	})
}

// [D-42]
func TestWatchCountsWhatConsumersFailOn(t *testing.T) {
	s := summary{subjects: make(subjectSummaries)}
	for _, state := range []outcome.Code{outcome.Acknowledged, outcome.NotPulled, outcome.Terminated, outcome.MaxDeliveries} {
		r := &watch.Result{Subject: "a", Failed: state == outcome.MaxDeliveries}
		path := s.add("path", r, 0)
		s.addTimeline(path, r, &timeline.Message{Stored: []*timeline.Stored{{Consumers: []*timeline.Consumer{{State: state}}}}})
	}
	if got := s.describeCounts(watch.Stats{}, new(watch.Spec)); !strings.Contains(got, " 2 failed") || s.subjects["a"].failed != 2 {
		t.Errorf("%s\n%s", got, s.formatTable())
	}
}

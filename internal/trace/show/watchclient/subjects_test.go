package watchclient

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// The rows are bounded, a rare failure still gets one, and a request without a response has no duration. [I-41]
func TestSummaryBySubject(t *testing.T) {
	all := make(subjectSummaries)
	for i := range 100 {
		all.add(&watch.Result{Subject: "svc", Size: 3, Duration: time.Duration(i+1) * time.Millisecond})
		all.add(&watch.Result{Subject: fmt.Sprint("_INBOX.", i), Duration: time.Second})
	}
	for i := range 3 * maxSummarySubjects {
		all.add(&watch.Result{Subject: fmt.Sprint("many.", i)})
	}
	all.add(&watch.Result{Subject: "rare\x1b", Failed: true, Response: &watch.Response{Outcome: watch.Unanswered}})
	for percent, want := range map[uint64]time.Duration{50: 50 * time.Millisecond, 90: 90 * time.Millisecond, 100: 100 * time.Millisecond} {
		if got := all["svc"].percentile(percent); got < want || float64(got) > float64(want)*bucketGrowth {
			t.Errorf("percentile %d is %v, want %v", percent, got, want)
		}
	}
	table := strings.Join(strings.Fields(all.formatTable()), " ")
	for _, want := range []string{`SUBJECT 1 0 1 - - - - "rare\x1b" 1002 0 0 0s 0s 0s 0s other subjects`, "100 0 0 1s 1s 1s 1s _INBOX.> 100 300 0 "} {
		if !strings.Contains(table, want) || len(all) != maxSummarySubjects+2 {
			t.Errorf("%d rows, and no %q in %.300s", len(all), want, table)
		}
	}
}

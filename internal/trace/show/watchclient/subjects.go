package watchclient

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

const (
	// maxSummarySubjects limits the subjects that have a row. As many again get one if they are first seen with a
	// failure.
	maxSummarySubjects = 500
	// otherSubjects is the row of the remaining subjects. No subject has a space.
	otherSubjects = "other subjects"
	// bucketGrowth is the ratio between the bounds of a bucket of durations, and so the precision of a percentile.
	bucketGrowth = 1.02
)

// subjectSummaries counts the results of a watch by subject. [I-41]
type subjectSummaries map[string]*subjectSummary

// subjectSummary describes the messages on one subject.
type subjectSummary struct {
	subject              string
	count, failed, bytes uint64
	numTimed             uint64 // messages whose duration is known
	buckets              map[int]durationBucket
}

// durationBucket holds durations that differ by less than bucketGrowth.
type durationBucket struct {
	count   uint64
	longest time.Duration
}

// nameRow returns the row of a subject, if there is room for it.
func nameRow(subject string) string {
	for _, prefix := range [...]string{"_INBOX.", "_R_."} { // each of these subjects occurs once
		if strings.HasPrefix(subject, prefix) {
			return prefix + ">"
		}
	}
	return subject
}

// addFailure counts the later failure of a result that has been added. all may be nil.
func (all subjectSummaries) addFailure(r *watch.Result) {
	if s := cmp.Or(all[nameRow(r.Subject)], all[otherSubjects]); s != nil {
		s.failed++
	}
}

func (all subjectSummaries) add(r *watch.Result) {
	subject, most := nameRow(r.Subject), maxSummarySubjects
	if r.Failed {
		most *= 2
	}
	if all[subject] == nil && len(all) >= most {
		subject = otherSubjects
	}
	s := all[subject]
	if s == nil {
		s = &subjectSummary{subject: subject, buckets: make(map[int]durationBucket)}
		all[subject] = s
	}
	s.count++
	s.bytes += uint64(max(r.Size, 0))
	if r.Failed {
		s.failed++
	}
	if r.HasDuration() {
		i := int(math.Log(float64(max(r.Duration, 1))) / math.Log(bucketGrowth))
		s.buckets[i] = durationBucket{s.buckets[i].count + 1, max(s.buckets[i].longest, r.Duration)}
		s.numTimed++
	}
}

// percentile returns the duration that the given percentage of the messages did not exceed.
func (s *subjectSummary) percentile(percent uint64) (d time.Duration) {
	var seen uint64
	for _, i := range slices.Sorted(maps.Keys(s.buckets)) {
		if seen*100 >= s.numTimed*percent {
			break
		}
		seen, d = seen+s.buckets[i].count, s.buckets[i].longest
	}
	return d
}

// formatTable returns a line for each subject, those with the most failures and then the most messages first.
func (all subjectSummaries) formatTable() string {
	const row = "%8v  %9v  %6v  %7s  %7s  %7s  %7s  %s\n"
	var b strings.Builder
	fmt.Fprintf(&b, row, "MESSAGES", "BYTES", "FAILED", "P50", "P90", "P99", "MAX", "SUBJECT")
	for _, s := range slices.SortedFunc(maps.Values(all), func(a, b *subjectSummary) int {
		return cmp.Or(cmp.Compare(b.failed, a.failed), cmp.Compare(b.count, a.count), cmp.Compare(a.subject, b.subject))
	}) {
		format := func(percent uint64) string { return formatIfKnown(s.percentile(percent), s.numTimed > 0) }
		fmt.Fprintf(&b, row, s.count, s.bytes, s.failed, format(50), format(90), format(99), format(100), wording.Text(s.subject))
	}
	return b.String()
}

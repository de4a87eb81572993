package watchclient

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// Limits that bound the memory of a watch, however long it runs.
const (
	// maxSummaryPaths applies to delivered and to failed messages separately, so that a rare failure is not crowded
	// out.
	maxSummaryPaths = 100
	maxAbsences     = 20
	maxExampleBytes = 128 << 10 // a larger result is not kept for the page
)

// summary counts the results of a watch by path. [D-23]
type summary struct {
	keepExamples bool

	status            outcome.Status // of the worst message
	count, numFailed  uint64
	delivered, failed map[string]*pathSummary // by the path's text
	reasons           []string                // the known drop reasons that explain failures, with their meaning
	responseNotes     []string                // the meaning of the verdicts on responses
	absences          map[string]string       // by subject, who had subscribed to it; "" if that is unknown
	subjects          subjectSummaries        // nil unless the summary is by subject
}

// pathSummary describes the messages that took one path.
type pathSummary struct {
	text           string
	failed         bool
	count          uint64
	numTimed       uint64 // messages whose duration is known; only they count in total and longest
	total, longest time.Duration
	example        *watch.Result     // the slowest, or nil
	timeline       *timeline.Message // of example, or nil
	unhandled      map[outcome.Status]tracepage.Unhandled
}

func (s *pathSummary) mean() time.Duration { return s.total / time.Duration(max(s.numTimed, 1)) }

// addTimeline counts a message of the path p that its consumers have not handled, and keeps the timeline of an example.
func (s *summary) addTimeline(p *pathSummary, r *watch.Result, m *timeline.Message) {
	h := m.Headline()
	s.status = outcome.Worse(s.status, h.Status)
	if !r.Failed && h.Status == outcome.Failed {
		s.numFailed++
		s.subjects.addFailure(r)
	}
	if h.Status != outcome.Done {
		u := p.unhandled[h.Status]
		if u.Headline == nil {
			u.Headline = h.Text
		}
		u.Count++
		p.unhandled[h.Status] = u
	}
	if p.example == r {
		p.timeline = m
	}
}

// add counts a result whose JSON has the given size, and returns the summary of its path.
func (s *summary) add(path string, r *watch.Result, size int) *pathSummary {
	s.count++
	if s.count == 1 {
		s.delivered, s.failed = make(map[string]*pathSummary), make(map[string]*pathSummary)
	}
	if s.subjects != nil {
		s.subjects.add(r)
	}
	if note := explainResponse(r); note != "" {
		s.responseNotes = distinct.Append(s.responseNotes, note)
	}
	if r.MayBeRetry() {
		s.reasons = distinct.Append(s.reasons, drops.Duplicate.String()+": "+drops.Duplicate.Describe())
	}
	paths, overflow := s.delivered, "other paths"
	if r.Failed {
		paths, overflow = s.failed, "other paths of failed messages"
		s.numFailed++
		for _, name := range outcome.ListFailureReasons(r) {
			if text := drops.Explain(name); text != "" {
				s.reasons = distinct.Append(s.reasons, name+": "+text)
			}
		}
	}
	if paths[path] == nil && len(paths) >= maxSummaryPaths {
		path = overflow
	}
	p := paths[path]
	if p == nil {
		p = &pathSummary{text: path, failed: r.Failed, unhandled: make(map[outcome.Status]tracepage.Unhandled)}
		paths[path] = p
	}
	if s.keepExamples && r.Duration >= p.longest && size <= maxExampleBytes {
		p.example, p.timeline = r, nil
	}
	p.count++
	if r.HasDuration() {
		p.numTimed++
		p.total += r.Duration
		p.longest = max(p.longest, r.Duration)
	}
	return p
}

// addAbsence looks up who had subscribed to the subject of r, if r is its first message that has found no subscriber.
// [I-56]
func (s *summary) addAbsence(r *watch.Result, f *strayFinder) {
	_, isKnown := s.absences[r.Subject]
	lacksSubscriber := r.Receivers == 0 && slices.Contains(r.Drops, drops.NoInterest.String()) && drops.IsMeant(r.Subject, "")
	if isKnown || !lacksSubscriber || len(s.absences) >= maxAbsences {
		return
	}
	f.lookUp(func() {
		if s.absences == nil {
			s.absences = make(map[string]string)
		}
		a := f.findAbsence(r)
		s.absences[r.Subject] = wording.Escape(a.Describe(r.Time, func(t time.Time) string { return "at " + t.Local().Format(time.DateTime) }))
	})
}

// sortedPaths returns the paths of failed messages, followed by those of delivered messages. Each group is sorted by
// descending message count.
func (s *summary) sortedPaths() []*pathSummary {
	byCount := func(a, b *pathSummary) int { return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.text, b.text)) }
	return append(slices.SortedFunc(maps.Values(s.failed), byCount), slices.SortedFunc(maps.Values(s.delivered), byCount)...)
}

// describeCounts returns the summary's first line, with the numbers of messages that were and were not shown. totals
// is the sum of the servers' counts. [D-20]
func (s *summary) describeCounts(totals watch.Stats, spec *watch.Spec) string {
	text := fmt.Sprintf("%s shown, %d failed; %d left out", wording.Count(int(s.count), "message"), s.numFailed, totals.Skipped)
	if totals.Skipped > 0 {
		text += fmt.Sprintf(" (--rate is %d a second on each server)", spec.Rate)
	}
	var filters []string
	if spec.Failed {
		filters = append(filters, "--failed")
	}
	if spec.Slower > 0 {
		filters = append(filters, "--slower")
	}
	if filters != nil {
		text += fmt.Sprintf("; %d discarded by %s", totals.Filtered, strings.Join(filters, " and "))
	}
	if totals.Pending > 0 {
		text += fmt.Sprintf("; %d still on their way at the end", totals.Pending)
	}
	if totals.Reported > s.count {
		text += fmt.Sprintf("; %d missed while this command was disconnected or too slow", totals.Reported-s.count)
	}
	return text
}

// formatTable returns a line for each path or subject, followed by the meaning of the drop reasons in them.
func (s *summary) formatTable() string {
	if s.count == 0 {
		return ""
	}
	const row = "%8v  %7s  %7s  %s\n"
	var b strings.Builder
	if s.subjects != nil {
		b.WriteString(s.subjects.formatTable())
	} else {
		fmt.Fprintf(&b, row, "MESSAGES", "MEAN", "MAX", "PATH")
		for _, p := range s.sortedPaths() {
			fmt.Fprintf(&b, row, p.count, formatIfKnown(p.mean(), p.numTimed > 0), formatIfKnown(p.longest, p.numTimed > 0), p.text)
		}
	}
	if notes := s.explainDrops(); len(notes) > 0 {
		b.WriteString("\n" + strings.Join(notes, "\n") + "\n")
	}
	return b.String()
}

// explainDrops returns a line for each reason for which messages failed.
func (s *summary) explainDrops() (lines []string) {
	lines = slices.Sorted(slices.Values(s.reasons))
	for _, subj := range slices.Sorted(maps.Keys(s.absences)) {
		if text := s.absences[subj]; text != "" {
			lines = append(lines, wording.Text(subj)+": "+text)
		}
	}
	return append(lines, slices.Sorted(slices.Values(s.responseNotes))...)
}

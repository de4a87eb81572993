package finder

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// Verdict returns the verdict on all that was found. [I-23]
func (r *Result) Verdict() *outcome.Verdict {
	facts := outcome.Facts{Stored: timeline.ListFacts(buildTimelines(r.Messages, time.Time{}))}
	for i := range r.Drops {
		facts.Others = append(facts.Others, outcome.Finding{Code: r.judge(&r.Drops[i])})
	}
	if len(r.Messages) == 0 || len(r.Unknown) > 0 || r.More || r.MoreDrops {
		facts.Others = append(facts.Others, outcome.Finding{Code: outcome.NotSearched})
	}
	return outcome.Decide(facts)
}

// HasLoss reports whether the verdict is that something has failed.
func (r *Result) HasLoss() bool { return r.Verdict().Status == outcome.Failed }

// judge returns what one of r.Drops has meant for its message.
func (r *Result) judge(d *drops.Entry) outcome.Code {
	if r.hasOnlyRecord {
		return outcome.JudgeRecord(d)
	}
	facts := outcome.Drop{Entry: d, HasFoundMessages: len(r.Messages) > 0}
	if stream := r.streams[d.Stream]; stream != nil && !stream.isInOtherDomain(d) {
		facts.IsInWorkQueue = stream.isWorkQueue
	}
	if m := r.MessageOf(d); m != nil {
		facts.Message = &m.Found
		facts.MayBeOther = d.Seq == 0 && r.compare(m, d) == maybeSame
	} else {
		facts.MayBeRetried = r.mayHaveForgottenRetry(d)
		facts.Repetition = r.judgeRepetition(d)
	}
	return facts.Judge()
}

// judgeRepetition returns the outcome.Drop.Repetition for a drop that is about none of the found messages.
func (r *Result) judgeRepetition(d *drops.Entry) (code outcome.Code) {
	if d.TraceID == "" || d.ID != "" || d.Seq != 0 || d.Consumer != "" { // a message with an id would be found if it was sent again
		return 0
	}
	for _, m := range r.Messages {
		if m.traceID() == d.TraceID && code != outcome.Repeated {
			code = cmp.Or(m.JudgeRepetition(d), code)
		}
	}
	return code
}

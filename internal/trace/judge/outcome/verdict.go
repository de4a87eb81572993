package outcome

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace/link"
)

// Status says whether the work for a message, or for a group of them, is done. [D-44]
type Status string

// The statuses. Only Done is green, and has the exit status 0.
const (
	Done     Status = "done"    // all is known to be done
	Unknown  Status = "unknown" // nothing is known to be under way or to have failed, but not all is known
	UnderWay Status = "open"    // something has yet to be done
	Failed   Status = "failed"  // something never will be
)

var bestFirst = []Status{Done, Unknown, UnderWay, Failed}

// Label returns the status in words.
func (s Status) Label() string {
	if s == UnderWay {
		return "under way"
	}
	return string(s)
}

// Worse returns the worse of two statuses.
func Worse(a, b Status) Status {
	return bestFirst[max(slices.Index(bestFirst, a), slices.Index(bestFirst, b), 0)]
}

// Finding is one thing that has happened to a message, or that is unknown about it. Its texts come from the network.
type Finding struct {
	Code   Code
	Name   string // of the consumer or stream
	Client string // that has had the message last, or has terminated it
	Detail string
	// RemovedBy is the cause of the removal by which the message is lost.
	RemovedBy api.RemovalCause
	// IsGone is set if the stream no longer has the message of a consumer.
	IsGone bool
	// IsOutdated is set if the finding held when the stream stopped reporting.
	IsOutdated bool
	// End is the place on the message's way, if the finding is about that.
	End *End
}

// Status returns what the finding means for its message.
func (f *Finding) Status() Status {
	if f.IsOutdated {
		return Unknown
	}
	return f.Code.Status()
}

// Facts is what is known about a message, or about a group of them. What a tool has not looked at is zero.
type Facts struct {
	Root     *link.Node      // the trace of the message's way
	Response *watch.Response // nil unless it is a request
	Stored   []Stored        // originals and copies
	Others   []Finding       // from the history and the search
}

// Stored is what is known about a message in one stream.
type Stored struct {
	Stream string
	// Missing is CopyDiscarded, CopyWaits, CopyUnknown or CopyElsewhere for a copy that the stream is not known to
	// have.
	Missing           Finding
	IsCopy, HasCopies bool
	IsWorkQueue       bool
	IsDamaged         bool
	// IsSchedule is set for a schedule that has yet to fire. HasEffect is set if the facts include the message that a
	// schedule has produced.
	IsSchedule, HasEffect bool
	// RemovedBy is the cause of its removal. It is empty while the message is stored.
	RemovedBy api.RemovalCause
	// RepublishedOn is the subject of a message that the stream has republished, and that is not followed, or "".
	RepublishedOn string

	// Consumers has a finding for each that matches the message. There may be others unless ListsConsumers is set.
	Consumers      []Finding
	ListsConsumers bool
	MoreConsumers  int        // that match too, and of which nothing is known
	Unfollowed     *FollowEnd // nil unless the stream has stopped reporting
}

// FollowEnd says when and why a stream has stopped reporting on a message.
type FollowEnd struct {
	After  time.Duration // since the publish
	Reason string        // such as trace.FollowTimeLimit
}

// Verdict is what has become of a message, or of a group of them.
type Verdict struct {
	Status   Status // that of the worst finding
	Findings []Finding
	// Consumers counts those that are known to match, and Handled those of them that are done with their message.
	Consumers, Handled int

	streams []string // that have stored an original
}

// Decide returns the verdict on the facts. No tool draws a conclusion of its own. [D-44]
func Decide(facts Facts) *Verdict {
	v := &Verdict{Status: Done, Findings: slices.Clone(facts.Others)}
	if facts.Root != nil {
		v.addWay(Judge(facts.Root), facts.Response)
	}
	if code := JudgeResponse(facts.Response); code != 0 {
		v.add(Finding{Code: code, Name: facts.Response.Responder, Detail: facts.Response.ServiceError})
	}
	for i := range facts.Stored {
		v.addStored(&facts.Stored[i])
	}
	slices.SortStableFunc(v.Findings, func(a, b Finding) int { return cmp.Compare(a.Code, b.Code) })
	for i := range v.Findings {
		v.Status = Worse(v.Status, v.Findings[i].Status())
	}
	return v
}

// Find returns the first finding with one of the codes, or nil.
func (v *Verdict) Find(codes ...Code) *Finding {
	if i := slices.IndexFunc(v.Findings, func(f Finding) bool { return slices.Contains(codes, f.Code) }); i >= 0 {
		return &v.Findings[i]
	}
	return nil
}

func (v *Verdict) add(f Finding) { v.Findings = append(v.Findings, f) }

func (v *Verdict) addWay(o *Outcome, response *watch.Response) {
	if o.IsUndelivered() {
		end := o.FindMainFailure()
		f := Finding{Code: Undelivered, Name: end.Name, Detail: end.DescribeFailure(), End: end}
		if end.Cause.Reason == drops.Duplicate { // a trace does not tell whether it is another message
			f.Code = MaybeRetry
		}
		v.add(f)
		return
	}
	for _, end := range o.ListLosses() {
		v.add(Finding{Code: PartlyLost, Name: end.Name, Detail: end.DescribeFailure(), End: &end})
	}
	// A response shows that the request has arrived, also where the trace does not.
	isAnswered := response != nil && response.Outcome == watch.Delivered
	for _, end := range o.Unseen {
		if !isAnswered || end.Place == Stream {
			v.add(Finding{Code: Unconfirmed, Name: end.Name, Detail: end.DescribeUnseen(), End: &end})
		}
	}
	if len(o.Receivers) > 0 {
		v.add(Finding{Code: Delivered})
	}
}

func (v *Verdict) addStored(s *Stored) {
	if s.Missing.Code != 0 {
		v.add(s.Missing)
		return
	}
	if !s.IsCopy {
		v.streams = distinct.Append(v.streams, s.Stream)
	}
	for _, f := range s.Consumers {
		v.addConsumer(s, s.qualify(f))
	}
	if s.MoreConsumers > 0 {
		v.Consumers += s.MoreConsumers
		v.add(Finding{Code: MoreConsumers, Detail: wording.Count(s.MoreConsumers, "other")})
	}
	if s.RepublishedOn != "" {
		v.add(Finding{Code: Republished, Name: s.RepublishedOn})
	}
	if s.IsDamaged {
		v.add(Finding{Code: Damaged, Name: s.Stream})
	}
	if f := s.judgeStream(); f.Code != 0 {
		v.addReported(s, f)
	}
}

// addReported adds a finding that rests on what the stream has reported. Work that was under way when the reports
// stopped may since have ended in any way.
func (v *Verdict) addReported(s *Stored, f Finding) {
	f.IsOutdated = s.Unfollowed != nil && f.Code.Status() == UnderWay
	v.add(f)
	if f.IsOutdated && v.Find(Unfollowed) == nil {
		v.add(Finding{Code: Unfollowed, Detail: wording.Latency(s.Unfollowed.After) + " is unknown" + unfollowedTexts[s.Unfollowed.Reason]})
	}
}

func (v *Verdict) addConsumer(s *Stored, f Finding) {
	v.addReported(s, f)
	if f.Code != Replaced {
		v.Consumers++
	}
	if f.Code == Acknowledged || f.Code == Sent {
		v.Handled++
	}
}

// IsReplacement reports whether a removal means that a newer message has taken the place. No job replaces another.
func IsReplacement(removedBy api.RemovalCause, isWorkQueue bool) bool {
	return !isWorkQueue && (removedBy == api.RemovedByMaxMsgsPerSubject || removedBy == api.RemovedByRollup)
}

// qualify returns the finding about a consumer, with what the stream adds to it.
func (s *Stored) qualify(f Finding) Finding {
	isReplaced := IsReplacement(s.RemovedBy, s.IsWorkQueue)
	f.IsGone = s.RemovedBy != "" || (s.IsWorkQueue && f.Code == Terminated)
	switch isLost := f.Code == Lost || f.Code == LostUnacknowledged; {
	case isLost && isReplaced && drops.IsBucket(s.Stream):
		f.Code = Replaced
	case isLost && isReplaced: // only the application knows whether each message counts
		f.Code = Superseded
	case isLost:
		f.RemovedBy = s.RemovedBy
	}
	return f
}

// judgeStream returns what the findings about the consumers of s leave to be said, or a zero Finding.
func (s *Stored) judgeStream() Finding {
	f, hasConsumers := Finding{Name: s.Stream}, len(s.Consumers)+s.MoreConsumers > 0
	isJob := s.IsWorkQueue && !s.HasCopies
	switch {
	case s.RemovedBy == api.RemovedByFiring:
		if !s.HasEffect {
			f.Code = Fired
		}
	case !s.ListsConsumers && hasConsumers:
		f.Code = OtherConsumers
	case !s.ListsConsumers && s.IsCopy:
		f.Code = UnlistedConsumers
	case !s.ListsConsumers:
		f.Code = NotFollowed
	case s.IsSchedule && s.RemovedBy == "":
		f.Code = Scheduled
	case hasConsumers:
	case isJob && s.RemovedBy == "":
		f.Code = JobWaits
	case s.RemovedBy == api.RemovedByAck && !s.HasCopies, isJob && s.RemovedBy == api.RemovedByUnknown: // its consumer is gone
		f.Code = NotFollowed
	case isJob:
		f.Code, f.RemovedBy = JobLost, s.RemovedBy
	case !s.IsCopy && !s.HasCopies:
		f.Code = NoConsumer
	}
	return f
}

// Headline returns a sentence about what has happened in streams, or nil if none has stored a message. took is the
// time until the last consumer was done, or 0.
func (v *Verdict) Headline(took time.Duration) Phrase {
	if len(v.streams) == 0 {
		return nil
	}
	text := Phrase{{Text: "Stored in "}}.addNames(v.streams)
	if v.Consumers > 0 {
		verb := "Acknowledged"
		if v.Find(Sent) != nil {
			verb = "Sent or acknowledged"
		}
		text = Phrase{{Text: fmt.Sprintf("%s by %d of %s", verb, v.Handled, wording.Count(v.Consumers, "consumer"))}}
	}
	if took > 0 {
		text = text.Add(" in " + wording.Latency(took))
	}
	for rest := v.Findings; len(rest) > 0; {
		f, names := rest[0], []string{}
		for ; len(rest) > 0 && rest[0].Code == f.Code && rest[0].Detail == f.Detail; rest = rest[1:] {
			names = distinct.Append(names, rest[0].Name)
		}
		if f.Code == NotFollowed && v.Consumers > 0 {
			f.Code = UnlistedConsumers
		}
		isInStream := f.Code >= MaxDeliveries && f.Code <= Unfollowed
		if isInStream && (f.Status() != Done || v.Consumers == 0) {
			text = append(text.Add("; "), f.describeFor(names)...)
		}
	}
	return text.Add(".")
}

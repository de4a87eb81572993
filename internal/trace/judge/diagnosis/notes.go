package diagnosis

// A note has what the leader knows besides the cause, and what may explain a symptom although the consumer is not
// stuck. It is a problem only while messages are being lost or kept out, so that the exit status recovers with the
// system. [I-15]

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// RareMemory is how long the events are noted that people notice late, such as a lost message.
	RareMemory = 24 * time.Hour
	// RoutineMemory is RareMemory for the events that a working system has now and then.
	RoutineMemory = time.Hour
	// lossProblemAge is how long after a loss the consumer counts as losing messages, if it has not caught up.
	lossProblemAge = time.Minute
)

// Deletion describes the last end of a consumer of some name.
type Deletion struct {
	At                time.Time
	InactiveThreshold time.Duration         // that has passed; 0 if a request has deleted the consumer
	By                *api.RemovalRequester // nil if unknown or hidden
	AckFloor          api.SequenceInfo
	// Count is the number of such deletions since First.
	Count int
	First time.Time
}

// Reset describes the last request that has moved a consumer.
type Reset struct {
	At       time.Time
	From, To uint64 // the first sequence that was not acknowledged, and the one that came next
}

// Endings describes the messages that a consumer has given up, or that its clients have terminated.
type Endings struct {
	Count        int
	IsPartial    bool      // earlier ones are forgotten
	At           time.Time // of the last one, as is the rest
	Seq          uint64
	Deliveries   uint64
	Client       *api.ClientIdentity
	IsByPlainNak bool // the client refused its last delivery without a delay
}

// Loss describes the messages that were removed for one cause before a consumer had handled them.
type Loss struct {
	Cause api.RemovalCause
	// WasDelivered is set for messages that were pending. Those that were acknowledged afterwards are not counted.
	WasDelivered bool
	// Count is certain. Possible more were removed in bulk, and may not have matched its filter.
	Count, Possible uint64
	At              time.Time // of the last one
	Seq             uint64    // 0 if the last one was acknowledged
}

// isAskedFor reports whether the removal is how the stream is meant to get rid of what is out of date.
func (f *Facts) isAskedFor(l *Loss) bool {
	return drops.IsBucket(f.Stream) || l.Cause == api.RemovedByTTL || l.Cause == api.RemovedByMaxMsgsPerSubject
}

// listNotes returns the notes about a consumer with the given cause.
func listNotes(f *Facts, cause api.Cause) (notes []api.Note) {
	if f.isForMQTT() {
		return nil
	}
	add := func(n api.Note) {
		if n.Text != "" {
			notes = append(notes, n)
		}
	}
	add(noteFilter(f))
	for i := range f.Losses {
		add(noteLoss(f, &f.Losses[i]))
	}
	add(noteStranded(f))
	add(noteGivenUp(f))
	add(noteTerminated(f))
	if !f.Config.Sourcing { // a mirror or source does both by itself
		add(noteRecreation(f))
		add(noteReset(f))
		add(noteSharedSubject(f))
	}
	if cause == api.CauseHealthy || cause == api.CauseUnknown || cause == api.CauseFallingBehind {
		add(noteHold(f))
		add(noteProgressReports(f))
		add(noteRedelivery(f))
		add(notePace(f, cause))
	}
	return notes
}

func (f *Facts) ago(t time.Time) string { return wording.Duration(f.since(t)) + " ago" }

// noteFilter is for a filter that the stream's configuration defeats. It names subjects only if no message has them, or
// if the asker may see those of the messages. [I-3]
func noteFilter(f *Facts) api.Note {
	s, filters := f.StreamConfig, f.Config.Filters()
	n := api.Note{Kind: api.NoteFilter}
	if f.StreamMessages > 0 && len(f.NearestSubjects) == 0 {
		return n
	}
	switch {
	case f.MatchesNothing && f.isFilterBeforeTransform():
		t := s.SubjectTransform
		n.Text = fmt.Sprintf("the stream stores %s as %s (subject_transform), and a filter sees only the stored subject.",
			f.listSubjects(cmp.Or(t.Source, ">")), f.listSubjects(t.Destination))
		n.Remedy = "Filter by the transformed subject."
	case f.StreamMessages == 0 && f.isFilterOutsideStream():
		n.Text = fmt.Sprintf("its filter (%s) matches none of the stream's subjects (%s), so it can get no message.",
			f.listSubjects(filters...), f.listSubjects(s.Subjects...))
		n.Remedy, n.Problem = "Correct the consumer's filter, or add the subject to the stream.", true
	}
	return n
}

func noteLoss(f *Facts, l *Loss) api.Note {
	if f.since(l.At) >= RareMemory || l.Count+l.Possible == 0 {
		return api.Note{}
	}
	n, what := api.Note{Kind: api.NoteRemoved, Seq: l.Seq}, countMessages(l.Count)+" that it had not delivered"
	doubt := ""
	if l.Possible > 0 {
		what = "up to " + countMessages(l.Count+l.Possible) + " that it had not handled"
	} else if l.WasDelivered {
		what = countMessages(l.Count) + " that it had delivered"
		doubt = " No acknowledgement is known, but a client may have done the work: check that before publishing again."
	}
	remover, reason := "the stream's "+string(l.Cause), drops.StreamLimits
	switch l.Cause {
	case api.RemovedByTTL:
		remover, reason = "their time to live", drops.Expired
	case api.RemovedByMaxAge:
		reason = drops.Expired
	case api.RemovedByPurge, api.RemovedByDelete, api.RemovedByRollup:
		n.Text = fmt.Sprintf("a %s removed %s, last %s.%s", l.Cause, what, f.ago(l.At), doubt)
		return n
	}
	n.Text = fmt.Sprintf("%s removed %s, last %s.%s", remover, what, f.ago(l.At), doubt)
	n.Remedy = drops.Remedy(reason.String(), &drops.Record{Consumer: f.Consumer, RemovedBy: l.Cause})
	n.Problem = l.Count > 0 && f.since(l.At) < lossProblemAge && f.Waiting > 0 && !f.isAskedFor(l) && !f.isLeftToExpire()
	return n
}

// describe returns the end of a sentence about the endings.
func (e *Endings) describe(f *Facts) string {
	text := fmt.Sprintf("%s%s, last message %d, %s", choose(e.IsPartial, "at least ", ""), countMessages(e.Count), e.Seq, f.ago(e.At))
	if e.Count == 1 && !e.IsPartial {
		text = fmt.Sprintf("message %d, %s", e.Seq, f.ago(e.At))
	}
	text += fmt.Sprintf(", after %s %s", wording.Thousands(e.Deliveries), choose(e.Deliveries == 1, "delivery", "deliveries"))
	return text + choose(e.Client == nil, "", " to the client"+identify(e.Client))
}

func noteTerminated(f *Facts) api.Note {
	e := &f.Terminated
	if e.Count == 0 {
		return api.Note{}
	}
	all := *e
	if f.Failed != nil {
		all.Count, all.IsPartial = int(f.Failed.Terminated), false
	}
	return api.Note{Kind: api.NoteTerminated, Seq: e.Seq, Text: "a client terminated " + all.describe(f) + "."}
}

func noteRecreation(f *Facts) api.Note {
	d := &f.Predecessor
	if f.since(d.At) >= RareMemory {
		return api.Note{}
	}
	n := api.Note{Kind: api.NoteRecreated, Text: "the consumer was deleted " + f.ago(d.At) + ", " + describeDeleter(d) + ", and created again"}
	if d.Count > 1 {
		n.Text += fmt.Sprintf(", %s times in the last %s", wording.Thousands(d.Count), wording.Duration(f.since(d.First)))
	}
	n.Text += fmt.Sprintf(". It started at sequence %d (deliver_policy %s)", f.StartSeq, f.Config.DeliverPolicy)
	switch {
	case f.StreamConfig != nil && f.StreamConfig.Retention == api.InterestRetention:
		n.Text += ". With interest retention, the stream has kept nothing for it while it was gone."
	case f.StartSeq <= d.AckFloor.Stream && d.AckFloor.Consumer > 0 && !f.RemovesConsumed:
		n.Text += fmt.Sprintf(", but had already reached %d, so it repeats messages.", d.AckFloor.Stream)
	case f.StartSeq > max(d.AckFloor.Stream+1, f.StreamFirstSeq):
		n.Text += fmt.Sprintf(", but had only reached %d, so it skips the messages between.", d.AckFloor.Stream)
	default:
		n.Text += "."
		return n
	}
	n.Remedy = "A deleted consumer loses its position. Let the application create or update it without deleting it; " +
		"some clients delete it on unsubscribe or drain."
	if d.InactiveThreshold > 0 {
		n.Remedy = "A deleted consumer loses its position. Make it durable, without an inactive_threshold or with a longer one."
	}
	return n
}

// DescribeDeletion returns when and why a consumer was deleted.
func DescribeDeletion(d *Deletion, now time.Time) string {
	return fmt.Sprintf("it was deleted %s ago, at %s, %s", wording.Duration(now.Sub(d.At)), d.At.UTC().Format(time.RFC3339), describeDeleter(d))
}

func describeDeleter(d *Deletion) string {
	switch by := d.By; {
	case d.InactiveThreshold > 0:
		return fmt.Sprintf("because nobody had used it for its inactive_threshold of %s", d.InactiveThreshold)
	case by != nil && by.OtherAccount:
		return "at the request of another account"
	case by != nil && by.Kind == "Leafnode":
		return fmt.Sprintf("at the request of a client behind the leafnode %.64q", by.Name)
	case by != nil && by.Name+by.User != "":
		return "at the request of the client" + identify(&api.ClientIdentity{Name: by.Name, User: by.User})
	}
	return "by a client's request"
}

func noteReset(f *Facts) api.Note {
	r := &f.Reset
	if f.since(r.At) >= RareMemory {
		return api.Note{}
	}
	text := fmt.Sprintf("a request reset it from sequence %d to %d, %s", r.From, r.To, f.ago(r.At))
	return api.Note{Kind: api.NoteReset, Text: text + choose(r.To > r.From, ", so it skips the messages between.", ", so messages may come again.")}
}

func noteSharedSubject(f *Facts) api.Note {
	if !f.SharesDeliverSubject {
		return api.Note{}
	}
	other := choose(f.SharingConsumer == "", "a consumer of another stream", "the consumer "+plain(f.SharingConsumer))
	return api.Note{
		Kind: api.NoteShared, Text: other + " has the same deliver subject, so the subscribers of each get the messages of both.",
		Remedy: "Unless that is intended, give each consumer a deliver_subject of its own. An update can change it only while it has no subscriber.",
	}
}

func noteRedelivery(f *Facts) api.Note {
	if f.since(f.LastTimeout) >= RoutineMemory || f.GivenUpLately.Count > 0 {
		return api.Note{}
	}
	text := "at least one message was not acknowledged in time, last " + f.ago(f.LastTimeout)
	if f.Config.MaxDeliver != 1 {
		text += ", so a client may get it twice"
	}
	return api.Note{Kind: api.NoteTimedOut, Text: text + ". The consumer now has " + describeAckWait(f) + "."}
}

// notePace names what holds back messages on purpose, unless the text of the cause does.
func notePace(f *Facts, cause api.Cause) api.Note {
	var clauses []string
	var remedy string
	if clause, specific := describePace(f); clause != "" && cause != api.CauseFallingBehind {
		clauses, remedy = append(clauses, clause), specific
	}
	if f.Delayed > 0 {
		clauses = append(clauses, countWaiting(uint64(f.Delayed))+" for the delay that a client has asked for with NAK")
	}
	if f.Standby > 0 {
		clauses = append(clauses,
			fmt.Sprintf("its priority_policy %s passes over %s of the waiting pull requests", f.Config.PriorityPolicy, wording.Thousands(f.Standby)))
	}
	if len(clauses) == 0 {
		return api.Note{}
	}
	return api.Note{Kind: api.NotePaced, Text: strings.Join(clauses, "; ") + ".", Remedy: remedy}
}

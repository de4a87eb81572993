package finder

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// This file has the closing lines of midge find: what was searched, what was not, and what to do next.

// writeNothingFound writes the answer to a search without a result, and its likeliest reason if one is known. [I-1]
func (t *resultText) writeNothingFound() {
	r := t.result
	switch {
	case r.HasFailed():
		t.WriteString("Nothing found in the streams that could be searched.\n")
		return
	case len(r.Unknown) > 0:
		t.WriteString("Nothing found in what could be searched.\n")
	default:
		t.WriteString("Nothing found.\n")
	}
	hint := r.findSubjectHint(t.query.Subject).Describe(time.Time{}, t.clock)
	if hint == "" && len(r.Stalled) == 0 {
		hint = t.describeYoungStream()
	}
	t.writeIndented(hint)
	t.writeCutOffSubscriber()
	t.writeStalledSources()
}

// writeCoverage writes how far back the search has looked. [I-20]
func (t *resultText) writeCoverage() {
	r := t.result
	var messages, damaged uint64
	var oldest, now time.Time
	for _, c := range r.Searched {
		messages, damaged = messages+c.Messages, damaged+c.Damaged
		if oldest.IsZero() || (!c.BackTo.IsZero() && c.BackTo.Before(oldest)) {
			oldest, now = c.BackTo, c.now
		}
	}
	switch streams := wording.Count(len(r.Searched), "stream"); {
	case t.query.Seq != 0 && len(r.Searched) > 0:
		fmt.Fprintf(t, "Looked up sequence %d in stream %s.", t.query.Seq, wording.Text(t.query.Stream))
		// what was found is from the records of removals and drops
	case messages == 0 && len(r.Searched) > 0 && !r.IsEmpty() && !slices.ContainsFunc(r.Messages, isStored):
		fmt.Fprintf(t, "Searched %s, and found no stored message.", streams)
	default:
		fmt.Fprintf(t, "Searched %s.", t.describeExtent(messages, streams, oldest, now))
	}
	t.WriteString(t.describeDropCoverage() + "\n")
	switch {
	case len(r.TraceIDs) > 0 || (t.query.TraceID != "" && !r.IsEmpty()):
		t.WriteString("Streams in other accounts or JetStream domains were not searched for the trace id; for a domain, add --js-domain.\n")
	case t.query.followsTraces() && t.query.Seq == 0 && len(r.Messages) > 0 && !slices.ContainsFunc(r.Messages, isStored):
		t.WriteString("No trace id is known for the removed message, so related messages were not searched.\n")
	}
	if damaged > 0 {
		fmt.Fprintf(t, "Not searched, because of damage on disk: %s.\n", wording.Count(int(damaged), "message"))
	}
	if r.More || r.MoreDrops {
		fmt.Fprintf(t, "Stopped at --limit %d; older matches may exist.\n", t.query.Limit)
	}
}

// describeDropCoverage returns a space and a sentence about the drops that were searched, or "" if none were.
func (t *resultText) describeDropCoverage() string {
	r := t.result
	if len(r.DropsSearched) == 0 {
		return ""
	}
	all, since := drops.Combine(r.DropsSearched, ""), t.query.Since
	if all.Since.After(since) {
		since = all.Since
	}
	extent := "the drops"
	switch {
	case slices.ContainsFunc(r.Unknown, func(u Unknown) bool { return u.What == UnknownDrops }):
		extent = "a part of the drops,"
	case r.IsSystemAccount:
		extent = "only the drops of the system account,"
	case r.DropsRestricted:
		extent = "the drops that permissions do not hide,"
	}
	text := fmt.Sprintf(" Searched %s back to %s", extent, t.clockAndAge(since))
	// The histories of the servers begin at different times, and since is the latest of those.
	if n := len(r.Drops); n > 0 && r.Drops[n-1].Time.Before(since.Truncate(time.Second)) {
		text += ", and some of them back to " + t.clockAndAge(r.Drops[n-1].Time)
	}
	if all.LeftOut > 0 {
		text += "; " + wording.Count(int(all.LeftOut), "other drop") + " had no record"
	}
	if all.Restarted.After(since) {
		text += ". A server has restarted, last at " + t.clockAndAge(all.Restarted) + ", and has no records of the time around its stops"
	}
	return text + "."
}

func isStored(m *Message) bool { return m.Removal == nil }

func (t *resultText) describeExtent(messages uint64, streams string, oldest, now time.Time) string {
	text := wording.CountThousands(messages, "message") + " in " + streams
	if !oldest.IsZero() {
		text += ", back to " + t.clockAndAgeAt(oldest, now)
	}
	return text
}

// writeUnknown writes what could not be searched or shown, and why. [I-1]
func (t *resultText) writeUnknown() {
	r := t.result
	for _, line := range r.DescribeUnknown() {
		t.WriteString("Unknown: " + line + "\n")
	}
	if slices.ContainsFunc(r.Messages, func(m *Message) bool { return m.Redacted }) {
		t.WriteString("Subjects, ids and filters are left out where the user may not get the messages (STREAM.MSG.GET).\n")
	}
}

var unknownTexts = map[string]string{
	UnknownStreams: "list the streams", UnknownStream: "search stream ", UnknownCopies: "look for copies in stream ",
	UnknownConsumers: "list all consumers of stream ", UnknownDrops: "search the drops", UnknownTraces: "follow all trace ids",
	UnknownRepublished: "follow the messages republished by stream ",
}

// DescribeUnknown returns a line for each reason why something, or the rest of it, was not searched.
func (r *Result) DescribeUnknown() (lines []string) {
	type gap struct{ action, reason string }
	var reasons []gap
	streams := make(map[gap][]string)
	for _, u := range r.Unknown {
		key := gap{unknownTexts[u.What], u.Reason}
		switch {
		case u.What == UnknownDrops && len(r.DropsSearched) > 0:
			key.action = "search the rest of the drops"
		case u.What == UnknownStream && r.hasSearched(u.Stream):
			key.action = "search the rest of stream "
		}
		if streams[key] == nil {
			reasons = append(reasons, key)
		}
		streams[key] = append(streams[key], wording.Text(u.Stream))
	}
	for _, u := range reasons {
		lines = append(lines, "cannot "+u.action+wording.List(streams[u])+": "+wording.Text(u.reason))
	}
	return lines
}

// writeNextStep suggests one further step, unless the result explains a missing message. [I-1]
func (t *resultText) writeNextStep() {
	const outOfSight = "Other accounts and plain subscribers are out of sight here. To see who gets the subject"
	r, q := t.result, t.query
	switch {
	case r.HasLoss() || r.HasFailed() || len(r.Stuck)+len(r.Stalled) > 0:
	case len(r.Messages) > 0 && !slices.ContainsFunc(r.Messages, isStored): // the removal is the answer
	case !r.IsEmpty():
		var subj string
		if i := slices.IndexFunc(r.Messages, func(m *Message) bool { return m.Subject != "" && !m.Truncated }); i >= 0 {
			subj = r.Messages[i].Subject
		} else if len(r.Drops) > 0 {
			subj = r.Drops[0].Subject
		}
		t.writeExplainCommand(outOfSight, cmp.Or(subj, q.Subject))
	case q.Subject == "" && strings.ContainsAny(q.ID, ".*>") && subject.Valid(q.ID):
		fmt.Fprintf(t, "That was a search for an id. If it is a subject, run:\n  midge find --subject %s%s\n", shell.Quote(q.ID), t.connect.SameUser)
	case r.HasNoJetStream:
		t.WriteString("The account has no JetStream here. If its streams are elsewhere, add --js-domain or --js-api-prefix.\n")
	case q.Header != nil:
		t.WriteString("A message that never reached a stream is found only with --id, --trace-id or --subject.\n")
	case q.Seq != 0 || len(r.Unknown) > 0:
	case r.DropsRestricted:
		t.WriteString("The permissions of the user or of a link may hide drops. To see all, ask on the publisher's server, as a user without permissions.\n")
	case subject.ValidLiteral(q.Subject):
		t.writeExplainCommand(outOfSight, q.Subject)
	case q.Subject != "":
		t.WriteString("If it was removed, search with --id, or with --stream and --seq.\n")
	default:
		t.WriteString("If it was removed, its id may be forgotten: search with --stream and --seq. If it may have reached no stream, search with --subject.\n")
	}
}

// writeExplainCommand writes a placeholder for what is not known.
func (t *resultText) writeExplainCommand(purpose, subj string) {
	account := t.result.Account
	if !subject.ValidLiteral(subj) || len(subj) > drops.MaxSubjectBytes {
		subj = "SUBJECT"
	}
	if t.result.IsImported { // the message was published in the exporting account
		account = ""
	}
	words := shell.Quote(subj) + " --account " + shell.Quote(cmp.Or(account, "ACCOUNT")) + t.connect.AnyUser
	if strings.HasPrefix(subj, "-") { // it must not be taken for a flag
		words = "--account " + shell.Quote(cmp.Or(account, "ACCOUNT")) + t.connect.AnyUser + " -- " + shell.Quote(subj)
	}
	fmt.Fprintf(t, "%s, run as a system user:\n  midge explain %s\n", purpose, words)
}

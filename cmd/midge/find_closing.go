package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/cmd/midge/internal/display"
	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/finder"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

// This file has the closing lines of midge find: what was searched, what was not, and what to do next.

// writeCoverage writes how far back the search has looked. [I-20]
func (t *findText) writeCoverage() {
	r := t.result
	var messages, damaged uint64
	var oldest time.Time
	for _, c := range r.Searched {
		messages, damaged = messages+c.Messages, damaged+c.Damaged
		if oldest.IsZero() || (!c.BackTo.IsZero() && c.BackTo.Before(oldest)) {
			oldest = c.BackTo
		}
	}
	switch streams := display.Count(len(r.Searched), "stream"); {
	case t.query.Seq != 0 && len(r.Searched) > 0:
		fmt.Fprintf(t, "Looked up sequence %d in stream %s.\n", t.query.Seq, display.Text(t.query.Stream))
	case messages == 0 && len(r.Searched) > 0 && !r.IsEmpty() && !slices.ContainsFunc(r.Messages, isStored): // what was found is from the records of removals and drops
		fmt.Fprintf(t, "Searched %s, and found no stored message.\n", streams)
	default:
		fmt.Fprintf(t, "Searched %s.\n", t.describeExtent(messages, streams, oldest))
	}
	if damaged > 0 {
		fmt.Fprintf(t, "Not searched, because of damage on disk: %s.\n", display.Count(int(damaged), "message"))
	}
	if len(r.DropsSearched) > 0 {
		var leftOut int64
		for _, c := range r.DropsSearched {
			leftOut += c.LeftOut
		}
		since := slices.MaxFunc(r.DropsSearched, func(a, b drops.Coverage) int { return a.Since.Compare(b.Since) }).Since
		extent := "the drops"
		if slices.ContainsFunc(r.Unknown, func(u finder.Unknown) bool { return u.What == finder.UnknownDrops }) {
			extent = "a part of the drops,"
		}
		fmt.Fprintf(t, "Searched %s back to %s", extent, t.clockAndAge(since))
		if leftOut > 0 {
			fmt.Fprintf(t, "; %s had no record", display.Count(int(leftOut), "other drop"))
		}
		t.WriteString(".\n")
	}
	if r.More || r.MoreDrops {
		fmt.Fprintf(t, "Stopped at --limit %d; older matches may exist.\n", t.query.Limit)
	}
	switch {
	case !r.IsEmpty() || t.query.Seq != 0 || len(r.Searched) == 0:
	case t.query.ID != "":
		t.WriteString("A message that was removed long ago is found only with --stream and --seq.\n")
	default:
		t.WriteString("A removed message may be found only with --stream and --seq, or for a while with --id.\n")
	}
}

func (t *findText) describeExtent(messages uint64, streams string, oldest time.Time) string {
	text := formatThousands(messages) + " messages in " + streams
	if messages == 1 {
		text = "1 message in " + streams
	}
	if !oldest.IsZero() {
		text += ", back to " + t.clockAndAge(oldest)
	}
	return text
}

// writeUnknown writes what could not be searched or shown, and why. [I-1]
func (t *findText) writeUnknown() {
	r := t.result
	for _, line := range describeUnknown(r) {
		t.WriteString("Unknown: " + line + "\n")
	}
	if slices.ContainsFunc(r.Messages, func(m *finder.Message) bool { return m.Redacted }) {
		t.WriteString("Subjects, ids and filters are left out where the user may not get the messages (STREAM.MSG.GET).\n")
	}
	if r.DropsRestricted {
		t.WriteString("Permissions may hide drops: the user's, or those of a link. To see behind a link, connect to the publisher's server.\n")
	}
	if slices.ContainsFunc(r.Messages, hasImpliedAck) {
		t.WriteString("With ack_policy all or none, a message counts as acknowledged even if the client never got it or failed on it. " +
			"Only ack_policy explicit rules that out.\n")
	}
	if slices.ContainsFunc(r.Messages, hasSettledConsumer) {
		t.WriteString("A settled message was acknowledged, terminated or given up, or it was removed or skipped before any of that. " +
			"The exit status counts only losses that are known.\n")
	}
	if r.HasNoJetStream && r.IsEmpty() {
		t.WriteString("The account has no JetStream here. If its streams are elsewhere, add --js-domain or --js-api-prefix.\n")
	}
}

func isStored(m *finder.Message) bool { return m.Removal == nil }

func isRolledUp(m *finder.Message) bool {
	return m.Removal != nil && m.RemovedBy == api.RemovedByRollup
}

func hasImpliedAck(m *finder.Message) bool {
	return slices.ContainsFunc(m.Consumers, func(c api.ConsumerMessageState) bool { return c.Implied })
}

func hasSettledConsumer(m *finder.Message) bool {
	return slices.ContainsFunc(m.Consumers, func(c api.ConsumerMessageState) bool { return c.State == api.StateSettled })
}

var unknownTexts = map[string]string{
	finder.UnknownStreams: "list the streams", finder.UnknownStream: "search stream ", finder.UnknownCopies: "look for copies in stream ",
	finder.UnknownConsumers: "list all consumers of stream ", finder.UnknownDrops: "search the drops",
}

// describeUnknown returns a line for each reason why something, or the rest of it, was not searched.
func describeUnknown(r *finder.Result) (lines []string) {
	type gap struct{ action, reason string }
	var reasons []gap
	streams := make(map[gap][]string)
	for _, u := range r.Unknown {
		key := gap{unknownTexts[u.What], u.Reason}
		switch {
		case u.What == finder.UnknownDrops && len(r.DropsSearched) > 0:
			key.action = "search the rest of the drops"
		case u.What == finder.UnknownStream && slices.ContainsFunc(r.Searched, func(c finder.Coverage) bool { return c.Stream == u.Stream }):
			key.action = "search the rest of stream "
		}
		if streams[key] == nil {
			reasons = append(reasons, key)
		}
		streams[key] = append(streams[key], display.Text(u.Stream))
	}
	for _, u := range reasons {
		lines = append(lines, "cannot "+u.action+listFirst(streams[u])+": "+display.Text(u.reason))
	}
	return lines
}

// writeRemedies writes one line for each kind of loss. listed has the drops that the output shows by themselves.
func (t *findText) writeRemedies(listed []*drops.Entry) {
	var remedies []string
	add := func(text string) {
		if text != "" && !slices.Contains(remedies, text) {
			remedies = append(remedies, text)
			t.WriteString("Remedy: " + text + "\n")
		}
	}
	for _, d := range t.explained {
		add(escapeSentence(d.Remedy))
	}
	for _, m := range t.result.Messages {
		if m.Damaged {
			add("Check the disk of the stream's server, and publish the message again or restore the stream from a backup.")
		}
		if isRolledUp(m) {
			add(remedyForRollup(m.Rollup))
		}
		for i := range m.Consumers {
			add(remedyForConsumer(m, &m.Consumers[i]))
		}
	}
	for _, d := range listed {
		if t.result.IsLoss(d) {
			add(drops.Remedy(d.Reason, &d.Record))
		}
	}
}

// remedyForConsumer returns "" unless the consumer has lost m.
func remedyForConsumer(m *finder.Message, c *api.ConsumerMessageState) string {
	x := &drops.Record{Consumer: c.Name}
	switch {
	case c.LastFailure == api.FailedByNak:
		return "Find out why the client refuses the message, or raise max_deliver. The consumer does not deliver it again."
	case c.State == api.StateMaxDeliveries:
		return drops.Remedy(drops.MaxDeliveries.String(), x)
	case c.State == api.StateTerminated:
		return "Find out why the client has terminated the message. The consumer does not deliver it again."
	case !c.Missed || m.Removal == nil:
		return ""
	}
	switch m.RemovedBy {
	case api.RemovedByMaxAge, api.RemovedByTTL:
		return drops.Remedy(drops.Expired.String(), x)
	case api.RemovedByMaxMsgs, api.RemovedByMaxBytes, api.RemovedByMaxMsgsPerSubject:
		x.Detail = string(m.RemovedBy)
		return drops.Remedy(drops.StreamLimits.String(), x)
	case api.RemovedByRollup:
		return remedyForRollup(m.Rollup)
	case api.RemovedByPurge, api.RemovedByDelete:
		return "Publish the message again. Purge or delete only what the consumers have handled; deny_purge and deny_delete forbid both."
	}
	return "Publish the message again if the consumer needs it."
}

// remedyForRollup accepts nil.
func remedyForRollup(r *api.RollupMessage) string {
	const text = "If each message counts, publish without Nats-Rollup, or turn off the stream's allow_rollup_hdrs."
	if r != nil && r.Scope == "all" {
		return "To replace only the messages on one subject, publish with Nats-Rollup: sub. " + text
	}
	return text
}

// writeNextStep suggests a command if the result explains no missing message, or leads to a mapping or a refusal. [I-1]
func (t *findText) writeNextStep() {
	r := t.result
	mapped := slices.IndexFunc(r.Drops, func(d drops.Entry) bool { return d.OriginalSubject() != "" && r.IsLoss(&d) })
	refused := slices.IndexFunc(r.Drops, func(d drops.Entry) bool { return isRefusedPublish(&d) && r.IsLoss(&d) })
	switch {
	case refused >= 0 && mapped < 0:
		stream := escapeSentence(shell.Quote(r.Drops[refused].Stream))
		fmt.Fprintf(t, "To see how many publishes the stream has lately refused, run as this user:\n  midge explain --stream %s%s\n", stream, t.serverFlags)
	case mapped >= 0:
		t.writeExplainCommand("To see the mapping and its place in the configuration", r.Drops[mapped].OriginalSubject())
	case r.HasLoss() || r.HasFailed() || len(r.Stuck) > 0 || slices.ContainsFunc(r.Messages, isRolledUp):
	case r.IsEmpty():
		if t.query.Header != nil {
			t.WriteString("A message that never reached a stream is found only with --id, --trace-id or --subject.\n")
		}
		t.writeExplainCommand("Other accounts and plain subscribers are out of sight here. To see where a message on its subject would go", t.query.Subject)
	default:
		var subj string
		if i := slices.IndexFunc(r.Messages, func(m *finder.Message) bool { return m.Subject != "" && !m.Truncated }); i >= 0 {
			subj = r.Messages[i].Subject
		} else if len(r.Drops) > 0 {
			subj = r.Drops[0].Subject
		}
		t.writeExplainCommand("Other accounts and plain subscribers are out of sight here. To see who gets the subject", cmp.Or(subj, t.query.Subject))
	}
}

func isRefusedPublish(d *drops.Entry) bool {
	isRefusal := d.Reason == drops.StreamLimits.String() || d.Reason == drops.StreamRefused.String()
	return isRefusal && d.Stream != "" && d.Seq == 0
}

// writeExplainCommand writes a placeholder for what is not known.
func (t *findText) writeExplainCommand(purpose, subj string) {
	account := t.result.Account
	if !subject.ValidLiteral(subj) || len(subj) > drops.MaxSubjectBytes {
		subj = "SUBJECT"
	}
	if t.isImported { // the message was published in the exporting account
		account = ""
	}
	words := shell.Quote(subj) + " --account " + shell.Quote(cmp.Or(account, "ACCOUNT")) + t.serverFlags
	if strings.HasPrefix(subj, "-") { // it must not be taken for a flag
		words = "--account " + shell.Quote(cmp.Or(account, "ACCOUNT")) + t.serverFlags + " -- " + shell.Quote(subj)
	}
	fmt.Fprintf(t, "%s, run as a system user:\n  midge explain %s\n", purpose, words)
}

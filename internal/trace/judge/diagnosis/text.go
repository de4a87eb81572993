package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// Each text continues "ORDERS > billing is stuck: ", unless Diagnose puts the backlog before it. Each remedy is a
// sentence of its own. No full stop directly follows a subject, because people would copy it along.

func describePause(f *Facts) (text, remedy string) {
	text = countWaiting(f.Waiting)
	if t := f.Config.PauseUntil; t != nil {
		text += fmt.Sprintf(", and the pause lasts until %s, for another %s", t.UTC().Format(time.RFC3339), wording.Duration(t.Sub(f.Now)))
	}
	return text + ".", fmt.Sprintf("Wait, or resume it: nats consumer resume %s %s", plain(f.Stream), plain(f.Consumer))
}

// countGivenUp returns how many given-up messages are on the consumer's list, if it has one.
func (f *Facts) countGivenUp() int {
	if f.Failed == nil {
		return 0
	}
	return int(f.Failed.MaxDeliveries + f.Failed.Unlisted)
}

// describeBacklog returns a sentence with the numbers of unacknowledged and waiting messages.
func describeBacklog(f *Facts) string {
	behind := fmt.Sprintf("%s %s behind them", wording.Thousands(f.Waiting), choose(f.Waiting == 1, "waits", "wait"))
	waiting := countWaiting(f.Waiting)
	if f.Waiting > 0 {
		behind, waiting = behind+describeAge(f), waiting+describeAge(f)
	}
	switch n := f.countGivenUp(); {
	case f.isAtMaxAckPending():
		return fmt.Sprintf("%s of %s messages are unacknowledged (max_ack_pending), and %s.",
			wording.Thousands(f.Unacked), wording.Thousands(f.MaxAckPending), behind)
	case f.Unacked > 0:
		return fmt.Sprintf("%s %s unacknowledged, and %s.", countMessages(f.Unacked), choose(f.Unacked == 1, "is", "are"), waiting)
	case n > 0:
		return fmt.Sprintf("%s %s given up (max_deliver), and %s.", countMessages(n), choose(n == 1, "was", "were"), waiting)
	}
	return waiting + "."
}

// describeAge continues a clause that counts the waiting messages.
func describeAge(f *Facts) string {
	if f.Waited <= 0 {
		return ""
	}
	return choose(f.Waiting+uint64(f.Due) == 1, ", for ", ", the oldest for ") + wording.Duration(f.Waited)
}

func describeDeniedAck(f *Facts) (text, remedy string) {
	d, subj := f.AckDrop, plain(f.AckDrop.Subject)
	text = nameClient(d) + " acknowledges them, but "
	switch {
	case d.IsLifted:
		return text + describeLiftedDenial(f, d), awaitNextAttempt + " Messages that it has not acknowledged come again (" + describeAckWait(f) + ")."
	case d.IsAtLink:
		return text + fmt.Sprintf("a link between servers does not carry %s%s", subj, endAfterSubject(d)),
			fmt.Sprintf("Let %s cross the link: see deny_exports and deny_imports of the leafnode remote, and the permissions of its user.", subj) +
				describeDenialAge(f, d)
	case d.Reason != drops.NoInterest.String():
		return text + fmt.Sprintf("may not publish to %s%s", subj, endAfterSubject(d)), allowPublishing(d) + describeDenialAge(f, d)
	case d.IsForeign:
		return text + fmt.Sprintf("%s has no way back from that account.", subj),
			fmt.Sprintf("Export %s as a service and import it in the client's account, and let it cross any leafnode connection.", subj)
	}
	return text + fmt.Sprintf("%s has no way back from its server%s.", subj, describePlace(d)),
		fmt.Sprintf("Let %s cross the links to the stream: see deny_imports and deny_exports of the leafnode remote, "+
			"and the permissions of its user or of the cluster.", subj)
}

const awaitNextAttempt = "Wait for the client's next attempt."

// describeLiftedDenial continues a sentence about the client of d.
func describeLiftedDenial(f *Facts, d *Drop) string {
	return fmt.Sprintf("was not allowed to publish to %s %s. Its permissions allow that now.", plain(d.Subject), f.ago(d.At))
}

// describeDenialAge returns a space and a sentence if the rule that has denied d may have changed since, or "".
func describeDenialAge(f *Facts, d *Drop) string {
	if d.IsRechecked || f.since(d.At) < briefDropMemory {
		return ""
	}
	return " The last denial was " + f.ago(d.At) + ", and a change since then shows only at the client's next attempt."
}

func describeLostDelivery(f *Facts) (text, remedy string) {
	if !f.hasDroppedDelivery() {
		text = "The deliveries cannot reach the client: its pull requests arrive, but no subscription to their reply subject" + f.describeInbox() + " does."
		why, specific := describeMissingSubscriber(f, "its inbox")
		remedy = "Allow the client to subscribe to its inbox, and let the inbox cross each leafnode connection (deny_imports, the permissions of its user)." +
			restartIfRefused
		return text + why, cmp.Or(specific, remedy)
	}
	d := f.DeliveryDrop
	text = fmt.Sprintf("The delivery of message %d was dropped %s: ", d.Seq, f.ago(d.At))
	who := choose(d.IsAtLink, "a link between servers", lowerFirst(nameClient(d)))
	switch d.Reason {
	case drops.SlowConsumer.String():
		return text + fmt.Sprintf("%s reads too slowly, and was closed as a slow consumer%s.", who, describePlace(d)),
			"Ask for less at a time (batch, max_bytes, max_ack_pending, flow_control), make the client read faster, or raise max_pending."
	case drops.LinkLimit.String():
		return text + fmt.Sprintf("it is larger than a link between servers allows%s.", describePlace(d)),
			"Raise max_payload on the servers between the stream and the client, and restart those that change."
	case drops.PublishDenied.String(), drops.SubscriptionDenied.String():
		return text + fmt.Sprintf("it was denied to %s%s.", who, describePlace(d)),
			"Allow the client, and each link on the way, to receive both the deliver subject or inbox and the subjects of the messages."
	}
	return text + cmp.Or(drops.Explain(d.Reason), plain(d.Reason)) + describePlace(d) + ".", ""
}

// refusalRemedies has, for a part of the status of a refused pull request, the setting that it conflicts with and the
// remedy. The statuses are nats-server's, and only their texts tell them apart.
var refusalRemedies = []struct{ status, setting, remedy string }{
	{"MaxRequestBatch", "max_batch", "Pull smaller batches, or raise the consumer's max_batch."},
	{"MaxRequestExpires", "max_expires", "Pull with a shorter expiry, or raise the consumer's max_expires."},
	{"MaxRequestMaxBytes", "max_bytes", "Pull with a lower max_bytes, or raise the consumer's max_bytes."},
	{"Priority", "priority group", "Pull with one of the consumer's priority_groups, and only with the options of its priority_policy."},
	{"Pin-Id", "priority group", "Pull again without the old pin id."},
	{"push based", "deliver_subject", "Subscribe to the consumer's deliver subject, or use a pull consumer."},
}

func describeRefusedPull(f *Facts) (text, remedy string) {
	r := &f.Refusal
	switch {
	case !f.hasRefusedPull():
		return fmt.Sprintf("%s, but its priority group serves none of the waiting pull requests.", countWaiting(f.Waiting+uint64(f.Due))),
			"Start the client that has priority, unpin the pinned client, or lower min_pending and min_ack_pending of the pull requests."
	case r.MessageBytes > 0:
		return fmt.Sprintf("the next message, %s, has %d bytes, more than the max_bytes of its pull requests, %d.",
				nameMessage(r.Message), r.MessageBytes, r.MaxBytes),
			fmt.Sprintf("Pull without max_bytes, or with one well above the largest message that max_msg_size and max_payload allow. This one needs %d.",
				r.MessageBytes)
	case r.Denial != nil && r.Denial.IsAtLink:
		return fmt.Sprintf("its pull requests are denied: a link between servers does not carry %s%s", plain(r.Denial.Subject), endAfterSubject(r.Denial)),
			"Allow that subject in the permissions of the link." + describeDenialAge(f, r.Denial)
	case r.Denial != nil && r.Denial.IsLifted:
		return "its last pull request was denied: " + lowerFirst(nameClient(r.Denial)) + " " + describeLiftedDenial(f, r.Denial), awaitNextAttempt
	case r.Denial != nil:
		return fmt.Sprintf("its pull requests are denied: %s may not publish to %s%s",
				lowerFirst(nameClient(r.Denial)), plain(r.Denial.Subject), endAfterSubject(r.Denial)),
			allowPublishing(r.Denial) + describeDenialAge(f, r.Denial)
	}
	text = fmt.Sprintf("its pull requests are refused, last %s, with %.120q", f.ago(r.At), r.Status)
	if strings.Contains(r.Status, "MaxWaiting") {
		return text + " (max_waiting).",
			"Let fewer pull requests wait at a time, or create the consumer again with a higher max_waiting, which an update cannot change." + keepPosition(f)
	}
	for _, known := range refusalRemedies {
		if strings.Contains(r.Status, known.status) {
			return text + " (" + known.setting + ").", known.remedy
		}
	}
	return text + ".", "Correct the client's pull requests."
}

// describeWaiting returns a sentence about how long a client has been missing, and what waits for it.
func describeWaiting(f *Facts) string {
	text := "no client"
	if c := f.LastClient; c != nil && (c.IsConnected || c.Departure == nil) {
		text = choose(f.Config.Push(), "no subscriber", "no pull request")
	}
	if f.Silence.Client < f.since(f.ResumedAt) {
		text += " for " + wording.Duration(f.Silence.Client)
	} else {
		text += " since the last restart or change of leader, " + f.ago(f.ResumedAt)
	}
	return text + "; " + countWaiting(f.Waiting+uint64(f.Due)) + describeAge(f) + "."
}

// describeSubscribers returns a space and the sentences about a deliver subject that lacks a subscriber.
func describeSubscribers(f *Facts) (text, remedy string) {
	cfg := f.Config
	text = " Nobody subscribes to " + f.listSubjects(cfg.DeliverSubject) + " (its deliver subject)"
	if cfg.DeliverGroup != "" {
		text += fmt.Sprintf(" in the queue group %.160q", cfg.DeliverGroup)
	}
	text += "."
	remedy = "Start the client. If it runs, check that it subscribes to exactly that subject and queue group, " +
		"and that permissions, imports and links allow that." + restartIfRefused
	if n := len(f.OtherGroups); n > 0 {
		text += fmt.Sprintf(" The queue %s %s %s to it.", choose(n == 1, "group", "groups"), listSome(f.OtherGroups), choose(n == 1, "subscribes", "subscribe"))
		remedy = "If those are its clients, make their queue group and the consumer's deliver_group the same. Otherwise start its client."
	}
	why, specific := describeMissingSubscriber(f, "the deliver subject")
	return text + why, cmp.Or(specific, remedy)
}

// restartIfRefused is for a refusal that the leader cannot know of, such as one by another server.
const restartIfRefused = " If its subscription was refused, restart the client afterwards."

// describeMissingSubscriber returns a space and a sentence about why the deliver subject or inbox, which what names,
// has no subscriber, or "". There is a remedy only for a refused subscription, which a client repeats only when it
// reconnects.
func describeMissingSubscriber(f *Facts, what string) (text, remedy string) {
	d := f.DeniedSubscription
	remedy = "Allow " + what + " in the subscribe permissions of the client's user." + narrowDenyEntry +
		" Then restart the client or make it reconnect, so that it subscribes again."
	switch {
	case d == nil:
		return choose(f.HidingRule == "", "", " But "+f.HidingRule+"."), ""
	case f.SubscriptionLimit > 0:
		who := choose(f.IsLeafnodeDenied, "A leafnode connection", nameClient(d))
		return fmt.Sprintf(" %s has tried, but had reached its limit on subscriptions, %d.", who, f.SubscriptionLimit),
			"Raise the limit on subscriptions or use fewer, and restart the client."
	case d.IsLifted:
		return fmt.Sprintf(" %s was refused that subscription earlier. Its permissions allow it now, but it is not subscribed.", nameClient(d)),
			"Restart the client, or make it reconnect: it does not repeat a refused subscription by itself."
	case !d.IsRechecked:
		return fmt.Sprintf(" %s was refused that subscription by its permissions%s, and has disconnected since.", nameClient(d), describePlace(d)), remedy
	}
	return fmt.Sprintf(" %s has tried, but may not subscribe to it%s.", nameClient(d), describePlace(d)), remedy
}

func describeLateAcks(f *Facts) (text, remedy string) {
	l := &f.Lateness
	return fmt.Sprintf("acknowledgements arrive up to %s after the delivery, but %s is %s, so messages %s (%d were late).",
			wording.Duration(l.Longest), choose(len(f.Config.BackOff) > 0, "its time in backoff", "ack_wait"), wording.Duration(l.AckWait),
			choose(f.Config.MaxDeliver == 1, "are given up before they are done", "may be handled twice"), l.Count),
		fmt.Sprintf("Raise %s above %s, fetch fewer messages at a time, or report progress (+WPI) while working on one.",
			nameAckWait(f), wording.Duration(l.Longest))
}

func describeMaxAckPending(f *Facts) (text, remedy string) {
	text = describeBacklog(f)
	if delays, remedy := describeDelays(f); delays != "" && !f.IsLooping { // they only wait for a later redelivery
		return text + delays, remedy
	}
	if !f.LastAck.IsZero() {
		text += fmt.Sprintf(" The last acknowledgement came %s.", f.ago(f.LastAck))
	}
	if f.isRedelivering() { // a higher limit would only put off the stall
		failure, remedy := describeRedeliveries(f)
		return text + " " + wording.Capitalize(failure), remedy
	}
	switch h := &f.Hold; {
	case h.HasLeft && f.awaitsLongAckWait(0):
		hold, remedy := describeHold(f)
		return text + " " + wording.Capitalize(hold), remedy
	case h.IsKnown && h.Count > f.Unacked/2:
		text += " " + wording.Capitalize(describeHolder(f))
	}
	return text, "Make the client acknowledge each message that it has handled, or raise max_ack_pending if it needs to hold more at a time." +
		describeAckPendingCap(f)
}

// describeAckPendingCap returns a space and a sentence if another limit keeps max_ack_pending from being raised, or "".
func describeAckPendingCap(f *Facts) string {
	if f.AckPendingCap == 0 || f.MaxAckPending < f.AckPendingCap {
		return ""
	}
	where := "the JetStream limits of the account or the server"
	if s := f.StreamConfig; s != nil && s.ConsumerLimits.MaxAckPending == f.AckPendingCap {
		where = "the stream's consumer_limits"
	}
	return fmt.Sprintf(" Before that, raise max_ack_pending in %s, which allow only %s.", where, wording.Thousands(f.AckPendingCap))
}

func describeFlowControl(f *Facts) (text, remedy string) {
	return fmt.Sprintf("it has waited %s for the answer to a flow control request, and %s.",
			wording.Duration(f.since(f.FlowRequested)), countWaiting(f.Waiting)),
		"Make the client read on and answer flow control requests, and check that permissions, imports and links let $JS.FC.> through."
}

func describeRedeliveries(f *Facts) (text, remedy string) {
	which := "these messages"
	switch m := f.MostRepeated; {
	case !f.IsLooping:
		text = countMessages(f.GivenUpInARow) + " in a row came again and again until max_deliver"
	case m.Seq == 0:
		text = fmt.Sprintf("%s %s again and again", countMessages(f.Repeated), choose(f.Repeated == 1, "comes", "come"))
	case f.Repeated == 1:
		which = fmt.Sprintf("message %d", m.Seq)
		text = fmt.Sprintf("message %s comes again and again, with %s deliveries so far", nameMessage(m), wording.Thousands(f.MostDeliveries))
	default:
		text = fmt.Sprintf("%s come again and again, such as message %s with %s deliveries",
			countMessages(f.Repeated), nameMessage(m), wording.Thousands(f.MostDeliveries))
	}
	remedy = "Find out why the client fails on " + which + "."
	if f.isForMQTT() {
		remedy += " An MQTT client must acknowledge each message (PUBACK or PUBREC) within ack_wait of the mqtt block."
	} else if f.IsLooping {
		remedy += " Let it publish what it cannot handle to another stream, and then terminate that message (+TERM)."
	}
	switch isNak := f.LastNak.After(f.LastTimeout); {
	case isNak && f.IsLastNakPlain && len(f.Config.BackOff) > 0:
		return text + ", because the client answers with NAK." + plainNakText, plainNakRemedy + " Find out why it fails on " + which + "."
	case isNak:
		text += ", because the client answers with NAK"
	case !f.LastTimeout.IsZero():
		text += ", because no acknowledgement arrives in time (" + describeAckWait(f) + ")"
	}
	return text + ".", remedy
}

func describeFilter(f *Facts) (text, remedy string) {
	filters := f.Config.Filters()
	text = fmt.Sprintf("the stream has %s, and none matches the %s %s",
		countMessages(f.StreamMessages), choose(len(filters) == 1, "filter", "filters"), f.listSubjects(filters...))
	text += choose(len(f.NearestSubjects) == 0, " at present", "") + describeNearest(f) // no full stop may follow the filter
	if f.HasDelivered {
		return text,
			"It has delivered messages before. Check whether its filter or the publishers' subject has changed, or whether its messages have only expired."
	}
	return text, "Correct the consumer's filter, or the subject that the publishers use."
}

// describeNearest returns the end of a sentence, with the nearest subjects if there are any.
func describeNearest(f *Facts) string {
	n := len(f.NearestSubjects)
	if n == 0 {
		return "."
	}
	return fmt.Sprintf(" (the nearest %s %s).", choose(n == 1, "subject is", "subjects are"), listSome(f.NearestSubjects))
}

func describeStart(f *Facts) (text, remedy string) {
	remedy = "Wait, or create the consumer again with an earlier start."
	if f.startsAtLaterSeq() {
		return fmt.Sprintf("it starts at sequence %d, and the stream has only reached %d.", f.StartSeq, f.StreamLastSeq), remedy
	}
	t := *f.Config.OptStartTime
	return fmt.Sprintf("its start time is %s, in %s.", t.UTC().Format(time.RFC3339), wording.Duration(t.Sub(f.Now))), remedy
}

func describeUnknown(f *Facts) (text, remedy string) {
	return "its leader took over " + f.ago(f.ResumedAt) + ", and has not yet seen how its clients fare. " + wording.Capitalize(describeState(f)), ""
}

// describeState describes a consumer for which no cause is known.
func describeState(f *Facts) string {
	text := describeHealth(f) + describeSettings(f) + describeReceivers(f)
	if failures := describeFailures(f); failures != "" {
		return failures + wording.Capitalize(text)
	}
	return text
}

// describeFailures returns the sentences that come before those of describeHealth if the clients refuse or terminate
// messages.
func describeFailures(f *Facts) (text string) {
	if f.Repeated > 0 && f.Deliveries > 0 {
		text = fmt.Sprintf("%s %s come more than once, up to %s times",
			countMessages(f.Repeated), choose(f.Repeated == 1, "has", "have"), wording.Thousands(f.MostDeliveries))
		if f.LastNak.After(f.LastTimeout) {
			text += ", with the last NAK " + f.ago(f.LastNak)
		}
		text += choose(f.UnackedDeliveries == f.Deliveries, "; no message has ever been acknowledged. ", ". ")
	}
	if e := &f.Terminated; e.Count > 0 {
		text += fmt.Sprintf("%s %s terminated lately (deliveries in all: %s). ",
			countMessages(e.Count), choose(e.Count == 1, "was", "were"), wording.Thousands(f.Deliveries))
	}
	return text
}

func describeHealth(f *Facts) string {
	switch {
	case f.isForMQTT() && !f.IsBound:
		return "its MQTT session is not connected, and " + countWaiting(f.Waiting+uint64(f.Unacked)) + "."
	case f.hasWork() && f.isLeftToExpire():
		return describeWaiting(f) + " It has no durable name, and is deleted " + wording.Duration(f.Config.InactiveThreshold) +
			" after its last use (inactive_threshold)."
	case f.hasWork() && f.lacksClient():
		return describeEarlySilence(f)
	case f.Waiting > 0 || f.Unacked > 0:
		return describeBacklog(f) + describeActivity(f)
	case f.countGivenUp() > 0:
		return describeBacklog(f) + " " + describeIdleness(f)
	}
	return "no message waits or is unacknowledged. " + describeIdleness(f)
}

// describeEarlySilence is for a consumer whose client has not been missing for long enough to be a cause.
func describeEarlySilence(f *Facts) string {
	text, _ := describeNoClient(f)
	if n := f.Unacked - f.Due; n > 0 {
		text += " " + countMessages(n) + choose(n == 1, " is", " are") + " unacknowledged, and not yet due again."
	}
	return text + " It is stuck once a message has waited " + wording.Duration(StuckAfter(f.Config)) + " without progress."
}

// describeActivity returns a space and a sentence about the progress of a healthy consumer with a backlog, or "".
func describeActivity(f *Facts) string {
	if (!f.IsWorkedOn && !f.hasWork()) || (f.Repeated > 0 && !f.LastAck.After(f.LastNak)) || f.Terminated.Count > 0 {
		return "" // a delivery that fails is no progress to a reader
	}
	return choose(f.IsWorkedOn, " It waits for its clients to finish, and", " It") + " last made progress " + wording.Duration(f.Silence.Progress) + " ago."
}

// describeSettings returns a space and a sentence for each setting that keeps messages, or a part of them, from a
// healthy consumer.
func describeSettings(f *Facts) (text string) {
	if s := f.StreamConfig; s != nil && f.StreamLastSeq == 0 && len(s.Subjects) > 0 {
		text += " The stream has never had a message (it listens on " + f.listSubjects(s.Subjects...) + ")."
		text += " If one was sent, midge trace SUBJECT on the publisher's server shows where it goes."
	}
	if p := f.Config.DeliverPolicy; p != api.DeliverAll && f.StreamMessages > 0 && f.StartSeq > f.StreamFirstSeq && f.Predecessor.At.IsZero() {
		text += fmt.Sprintf(" It skips the messages before sequence %d (deliver_policy %s).", f.StartSeq, p)
	}
	if f.Config.HeadersOnly {
		text += " It delivers no payloads (headers_only)."
	}
	return text
}

// describeReceivers returns a space and a sentence by which people can notice that two applications share a consumer,
// or "".
func describeReceivers(f *Facts) string {
	if len(f.Receivers) < 2 {
		return ""
	}
	var names []string
	for _, c := range f.Receivers {
		names = append(names, fmt.Sprintf("%.64q", c.Name)+parenthesize(label("user ", c.User)))
	}
	slices.Sort(names)
	return " Its recent deliveries were divided among clients with different names: " + strings.Join(names, ", ") + "."
}

// describeIdleness returns the sentences by which people can tell a quiet subject from a filter that no longer matches.
func describeIdleness(f *Facts) string {
	var text string
	switch {
	case !f.LastDelivery.IsZero():
		text = "it last delivered " + f.ago(f.LastDelivery) + "."
	case !f.ResumedAt.IsZero():
		text = "it has not delivered since the last restart or change of leader, " + f.ago(f.ResumedAt) + "."
	case f.HasDelivered:
		text = "the time of its last delivery is unknown."
	default:
		text = "it has not delivered yet."
	}
	if filters := f.Config.Filters(); len(filters) > 0 {
		text = fmt.Sprintf("its %s %s and %s", choose(len(filters) == 1, "filter is", "filters are"), f.listSubjects(filters...), text)
	}
	if n := f.Unmatched; n > 0 {
		text += " The stream's newest " + choose(n == 1, "message does", countMessages(n)+" do") + " not match" + describeNearest(f)
	}
	return wording.Capitalize(text)
}

// nameMessage returns the sequence of a message, followed by a parenthesis with what else may be shown.
func nameMessage(m Message) string {
	return fmt.Sprint(m.Seq) + parenthesize(plain(m.Subject), label("id ", m.ID))
}

// nameClient returns the subject of a sentence about the client of a drop.
func nameClient(d *Drop) string {
	return "The client" + choose(d.IsForeign, ", in another account,", identify(d.Client))
}

// identify returns such as ` "mailer" (user app, on hub-2)`, or "" if c is nil.
func identify(c *api.ClientIdentity) string {
	if c == nil {
		return ""
	}
	return choose(c.Name == "", "", fmt.Sprintf(" %.64q", c.Name)) + parenthesize(label("user ", c.User), label("on ", c.Server))
}

// describePlace returns a parenthesis with the rule of a drop, and with its server unless nameClient has that.
func describePlace(d *Drop) string {
	return parenthesize(plain(d.Rule), choose(d.Client == nil || d.IsAtLink, label("on ", d.Server), ""))
}

// endAfterSubject returns the end of a sentence whose last word is the subject of a drop.
func endAfterSubject(d *Drop) string {
	place := describePlace(d)
	return place + choose(place == "", "", ".")
}

// Leaderless is what is known about a stream without a leader.
type Leaderless struct {
	Servers       int      // that have a replica; 0 if unknown
	Missing       []string // those of them that are offline
	HidesNames    bool     // a tracing domain hides the names of the servers [I-3]
	OfflineReason string   // why a server that runs cannot open the stream
}

// Diagnose returns the diagnosis of the stream's consumers.
func (l Leaderless) Diagnose() api.Diagnosis {
	d := api.Diagnosis{Cause: api.CauseNoLeader, Also: []api.Cause{}, Remedy: "Start the missing servers, or reconnect them."}
	names := ": " + listSome(l.Missing)
	if l.HidesNames {
		names = ""
	}
	switch n := len(l.Missing); {
	case l.OfflineReason != "":
		d.Text, d.Remedy = fmt.Sprintf("it is offline: %.200q.", l.OfflineReason), "Correct what the log of its server names, and restart that server."
		d.Remedy += " midge store check lists the damaged files."
	case n == 1 && l.Servers == 1:
		d.Text, d.Remedy = "the stream is offline, because its only server is missing"+names+".", "Start that server, or reconnect it."
		d.Remedy += " Until then the stream stores nothing. With num_replicas 3, a stream stays available when one server is lost."
	case n > 0:
		d.Text = fmt.Sprintf("the stream has no leader, and %d of its %d servers %s missing%s.", n, l.Servers, choose(n == 1, "is", "are"), names)
		if 2*n >= l.Servers { // otherwise the stream may have a leader behind a stalled link
			d.Remedy += " If they are lost for good, see midge js rescue."
		}
	case l.Servers > 0:
		d.Text, d.Remedy = "the stream has no leader, although none of its servers is known to be missing.",
			"Wait for the election. If that takes long, see the logs of the stream's servers."
	default:
		d.Text = "the stream has no leader or is offline; which servers are missing is unknown."
	}
	return d
}

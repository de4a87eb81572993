package outcome

// This file has the fixed words for findings and hints. Those that depend on the facts are in text.go and
// found_text.go. test/tracing applies the remedies.

import (
	"strings"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// Code is the kind of a finding. A verdict lists its findings in this order.
type Code uint8

// The codes.
const (
	_ Code = iota

	// On the way to subscribers and streams
	Undelivered
	PartlyLost
	Unconfirmed
	Delivered

	// The response to a request
	NoResponse
	ServiceError
	ResponseUnknown

	// A consumer
	MaxDeliveries
	MaxDeliveriesByNAK
	Terminated
	Dismissed
	Lost
	LostUnacknowledged
	ImpliedAfterNAK
	NAK
	TimedOut
	NotPushed
	NotPulled
	AwaitsRetry
	Unacknowledged
	Implied
	Superseded
	Settled
	Skipped
	Replaced
	Sent
	Acknowledged

	// A stream
	Damaged
	JobLost
	JobWaits
	Scheduled
	NoConsumer
	NotFollowed
	UnlistedConsumers
	OtherConsumers
	MoreConsumers
	Fired
	Republished
	CopyDiscarded
	CopyWaits
	CopyUnknown
	CopyElsewhere
	Unfollowed

	// A record of the history
	Dropped
	Harmless
	Conflict
	StoredAnyway
	MaybeStored
	MaybeRetried
	AcknowledgedLater
	DeliveredAgain
	Repeated
	MaybeRepeated
	ReadAgain
	ConsumerGone
	SettledSince
	MaybeRetry
	ValueReplaced
	MaybeJob
	MaybeMadeGood
	LeftUnhandled

	NotSearched
)

// publishAgain is the only way to get one message to a consumer that is past it. Within the duplicate window, the
// stream would discard it under its old id.
const (
	publishAgain = "publish the message again, with a new Nats-Msg-Id"
	deliverAgain = "have it delivered again with midge retry" // unless it is gone
)

const (
	ifNeeded     = "If the consumer needs it, " + publishAgain + "."
	ifNotHandled = "Check whether the client has handled it, or still does. Only if not, " + publishAgain + "."
	whyNAK       = "Find out why the client sends a NAK, and then "
)

// In a clause, {name} and {detail} stand for those of the finding. {has} and {was} agree with the number of names.
var catalogue = [...]struct {
	status                Status
	label, clause, remedy string
}{
	Undelivered: {Failed, "not delivered", "{detail}", ""},
	PartlyLost:  {Failed, "partly lost", "{detail}", ""},
	Unconfirmed: {Unknown, "unconfirmed", "{detail}", ""},
	Delivered:   {Done, "delivered", "it was delivered", ""},

	NoResponse:      {Failed, "no response", "its requester has got no response", ""},
	ServiceError:    {Failed, "service error", "the response is an error of the service", ""},
	ResponseUnknown: {Unknown, "response unknown", "what became of the response is unknown", ""},

	MaxDeliveries: {
		Failed, "given up: max deliveries", "{name} {has} given it up after max deliveries",
		"Find out why the client does not acknowledge it. Unless the work was done anyway, " + deliverAgain + ".",
	},
	MaxDeliveriesByNAK: {Failed, "given up: max deliveries", "{name} {has} given it up after max deliveries", whyNAK + deliverAgain + "."},
	Terminated: {
		Failed, "terminated", "{name} {has} terminated it", "Find out why the client has terminated it. If the consumer needs it, " + deliverAgain + ".",
	},
	Dismissed:          {Failed, "dismissed", "it has failed for {name}, and was dismissed", ifNeeded},
	Lost:               {Failed, "removed first", "{name} had not acknowledged it when it was removed", ifNeeded},
	LostUnacknowledged: {Failed, "removed first", "{name} had not acknowledged it when it was removed", ifNotHandled},
	ImpliedAfterNAK: {
		Failed, "not redelivered", "{name} will not redeliver it after its NAK, because a later message was acknowledged with ack_policy all",
		whyNAK + publishAgain + ".",
	},
	NAK:            {UnderWay, "still waiting", "{name} {has} got a NAK for it", ""},
	TimedOut:       {UnderWay, "still waiting", "{name} {has} let it time out", ""},
	NotPushed:      {UnderWay, "still waiting", "{name} {has} not delivered it", ""},
	NotPulled:      {UnderWay, "still waiting", "{name} {has} not pulled it", ""},
	AwaitsRetry:    {UnderWay, "waits for its retry", "{name} {has} yet to deliver it again", ""},
	Unacknowledged: {UnderWay, "no answer yet", "{name} {has} not acknowledged it yet", ""},
	Implied:        {Unknown, "implied by ack_policy", "for {name}, ack_policy only implies an acknowledgement", ""},
	Superseded:     {Unknown, "replaced first", "{name} had not acknowledged it when a newer message replaced it", ""},
	Settled:        {Unknown, "end unknown", "{name} may or may not have acknowledged it", ""},
	Skipped:        {Unknown, "skipped", "{name} {was} deleted or moved past it", ""},
	Replaced:       {Done, "replaced first", "{name} will get the newer value instead", ""},
	Sent:           {Done, "sent", "{name} {has} sent it", ""},
	Acknowledged:   {Done, "acknowledged", "{name} {has} acknowledged it", ""},

	Damaged:           {Failed, "damaged", "it is damaged in {name}", "Check the disk of the stream's server, and " + publishAgain + "."},
	JobLost:           {Failed, "lost", "it was removed from the work queue {name} before any consumer took it", ifNeeded},
	JobWaits:          {UnderWay, "still waiting", "it waits in the work queue {name}, where no consumer matches it", ""},
	Scheduled:         {UnderWay, "scheduled", "it is a schedule that is still to fire", ""},
	NoConsumer:        {Done, "stored", "no consumer matches it", ""},
	NotFollowed:       {Unknown, "not followed", "what consumers did with it is unknown", ""},
	UnlistedConsumers: {Unknown, "not followed", "what consumers of {name} did with it is unknown", ""},
	OtherConsumers:    {Unknown, "not followed", "what other consumers of {name} did with it is unknown", ""},
	MoreConsumers:     {Unknown, "not followed", "what {detail} did is unknown", ""},
	Fired:             {Unknown, "fired", "it was a schedule and has fired; what became of the message that it produced is unknown", ""},
	Republished:       {Unknown, "not followed", "what became of the message that was republished on {name} is unknown", ""},
	CopyDiscarded:     {Failed, "discarded", "{name} {has} discarded the copy ({detail})", ""},
	CopyWaits:         {UnderWay, "still waiting", "it is not yet copied to {name}", ""},
	CopyUnknown:       {Unknown, "unknown", "whether it was copied to {name} is unknown", ""},
	CopyElsewhere:     {Unknown, "not followed", "what became of its copy in another account or domain is unknown; search there", ""},
	Unfollowed:        {Unknown, "then not followed", "what happened after {detail}", ""},

	Dropped:           {Failed, "dropped", "", ""},
	Harmless:          {Done, "no loss", "", ""},
	Conflict:          {Done, "no loss", "no loss, because another writer of the key was first, and this one got the error", ""},
	StoredAnyway:      {Done, "no loss", "no loss, because it was stored as {detail}", ""},
	MaybeRetried:      {Unknown, "no known loss", "a retry may have been stored and acknowledged since, and have left the duplicate window", ""},
	MaybeStored:       {Unknown, "no known loss", "{detail} has the same id, but whether that is the same message is unknown", ""},
	AcknowledgedLater: {Done, "no loss", "no loss, because another delivery was acknowledged", ""},
	Repeated:          {Done, "no loss", "no loss, because the worker has done that work again, and has acknowledged it", ""},
	MaybeRepeated:     {Unknown, "no known loss", "the worker may have done that work again; how often it has got its message is no longer known", ""},
	DeliveredAgain:    {Done, "no loss", "no loss so far, because the consumer delivers it again", ""},
	ReadAgain:         {Done, "no loss", "no loss, because the client of an ordered consumer asks for it again", ""},
	ConsumerGone:      {Unknown, "no known loss", "no known loss: that consumer is gone, and the client of an ordered consumer goes on with a new one", ""},
	SettledSince:      {Unknown, "end unknown", "the consumer has settled it since, in an unknown way", ""},
	MaybeRetry:        {Unknown, "no known loss", "", ""},
	ValueReplaced:     {Done, "no loss", "no loss, because a newer value has replaced it, as the stream is configured", ""},
	MaybeJob:          {Unknown, "end unknown", "a newer message has replaced it, which is a loss in a work queue or if each message counts", ""},
	MaybeMadeGood:     {Unknown, "end unknown", "whether it was stored or acknowledged later is unknown from this record; find tells", ""},
	LeftUnhandled:     {Unknown, "end unknown", "whether another consumer has done the work is unknown", ""},

	NotSearched: {Unknown, "not searched", "not all could be searched", ""},
}

// unfollowedTexts ends the clause of Unfollowed.
var unfollowedTexts = map[string]string{
	trace.FollowTimeLimit:    ", because it was followed no longer",
	trace.FollowMessageLimit: ", because too much was being followed",
	trace.FollowLeaderChange: ", because the stream's leader changed",
	trace.FollowStopped:      ", because the stream or its server stopped",
	trace.FollowLost:         ", because events are missing",
}

// Hint is something that helps to understand the findings. It does not change the verdict.
type Hint uint8

// The hints.
const (
	MaybeAbandoned Hint = iota
	Abandoned
	LeftByDeleted
	StreamWithoutConsumers
	MatchesNoFilter
	NewSubscriber
	StoredForSession
	RoomUnknown
	TraceIncomplete
	LinksDown
)

const byConsumerChange = "Deleting a consumer, or changing its filter, removes what only it needed. So does its inactive_threshold."

var hints = [...]string{
	MaybeAbandoned:         "A consumer may have left it unacknowledged. " + byConsumerChange,
	Abandoned:              "None of the present consumers has handled it. " + byConsumerChange,
	LeftByDeleted:          "A consumer that has since been deleted may not have handled it.",
	StreamWithoutConsumers: "The stream has no consumer.",
	MatchesNoFilter:        "No consumer's filter matches this message, so none of them delivers it.",
	NewSubscriber:          "The subject has a subscriber now. The dropped messages are not sent again.",
	StoredForSession:       "Those are stored under another subject. To find them, run:",
	RoomUnknown:            "Unknown: whether a stream and its account have room for more than this empty message. Give a payload of the real size.",
	TraceIncomplete: "The trace is not complete: no response came from the servers marked as missing. They may not know\n" +
		"this client's subscription yet, the response was lost, or they keep traces private.\nTry a longer --timeout.",
	LinksDown: "Bring up the links that are down, if the subscriber is behind one:",
}

// String returns the hint's sentences.
func (h Hint) String() string { return hints[h] }

// Storage is what a stream has done with a message, in words. The stream's name stands between Before and After.
type Storage struct{ Label, Before, After string }

// The results of JudgeStorage. An error takes the place of a label.
var (
	IsStored     = Storage{"stored", "stored in stream", "as"}
	WouldStore   = Storage{"would store", "stream", "would store it as"}
	NotStored    = Storage{"", "not stored in stream", ""}
	NotConfirmed = Storage{"", "not confirmed by stream", ""}
	NotWanted    = Storage{"no interest", "no consumer of stream", "wants it"}
	Staged       = Storage{"staged", "stream", "stores it only if its atomic batch is committed"}
	Undecided    = Storage{"undecided", "stream", "had not decided yet"}
)

// Label returns a word or two for a row or a dot.
func (c Code) Label() string { return catalogue[c].label }

// Status returns what a finding of this kind means for its message.
func (c Code) Status() Status { return catalogue[c].status }

// IsOfConsumer reports whether findings of this kind say how far one consumer has come.
func (c Code) IsOfConsumer() bool { return c >= MaxDeliveries && c <= Acknowledged }

// Describe returns the finding as a clause. Names stand between backquotes, and come from the network.
func (f *Finding) Describe() string { return f.describeFor([]string{f.Name}).String() }

// describeFor is like Describe, for several findings that differ only in their names.
func (f *Finding) describeFor(names []string) Phrase {
	has, was := "has", "was"
	if len(names) > 1 {
		has, was = "have", "were"
	}
	fill := strings.NewReplacer("{detail}", f.Detail, "{has}", has, "{was}", was).Replace
	before, after, hasName := strings.Cut(catalogue[f.Code].clause, "{name}")
	clause := Phrase{{Text: fill(before)}}
	if hasName {
		clause = clause.addNames(names).Add(fill(after))
	}
	if len(names) == 1 && f.Client != "" {
		clause = clause.Add(" (client ").AddName(f.Client).Add(")")
	}
	return clause
}

// Remedy returns what to do about the finding, or "" if nothing is to be done or the cause is unknown.
func (f *Finding) Remedy() string {
	remedy := catalogue[f.Code].remedy
	if f.End != nil && f.Status() == Failed {
		return f.End.Remedy()
	}
	if f.IsGone {
		remedy = strings.Replace(remedy, deliverAgain, publishAgain, 1)
	}
	x := &drops.Record{Consumer: f.Name, RemovedBy: f.RemovedBy}
	switch f.RemovedBy {
	case api.RemovedByMaxAge, api.RemovedByTTL:
		return drops.Remedy(drops.Expired.String(), x) + " " + remedy
	case api.RemovedByMaxMsgs, api.RemovedByMaxBytes, api.RemovedByMaxMsgsPerSubject:
		return drops.Remedy(drops.StreamLimits.String(), x) + " " + remedy
	case api.RemovedByPurge, api.RemovedByDelete:
		return remedy + " The stream's deny_purge and deny_delete prevent such removals."
	}
	return remedy
}

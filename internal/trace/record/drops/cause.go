package drops

// This file classifies the errors that arrive only as text: in traces and in responses of the API, whose format
// nats-server defines.

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/trace"
)

// Cause is the meaning of an error's text.
type Cause struct {
	Reason Reason
	// Label is a word or two for a drawing. Text is a clause in which "it" is the receiver. Either may be the error
	// itself, which comes from the network.
	Label, Text string
	Subject     string // the subject to which the sender may not publish, or ""
	// IsExpectation is set if a stream has refused the message because of one of its Nats-Expected headers.
	IsExpectation bool
	// Kind is set for a stream's error that has a meaning or a remedy of its own.
	Kind ErrorKind

	remedy string // set if that of Reason does not fit
}

// Remedy returns what to do about the error, or "" if that is unknown.
func (c Cause) Remedy() string { return cmp.Or(c.remedy, c.Reason.Remedy()) }

// knownError is the beginning of an error's text, and its meaning.
type knownError struct {
	prefix string
	Cause
}

// ErrorKind tells apart the errors for which a stream refuses a message.
type ErrorKind string

// The kinds for what a server or an account lacks. The error that the publisher gets does not tell them apart.
const (
	AccountStoreFull ErrorKind = "account_store"
	LimitReached     ErrorKind = "resource_limit" // another limit of the account or the server
	DiskFull         ErrorKind = "disk_full"
	MemoryFull       ErrorKind = "memory_full"
	ReadOnly         ErrorKind = "read_only"
)

const (
	maxMsgSize ErrorKind = "max_msg_size"
	wrongLast  ErrorKind = "wrong_last"
)

var (
	injectedFault  = Cause{Reason: InjectedFault, Label: "injected fault", Text: "a test has injected a fault that discards the message"}
	noLeader       = Cause{Reason: StreamNoLeader, Label: "no leader", Text: "it has no leader, or its only server is offline"}
	expectation    = Cause{Reason: StreamRefused, IsExpectation: true}
	headerTooLarge = Cause{Reason: StreamLimits, Kind: "header_size", Label: "too large", remedy: "Make the headers smaller. No setting raises that limit."}
	tooLarge       = Cause{
		Reason: StreamLimits, Label: "too large", Text: "the message is larger than its max_msg_size", Kind: maxMsgSize,
		remedy: "Raise the stream's max_msg_size or make the message smaller, and publish it again. " +
			"A publisher that waits for its acknowledgement gets the error.",
	}
	// A trace does not say what the server lacks. No limit or discard policy of the stream is to blame.
	serverFull = Cause{
		Reason: StreamLimits, Kind: "no_resources", Label: "no space",
		remedy: "Raise the server's max_memory_store or max_file_store. " +
			"If its log names a failed disk, or a lack of disk space, memory or file descriptors, correct that instead.",
	}
	sharedLimit = Cause{Reason: StreamLimits, Kind: LimitReached, Label: "no space", remedy: "Raise the limit of the account or the server."}
)

var shortageRemedies = map[ErrorKind]string{
	AccountStoreFull: sharedLimit.remedy + " The account's max_store may be written as max_file, and is disk_storage in a JWT.",
	DiskFull:         "Free space on the disk, or enlarge it. A higher limit does not help.",
	MemoryFull:       "Raise the memory limit of the container.",
	ReadOnly:         "Repair the disk of the stream's server, and restart that server. Its log has the error.",
}

const publishDeniedPrefix = "Permissions Violation for Publish to "

// ingressErrors are those with which a server refuses a message. [T-22]
var ingressErrors = []knownError{
	{publishDeniedPrefix, Cause{Reason: PublishDenied, Label: "not permitted"}},
	{
		"Permissions Violation for Publish with Reply of ",
		Cause{Reason: PublishDenied, Label: "not permitted", remedy: "Use a reply subject that is not reserved for servers."},
	},
	{trace.MaxPayload, Cause{Reason: MaxPayload, Label: "too large", Text: "the message is larger than its sender may send"}},
	{trace.NotDeliveredInjectedFault, injectedFault},
}

// egressErrors are those of a client or another server that does not get a message. The frequent ones come first.
// [T-31]
var egressErrors = []knownError{
	{trace.NotDeliveredNoEcho, Cause{Reason: NoEcho, Label: "no echo", Text: "it published the message itself, and has echo turned off"}},
	{trace.NotDeliveredSubscriptionDenied, Cause{Reason: SubscriptionDenied, Label: "not permitted", Text: "its user may not receive this subject"}},
	{
		trace.NotDeliveredPublishDenied,
		Cause{Reason: PublishDenied, Label: "not permitted", Text: "the permissions of the link deny the subject", remedy: LinkRuleRemedy},
	},
	{trace.NotDeliveredFastProducer, Cause{Reason: SlowConsumer, Label: "too slow", Text: "it reads too slowly"}},
	{trace.NotDeliveredClientClosed, Cause{Reason: ClientClosed, Label: "gone", Text: "it had left"}},
	{trace.NotDeliveredSubscriptionClosed, Cause{Reason: SubscriptionClosed, Label: "unsubscribed", Text: "it had just unsubscribed"}},
	{trace.NotDeliveredAutoUnsubscribe, Cause{Reason: AutoUnsubscribe, Label: "has enough", Text: "its subscription has reached its auto-unsubscribe limit"}},
	{trace.NotDeliveredNoSupport, Cause{Reason: NoTraceSupport, Label: "cannot trace", Text: "it does not support tracing, and the message was trace-only"}},
	{trace.NotDeliveredWouldExecute, Cause{Reason: NoTraceSupport, Label: "would execute", Text: "it might execute the request, which was only to be traced"}},
	{trace.NotDeliveredTooLarge, Cause{Reason: LinkLimit, Label: "too large", Text: "the message is larger than its max_payload"}},
	{trace.NotDeliveredControlLine, Cause{Reason: LinkLimit, Label: "too long", Text: "subject, reply and queue groups do not fit into its control line"}},
	{trace.NotDeliveredMQTTTopic, Cause{Reason: MQTTTopic, Label: "invalid topic", Text: "the subject cannot be converted to a valid MQTT topic"}},
	{
		trace.NotDeliveredMQTTPacketSize,
		Cause{Reason: MQTTPacketSize, Label: "too large", Text: "the message exceeds the Maximum Packet Size that this MQTT client has set"},
	},
	{trace.NotDeliveredInjectedFault, injectedFault},
}

// streamErrors are those of a stream, as a trace or the API has them. Any other is a refusal.
var streamErrors = []knownError{
	{"maximum messages exceeded", Cause{Reason: StreamLimits, Label: "full", Text: "it has as many messages as its max_msgs allows", Kind: "max_msgs"}},
	{"maximum bytes exceeded", Cause{Reason: StreamLimits, Label: "full", Text: "the message does not fit into its max_bytes", Kind: "max_bytes"}},
	{"maximum messages per subject exceeded", Cause{
		Reason: StreamLimits, Label: "full", Text: "it has as many messages of this subject as its max_msgs_per_subject allows",
		Kind: "max_msgs_per_subject",
	}},
	{trace.MaxPayload, tooLarge},
	{"message size exceeds maximum allowed", tooLarge},
	{"header size exceeds maximum allowed", headerTooLarge},
	{"JetStream message size exceeds limits", tooLarge}, // from a replicated stream of nats-server
	{"JetStream header size exceeds limits", headerTooLarge},
	{"message too large", Cause{
		Reason: StreamLimits, Kind: "message_size", Label: "too large", remedy: "Make the message smaller. No setting raises that limit.",
	}},
	{"resource limits exceeded for account", sharedLimit},
	{"insufficient resources", serverFull},
	{"the system has run out of a resource", serverFull},
	{
		"invalid operation on sealed stream",
		Cause{Reason: StreamRefused, Kind: "sealed", Label: "sealed", remedy: "Publish to a subject of another stream: a sealed stream cannot be unsealed."},
	},
	{"stream is offline: ", Cause{
		Reason: StreamRefused, Kind: "offline",
		remedy: "Correct what the stream's error names, and restart its server. midge store check lists the damaged files.",
	}},
	{"expected stream", expectation},
	{"expected last sequence", expectation},
	{"missing sequence for expected", expectation},
	{"last sequence mismatch", expectation},
	{"last sequence by subject mismatch", expectation},
	{"last msgid mismatch", expectation},
	{"wrong last", Cause{Reason: StreamRefused, IsExpectation: true, Kind: wrongLast}},
	{"msgid is duplicate", Cause{Reason: Duplicate, Label: "duplicate"}},
	{"too many requests", Cause{Reason: TooManyRequests, Label: "too busy"}},
	{trace.NoLeader, noLeader},
	{"the stream has another leader", noLeader},
	{trace.CommitUnconfirmed, Cause{Reason: StreamUnconfirmed, Label: "unconfirmed"}},
}

// cause returns the meaning of k, which has no remedy if k is empty or unknown.
func (k ErrorKind) cause() Cause {
	for i := range streamErrors {
		if k != "" && streamErrors[i].Kind == k {
			return streamErrors[i].Cause
		}
	}
	return Cause{Reason: StreamLimits, remedy: shortageRemedies[k]}
}

// Classify returns the meaning of the error of an ingress, an egress or a stream. The same text can mean different
// things in each.
func Classify(where trace.EventType, text string) Cause {
	known, c := egressErrors, Cause{Reason: Unclassified}
	switch where {
	case trace.InType:
		known = ingressErrors
	case trace.JetStreamType:
		known, c.Reason = streamErrors, StreamRefused
	}
	for i := range known {
		if strings.HasPrefix(text, known[i].prefix) {
			c = known[i].Cause
			break
		}
	}
	if quoted, isDenial := strings.CutPrefix(text, publishDeniedPrefix); isDenial && where == trace.InType {
		c.Subject, _ = strconv.Unquote(quoted) // empty if the text is malformed
		c.Text = "its sender may not publish to " + quoted
	}
	c.Label, c.Text = cmp.Or(c.Label, text), cmp.Or(c.Text, text)
	return c
}

// IsStreamFull reports whether the error of a stream says that it has reached its max_msgs or max_bytes.
func IsStreamFull(text string) bool {
	kind := Classify(trace.JetStreamType, text).Kind
	return kind == "max_msgs" || kind == "max_bytes"
}

// IsSubjectFull reports whether the error of a stream says that a subject has reached max_msgs_per_subject.
func IsSubjectFull(text string) bool {
	return Classify(trace.JetStreamType, text).Kind == "max_msgs_per_subject"
}

// ReasonFromTrace returns the reason under which a server counts a delivery that has failed with one of its own
// trace.NotDelivered texts. [T-31]
func ReasonFromTrace(text string) Reason {
	if r := Classify(trace.EgressType, text).Reason; r != Unclassified {
		return r
	}
	return ClientClosed
}

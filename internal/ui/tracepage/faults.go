package tracepage

import (
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/monitor/explain"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// deliveryFailure describes why a message was not delivered, forwarded or stored. It uses the same terms as midge
// explain.
type deliveryFailure struct {
	Rule  explain.Rule // the kind of rule responsible, or "" if no rule was the cause
	Short string       // short label for the drawing
	Text  string       // full explanation
}

// faults maps the known error texts in trace events, from servers and streams, to their explanations. [T-31]
var faults = map[string]deliveryFailure{
	trace.NotDeliveredSubscriptionDenied:    {explain.ByPermission, "not permitted", explain.MayNotReceive},
	trace.NotDeliveredPublishDenied:         {explain.ByPermission, "not permitted", "the permissions of the link to this server deny the subject"},
	trace.NotDeliveredNoEcho:                {"", "no echo", "it published the message itself, and has echo turned off"},
	trace.NotDeliveredSubscriptionClosed:    {"", "unsubscribed", "it had just unsubscribed"},
	trace.NotDeliveredClientClosed:          {"", "gone", "it had left"},
	trace.NotDeliveredAutoUnsubscribe:       {"", "has enough", "its subscription has reached its auto-unsubscribe limit"},
	trace.NotDeliveredFastProducer:          {"", "too slow", "it reads too slowly"},
	trace.NotDeliveredNoSupport:             {"", "cannot trace", "it does not support tracing, and the message was trace-only"},
	trace.NotDeliveredWouldExecute:          {"", "would execute", "it might execute the request, which was only to be traced"},
	trace.NotDeliveredTooLarge:              {"", "too large", "the message is larger than its max_payload"},
	trace.NotDeliveredControlLine:           {"", "too long", "subject, reply and queue groups do not fit into its control line"},
	trace.NotDeliveredMQTTTopic:             {"", "invalid topic", "the subject cannot be converted to a valid MQTT topic"},
	trace.NotDeliveredMQTTPacketSize:        {"", "too large", "the message exceeds the Maximum Packet Size that this MQTT client has set"},
	"maximum messages exceeded":             {"", "full", "it has as many messages as its max_msgs allows"},
	"maximum bytes exceeded":                {"", "full", "the message does not fit into its max_bytes"},
	"maximum messages per subject exceeded": {"", "full", "it has as many messages of this subject as its max_msgs_per_subject allows"},
	trace.NotDeliveredInjectedFault:         {"", "injected fault", "a test has injected a fault that discards the message"},
	trace.NoLeader:                          {"", "no leader", "it has no leader, or its only server is offline"},
	trace.CommitUnconfirmed:                 {"", "unconfirmed", trace.CommitUnconfirmed},
	trace.MaxPayload:                        {explain.ByLimit, "too large", "the message is larger than its sender may send"},
}

// deliveryFailureOf returns the failure that corresponds to an event's error, or nil if there is none. It also returns
// nil if the error only says that the next server is too old to support tracing.
func deliveryFailureOf(e *trace.Event) *deliveryFailure {
	if e.Error == "" || trace.IsWarning(e.Error) || e.Error == link.Missing {
		return nil
	}
	switch {
	case e.StaysInDomain:
		return &deliveryFailure{explain.ByDomain, "other domain", SanitizeText(e.Rule)}
	case e.Rule != "":
		return &deliveryFailure{explain.ByLink, "not permitted", SanitizeText(e.Rule)}
	}
	if f, ok := faults[e.Error]; ok {
		return &f
	}
	if quoted, ok := strings.CutPrefix(e.Error, "Permissions Violation for Publish to "); ok {
		if subject, err := strconv.Unquote(quoted); err == nil {
			return &deliveryFailure{explain.ByPermission, "not permitted", "its sender may not publish to " + strconv.Quote(SanitizeText(subject))}
		}
	}
	return &deliveryFailure{"", e.Error, SanitizeText(e.Error)} // an unknown error from a stream or a newer server
}

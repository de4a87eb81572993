package spans

import (
	"strconv"

	"github.com/midge-nats/midge/trace"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

// maxEvents is the maximum number of events in one span. [O-28]
const maxEvents = 128

// makeEvents returns the events of the server's span, and how many were dropped because there are more than maxEvents.
// Successful deliveries are dropped first, because an attribute of the span already counts them. If there are still too
// many events, the last ones are dropped. [O-26] [O-28]
func (k *Maker) makeEvents(m *trace.Message) (list []*tracepb.Span_Event, dropped uint32) {
	total, roomForDeliveries := 0, maxEvents
	for i := range m.Events {
		if e := &m.Events[i]; belongsInServerSpan(e) && !isSuccessfulDelivery(e) {
			roomForDeliveries--
		}
	}
	for i := range m.Events {
		e := &m.Events[i]
		if !belongsInServerSpan(e) {
			continue
		}
		total++
		if isSuccessfulDelivery(e) {
			roomForDeliveries--
		}
		if len(list) < maxEvents && (roomForDeliveries >= 0 || !isSuccessfulDelivery(e)) {
			list = append(list, k.makeEvent(m, e))
		}
	}
	return list, uint32(total - len(list))
}

// belongsInServerSpan reports whether a trace event becomes an event of the server's span. The ingress does not,
// because the span itself represents it, and JetStream events get spans of their own.
func belongsInServerSpan(e *trace.Event) bool {
	switch e.Type {
	case trace.MappingType, trace.ServiceImportType, trace.StreamExportType, trace.EgressType:
		return true
	}
	return false
}

func isSuccessfulDelivery(e *trace.Event) bool {
	return e.Type == trace.EgressType && e.Kind == trace.Client && e.Error == ""
}

func (k *Maker) makeEvent(m *trace.Message, e *trace.Event) *tracepb.Span_Event {
	a := attributes{}
	name := ""
	switch e.Type {
	case trace.MappingType:
		name = "mapping"
		a.addString(toKey, k.redactSubject(e.To))
	case trace.ServiceImportType:
		name = "service_import"
		a.addString(accountKey, e.Account)
		a.addString(fromKey, k.redactSubject(e.From))
		a.addString(toKey, k.redactSubject(e.To))
	case trace.StreamExportType:
		name = "stream_import"
		a.addString(accountKey, e.Account)
		a.addString(toKey, k.redactSubject(e.To))
	case trace.EgressType:
		name = k.addReceiver(&a, e)
	}
	return &tracepb.Span_Event{TimeUnixNano: eventUnixNano(m, e), Name: name, Attributes: a.list}
}

// addReceiver adds the attributes that describe the receiver of the egress e. It returns the name for the span event:
// "deliver" or "forward".
func (k *Maker) addReceiver(a *attributes, e *trace.Event) string {
	name := "deliver"
	if e.Kind == trace.Client {
		if !k.RedactNames {
			a.addString(clientNameKey, e.Name)
		}
		a.addString(subscriptionKey, k.redactSubject(e.Subscription))
		a.addString(accountKey, e.Account)
		a.addString(clientIDKey, strconv.FormatUint(e.CID, 10))
		a.addString(groupKey, e.Queue)
		k.addMQTT(a, e.MQTT)
	} else {
		name = "forward"
		a.addString(linkKey, e.Kind.String())
		a.addString(peerKey, e.Name)
		a.addString(hopKey, e.Hop)
	}
	a.addString(errorKey, findFault(e).kind)
	return name
}

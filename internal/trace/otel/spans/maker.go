package spans

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/trace"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

// Attribute keys: first the keys from OpenTelemetry's semantic conventions for messaging, then midge's own keys under
// messaging.nats. [O-25] [O-26]
const (
	systemKey      = "messaging.system"
	operationKey   = "messaging.operation.name"
	destinationKey = "messaging.destination.name"
	temporaryKey   = "messaging.destination.temporary"
	sizeKey        = "messaging.message.envelope.size"
	messageIDKey   = "messaging.message.id"
	clientIDKey    = "messaging.client.id"
	groupKey       = "messaging.consumer.group.name"
	errorKey       = "error.type"

	accountKey      = "messaging.nats.account"
	streamKey       = "messaging.nats.stream"
	ingressKey      = "messaging.nats.ingress"
	clientNameKey   = "messaging.nats.client.name"
	peerKey         = "messaging.nats.peer" // name of the previous or next server
	deliveriesKey   = "messaging.nats.deliveries"
	forwardsKey     = "messaging.nats.forwards"
	noInterestKey   = "messaging.nats.no_interest"
	duplicateKey    = "messaging.nats.duplicate"
	fromKey         = "messaging.nats.from" // subject before a service import
	toKey           = "messaging.nats.to"   // subject after a mapping, import or republish
	subscriptionKey = "messaging.nats.subscription"
	linkKey         = "messaging.nats.link" // kind of connection that a message is forwarded over
	hopKey          = "messaging.nats.hop"
	consumerKey     = "messaging.nats.consumer"
	streamSeqKey    = "messaging.nats.stream_seq"
	settledKey      = "messaging.nats.settled"  // how a delivery ended, such as ack or timeout
	responseKey     = "messaging.nats.response" // the message is the response to a traced request
	clientServerKey = "messaging.nats.client.server"
	deliveryWaitKey = "messaging.nats.wait.delivery_ns" // from storing to the first delivery
	reasonKey       = "messaging.nats.reason"           // why a message was removed, or is no longer followed
	serviceTimeKey  = "messaging.nats.service_time_ns"
)

// Span flags that say whether the parent span is in another process. They use the bits above the eight W3C trace
// flags. [O-28]
const (
	parentIsLocal  = 0x100
	parentIsRemote = 0x300
)

// maxStreamSpans limits the number of stream spans built from one trace message. The subjects of a server's streams do
// not overlap, so a trace message with more than a few stream events is forged.
const maxStreamSpans = 128

// Maker builds spans from trace messages. Its exported fields must be set before its first use. It is not safe for
// concurrent use.
type Maker struct {
	// Version is midge's version.
	Version string

	// Service, if not empty, is used as the service.name attribute of every server. [O-29]
	Service string

	// Attributes are extra resource attributes for every server, such as the name of the deployment environment.
	Attributes map[string]string

	// Host is the host name to report for the server. It is empty if the server's host is not known.
	Host string

	// RedactSubjects keeps only the first token of every subject. RedactNames omits client names. [O-39]
	RedactSubjects, RedactNames bool

	resources map[serverKey]*resource
}

// Spans builds the spans of a trace message: the server's span, and a child span for each stream. It returns an error
// if a timestamp is out of range, which happens only in forged messages. The spans of all messages from one server
// share one resource.
func (k *Maker) Spans(m *trace.Message, ids IDs) (*tracepb.ResourceSpans, error) {
	if err := checkTimes(m); err != nil {
		return nil, err
	}
	made := []*tracepb.Span{k.serverSpan(m, &ids)}
	for i := range m.Events {
		if m.Events[i].Type == trace.JetStreamType && len(made) <= maxStreamSpans {
			made = append(made, k.streamSpan(m, i, &ids))
		}
	}
	return k.resourceOf(&m.Server).wrapSpans(made), nil
}

// checkTimes returns an error if the time of an event cannot be represented as a positive int64 of Unix nanoseconds.
func checkTimes(m *trace.Message) error {
	first, last := time.Unix(1, 0), time.Unix(0, math.MaxInt64)
	for i := range m.Events {
		if t := m.Events[i].Time; t.Before(first) || t.After(last) {
			return fmt.Errorf("trace message: no span can have the time %v", t)
		}
	}
	return nil
}

// eventUnixNano returns the time of e in Unix nanoseconds, clamped so that it is not earlier than the ingress. [O-24]
func eventUnixNano(m *trace.Message, e *trace.Event) uint64 {
	return uint64(max(e.Time.UnixNano(), m.Ingress().Time.UnixNano()))
}

// serverSpan builds the span that covers the server's handling of the message. It is the parent of the stream spans.
// [O-23]
func (k *Maker) serverSpan(m *trace.Message, ids *IDs) *tracepb.Span {
	in := m.Ingress()
	s := k.newSpan(m, ids.Span, ids.Parent)
	operation := "route"
	if isTraceOnly(m) {
		operation = "probe"
	}
	s.Name = operation
	if m.IsOpaque() {
		s.Name = operation + " " + sanitizeText(m.Server.Cluster)
	} else if m.Server.Name != m.Server.ID {
		s.Name = strings.TrimSpace(operation + " " + sanitizeText(m.Server.Name))
	}
	if s.ParentSpanId != nil {
		s.Flags |= parentIsRemote
	} else {
		s.Flags |= parentIsLocal
	}
	for i := range m.Events {
		s.EndTimeUnixNano = max(s.EndTimeUnixNano, eventUnixNano(m, &m.Events[i]))
	}

	a := k.newAttributes(operation, in.Subject)
	a.addFlag(temporaryKey, strings.HasPrefix(in.Subject, "_INBOX.") || strings.HasPrefix(in.Subject, "_R_."))
	a.addInt(sizeKey, int64(m.Request.Size))
	k.addMessageID(&a, msgIDHeader(m), "")
	a.addString(accountKey, in.Account)
	a.addString(ingressKey, in.Kind.String())
	k.addSender(&a, in)
	k.addMQTT(&a, in.MQTT)
	a.addFlag(responseKey, m.Response != nil)
	if m.Response != nil && m.Response.ServiceTime > 0 {
		a.addInt(serviceTimeKey, int64(m.Response.ServiceTime))
	}
	counted := countEgresses(m)
	// Beyond an import, the trace may not show the receivers. [O-8]
	if counted.deliveries > 0 || !counted.hasCrossedImport {
		a.addInt(deliveriesKey, counted.deliveries)
	}
	if counted.forwards > 0 || !counted.hasCrossedImport {
		a.addInt(forwardsKey, counted.forwards)
	}
	a.addFlag(noInterestKey, in.Kind == trace.Client && in.Error == "" && !counted.hasInterest && !m.IsOpaque())
	k.addFault(s, &a, serverFault(m))
	s.Attributes = a.list
	s.Events, s.DroppedEventsCount = k.makeEvents(m)
	return s
}

// addSender adds the attributes that identify the client or server that sent the message to this server.
func (k *Maker) addSender(a *attributes, in *trace.Event) {
	if in.Kind != trace.Client {
		a.addString(peerKey, in.Name)
		return
	}
	a.addString(clientIDKey, strconv.FormatUint(in.CID, 10))
	if !k.RedactNames {
		a.addString(clientNameKey, in.Name)
	}
}

// streamSpan builds the span for the JetStream event m.Events[event]. [O-23]
func (k *Maker) streamSpan(m *trace.Message, event int, ids *IDs) *tracepb.Span {
	e := &m.Events[event]
	context := ids.Span
	context.SpanID = ids.Stream(event)
	s := k.newSpan(m, context, ids.Span.SpanID)
	operation := "store"
	if isTraceOnly(m) {
		operation = "probe"
	}
	s.Name = strings.TrimSpace(operation + " " + sanitizeText(e.Stream))
	s.Flags |= parentIsLocal
	s.EndTimeUnixNano = eventUnixNano(m, e)

	fault := findFault(e)
	a := k.newAttributes(operation, cmp.Or(e.StoredSubject, m.Ingress().Subject))
	a.addString(accountKey, m.Ingress().Account)
	a.addString(streamKey, e.Stream)
	a.addFlag(noInterestKey, e.NoInterest)
	a.addFlag(duplicateKey, e.Duplicate || fault.isDuplicate)
	a.addStreamDetail(&e.StreamDetail)
	k.addMessageID(&a, msgIDHeader(m), messageIDOf(e.Stream, e.Seq))
	k.addFault(s, &a, fault)
	s.Attributes = a.list
	return s
}

// addMessageID adds the message's id: the one from its publisher if that may be shown, or else the one from its stream.
// [O-25]
func (k *Maker) addMessageID(a *attributes, fromPublisher, fromStream string) {
	if fromPublisher == "" || fromPublisher == trace.Redacted || k.RedactSubjects {
		a.addString(messageIDKey, fromStream)
		return
	}
	a.addString(messageIDKey, fromPublisher)
}

// msgIDHeader returns the Nats-Msg-Id of the traced message, or "".
func msgIDHeader(m *trace.Message) string {
	if values := m.Request.Header["Nats-Msg-Id"]; len(values) > 0 && values[0] != trace.Redacted {
		return values[0]
	}
	return ""
}

// messageIDOf returns the id of a stored message that has none of its own, or "" if seq is 0.
func messageIDOf(stream string, seq uint64) string {
	if seq == 0 {
		return ""
	}
	return stream + ":" + strconv.FormatUint(seq, 10)
}

// newSpan returns a span with the fields that are common to all spans of a trace message.
func (k *Maker) newSpan(m *trace.Message, c trace.SpanContext, parent trace.SpanID) *tracepb.Span {
	s := &tracepb.Span{
		TraceId:           c.TraceID[:],
		SpanId:            c.SpanID[:],
		TraceState:        traceState(&m.Request),
		Flags:             uint32(c.Flags),
		Kind:              tracepb.Span_SPAN_KIND_INTERNAL,
		StartTimeUnixNano: eventUnixNano(m, m.Ingress()),
	}
	if parent != (trace.SpanID{}) {
		s.ParentSpanId = parent[:]
	}
	return s
}

// addFault adds the error.type attribute for f, and sets the span's status to ERROR if f is a failure. [O-27]
func (k *Maker) addFault(s *tracepb.Span, a *attributes, f fault) {
	a.addString(errorKey, f.kind)
	if !f.isFailure {
		return
	}
	s.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
	if !k.RedactSubjects {
		s.Status.Message = sanitizeText(f.text)
	}
}

// isTraceOnly reports whether the message is trace-only: its headers ask servers to trace it without delivering it.
// [O-7]
func isTraceOnly(m *trace.Message) bool {
	only := m.Request.Header[trace.OnlyHeader]
	return len(only) > 0 && trace.IsYes(only[0]) && len(m.Request.Header[trace.DestHeader]) > 0
}

// egressCounts holds the number of clients that a message was delivered to, and the number of servers that it was
// forwarded to.
type egressCounts struct {
	deliveries, forwards int64
	hasInterest          bool // some subscriber, stream, MQTT store or import matched the message
	hasCrossedImport     bool
}

func countEgresses(m *trace.Message) (c egressCounts) {
	c.hasInterest = len(m.Ingress().MQTT.Stores()) > 0
	for i := range m.Events {
		e := &m.Events[i]
		switch e.Type {
		case trace.JetStreamType:
			c.hasInterest = true
		case trace.ServiceImportType, trace.StreamExportType:
			c.hasInterest, c.hasCrossedImport = true, true
		case trace.EgressType:
			c.hasInterest = true
			if findFault(e).kind != "" {
				continue
			}
			if e.Kind == trace.Client {
				c.deliveries++
			} else {
				c.forwards++
			}
		}
	}
	return c
}

// attributes collects the attributes of a span or span event. Empty strings and false booleans are left out. [O-25]
type attributes struct{ list []*commonpb.KeyValue }

// newAttributes returns those with which each span begins.
func (k *Maker) newAttributes(operation, subject string) (a attributes) {
	a.addString(systemKey, "nats")
	a.addString(operationKey, operation)
	a.addString(destinationKey, k.redactSubject(subject))
	return a
}

func (a *attributes) addString(key, value string) {
	if value != "" {
		a.add(key, &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: sanitizeText(value)}})
	}
}

func (a *attributes) addInt(key string, value int64) {
	a.add(key, &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: value}})
}

func (a *attributes) addFlag(key string, value bool) {
	if value {
		a.add(key, &commonpb.AnyValue{Value: &commonpb.AnyValue_BoolValue{BoolValue: true}})
	}
}

func (a *attributes) add(key string, value *commonpb.AnyValue) {
	a.list = append(a.list, &commonpb.KeyValue{Key: key, Value: value})
}

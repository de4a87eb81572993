package core

// This file exchanges envelopes with servers that do not announce them. Up to release e9111b00, midge sends each part of an
// envelope as a queue group name of its own, a mark. nats-server sends nothing. The file is on the hot path of message
// handling.
//
//	$_O, $_A, $_F, $_S, $_E                                      an intent
//	$_@<role><position in base64>                                a stream position
//	$_TRACE:D:<view>:<c, if a client sent it>:<inbox>:<id>:<hop>:<parent span>
//	$_TRACE:W:full::<inbox>:<id>:<hop>:
//	$_TRACE:R:<id>                                               an entry in the sandbox's record

import (
	"encoding/base64"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace"
)

const (
	positionPrefix    = "$_@"
	positionMarkBytes = len(positionPrefix) + 1 + positionBytes/3*4

	traceMarkPrefix  = "$_TRACE:"
	domainMarkPrefix = traceMarkPrefix + "D:"
	watchMarkPrefix  = traceMarkPrefix + "W:"
	recordMarkPrefix = traceMarkPrefix + "R:"

	markFields = 6  // number of fields after the prefix of a traceMark; additional fields are ignored
	markBase   = 36 // numbers in a mark are written in this base
)

// intentMarks has the marks of the intents. An intent without one is sent as intentPeer.
var intentMarks = [intentCount]string{
	IntentUserSubject: "$_O", IntentAPIResponse: "$_A", IntentFlowControl: "$_F", IntentSourcing: "$_S", intentRemoteEvent: "$_E",
	intentStateResponse: "$_O", IntentConfigured: "$_O",
}

func isPositionMark(name []byte) bool {
	return len(name) == positionMarkBytes && subject.HasPrefix(name, positionPrefix)
}

// isTraceMark reports whether a queue group name would be decoded as a traceMark. A real queue group with such a name
// is never listed in a message to another server, because a subscriber could otherwise forge tracing state.
func isTraceMark[S subject.Bytes](name S) bool {
	return len(name) > len(traceMarkPrefix) && string(name[:len(traceMarkPrefix)]) == traceMarkPrefix
}

// addMarks adds the marks for e to the queue group names of t. Trace marks are only set for a server that understands them.
func (t *linkTarget) addMarks(e *envelope) {
	if e.recordID != 0 {
		t.addQueue(recordMarkPrefix + strconv.FormatUint(e.recordID, markBase))
	}
	if e.watch != nil {
		t.addQueue(e.watch.encode(watchMarkPrefix))
	}
	if e.domain != nil {
		t.addQueue(e.domain.encode(domainMarkPrefix))
	}
	if t.conn.envelopeFormat.Load() == formatNone {
		return
	}
	if mark := intentMarks[e.intent]; mark != "" {
		t.addQueue(mark)
	}
	if e.role != noPosition {
		t.addQueue(positionPrefix)
		name := &t.queues[len(t.queues)-1]
		*name = base64.RawURLEncoding.AppendEncode(append(*name, byte(e.role)), e.position.appendBytes(make([]byte, 0, positionBytes)))
	}
}

func (k *traceMark) encode(prefix string) string {
	client := ""
	if k.fromClient {
		client = "c"
	}
	return prefix + k.view.String() + ":" + client + ":" + k.inbox + ":" + strconv.FormatUint(k.id, markBase) + ":" + k.hop + ":" + k.parent
}

// decodeMarks returns the envelope that the marks among a message's queue group names stand for.
func decodeMarks(names [][]byte) (e envelope) {
	for _, name := range names {
		switch {
		case !subject.HasPrefix(name, "$_"):
		case isPositionMark(name):
			var b [positionBytes]byte
			n, err := base64.RawURLEncoding.Decode(b[:], name[len(positionPrefix)+1:])
			if role := positionRole(name[len(positionPrefix)]); err == nil && n == len(b) && role.isValid() {
				e.role, e.position = role, positionFromBytes(b[:])
			}
		case subject.HasPrefix(name, domainMarkPrefix):
			e.domain = parseTraceMark(name[len(domainMarkPrefix):])
		case subject.HasPrefix(name, watchMarkPrefix):
			e.watch = parseTraceMark(name[len(watchMarkPrefix):])
		case subject.HasPrefix(name, recordMarkPrefix):
			if id, err := strconv.ParseUint(string(name[len(recordMarkPrefix):]), markBase, 64); err == nil {
				e.recordID = id
			}
		default:
			for intent := IntentUserSubject; intent < IntentServer; intent++ {
				if string(name) == intentMarks[intent] {
					e.intent = intent
				}
			}
		}
	}
	return e
}

// parseTraceMark parses the fields of a mark. It returns nil if they are not valid.
func parseTraceMark(text []byte) *traceMark {
	f := strings.SplitN(string(text), ":", markFields+1)
	if len(f) < markFields {
		return nil
	}
	view, known := trace.ParseView(f[0])
	id, err := strconv.ParseUint(f[3], markBase, 64)
	k := &traceMark{view: view, fromClient: f[1] == "c", inbox: f[2], id: id, hop: f[4], parent: f[5]}
	if !known || err != nil || !k.isValid() {
		return nil
	}
	return k
}

// inferConfiguredIntent gives a message with the mark of IntentUserSubject the intent IntentConfigured, if the link c that it
// has arrived on has no envelopes. The other server has one mark for both, and the output of its streams has to keep working.
func (c *Conn) inferConfiguredIntent(m *Msg) {
	if c.envelopeFormat.Load() != formatEnvelope {
		m.intent = m.intent.ForConfiguredSubject()
	}
}

// inferStateIntent sets the intent of a message about an account's state, whose subject has the given class, if the link c
// that it has arrived on has no envelopes. The other server does not say whether it made the message or one of its clients
// did. Its devices have to keep working, so the message counts as the server's unless that is ruled out.
func (c *Conn) inferStateIntent(m *Msg, class reserved.Class) {
	format, isUnmarked := c.envelopeFormat.Load(), m.intent == intentPeer
	if format == formatEnvelope {
		return
	}
	switch class {
	case reserved.State, reserved.StateFlowControl:
		if isUnmarked {
			m.intent = IntentState
		}
	case reserved.Announcement:
		if isUnmarked && format == formatMarks {
			m.intent = IntentState
		}
	case reserved.StateResponse:
		// An older midge marks the output of its own streams, but not what it passes on for a nats-server.
		isFirstHand := format == formatMarks && c.Kind().IsRoute() && len(m.Origin) == 0 && c.broker.gateways == nil
		if !isUnmarked || !isFirstHand {
			m.intent = intentStateResponse
		}
	}
}

package server

// This file has the types into which programs decode trace messages, under the names that they have in nats-server.
// They have only what both servers report. Package trace reads midge's additions too. [E-11]

import (
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/trace"
)

// The headers of a traced message.
const (
	MsgTraceDest          = trace.DestHeader
	MsgTraceOnly          = trace.OnlyHeader
	MsgTraceHop           = trace.HopHeader
	MsgTraceOriginAccount = trace.OriginAccountHeader
)

// The kinds of connection. Only CLIENT, ROUTER, GATEWAY and LEAF occur in trace events.
const (
	CLIENT    = int(trace.Client)
	ROUTER    = int(trace.Route)
	GATEWAY   = int(trace.Gateway)
	SYSTEM    = int(trace.System)
	LEAF      = int(trace.Leaf)
	JETSTREAM = int(trace.JetStream)
	ACCOUNT   = int(trace.Account)
)

// MsgTraceType is the type of a trace event.
type MsgTraceType = trace.EventType

// The types of trace events.
const (
	MsgTraceIngressType        = trace.InType
	MsgTraceSubjectMappingType = trace.MappingType
	MsgTraceStreamExportType   = trace.StreamExportType
	MsgTraceServiceImportType  = trace.ServiceImportType
	MsgTraceJetStreamType      = trace.JetStreamType
	MsgTraceEgressType         = trace.EgressType
)

// MsgTraceEvent is a trace message: what one server has done with a traced message. Decode it with package
// encoding/json.
type MsgTraceEvent struct {
	Server  ServerInfo      `json:"server"`
	Request MsgTraceRequest `json:"request"`
	Hops    int             `json:"hops,omitempty"` // the number of attempts to forward the message to another server
	Events  MsgTraceEvents  `json:"events"`
}

// MsgTraceRequest describes the traced message as the server received it.
type MsgTraceRequest struct {
	Header  map[string][]string `json:"header,omitempty"`
	MsgSize int                 `json:"msgsize,omitempty"` // bytes of the headers and the payload
}

// MsgTraceEvents lists events in the order in which the server recorded them.
type MsgTraceEvents []MsgTrace

// MsgTrace is one event: a pointer to one of the types that embed MsgTraceBase.
type MsgTrace interface{ isTraceEvent() }

// MsgTraceBase has the fields of every event.
type MsgTraceBase struct {
	Type      MsgTraceType `json:"type"`
	Timestamp time.Time    `json:"ts"`
}

func (MsgTraceBase) isTraceEvent() {}

// MsgTraceIngress says on which connection the message has arrived. [trace.md 5.1]
type MsgTraceIngress struct {
	MsgTraceBase
	Kind    int    `json:"kind"`
	CID     uint64 `json:"cid"`
	Name    string `json:"name,omitempty"`
	Account string `json:"acc"`
	Subject string `json:"subj"`
	Error   string `json:"error,omitempty"`
}

// MsgTraceSubjectMapping says that a mapping of the account has matched. [trace.md 5.2]
type MsgTraceSubjectMapping struct {
	MsgTraceBase
	MappedTo string `json:"to"`
}

// MsgTraceStreamExport says that the message has entered an account through a stream import. [trace.md 5.3]
type MsgTraceStreamExport struct {
	MsgTraceBase
	Account string `json:"acc"`
	To      string `json:"to"`
}

// MsgTraceServiceImport says that the message has entered an account through a service import. [trace.md 5.4]
type MsgTraceServiceImport struct {
	MsgTraceBase
	Account string `json:"acc"`
	From    string `json:"from"`
	To      string `json:"to"`
}

// MsgTraceJetStream describes what a stream has done with the message. [trace.md 5.5]
type MsgTraceJetStream struct {
	MsgTraceBase
	Stream     string `json:"stream"`
	Subject    string `json:"subject,omitempty"`
	NoInterest bool   `json:"nointerest,omitempty"`
	Error      string `json:"error,omitempty"`
}

// MsgTraceEgress says that the message was sent on a connection, or why it was not. [trace.md 5.6]
type MsgTraceEgress struct {
	MsgTraceBase
	Kind         int    `json:"kind"`
	CID          uint64 `json:"cid"`
	Name         string `json:"name,omitempty"`
	Hop          string `json:"hop,omitempty"`
	Account      string `json:"acc,omitempty"`
	Subscription string `json:"sub,omitempty"`
	Queue        string `json:"queue,omitempty"`
	Error        string `json:"error,omitempty"`

	// Link is for programs that join trace messages: that of the server which this egress has reached. Decoding leaves
	// it nil.
	Link *MsgTraceEvent `json:"-"`
}

// UnmarshalJSON decodes each event into the type that it names. It skips events of an unknown type. [T-57]
func (events *MsgTraceEvents) UnmarshalJSON(data []byte) error {
	var texts []json.RawMessage
	if err := json.Unmarshal(data, &texts); err != nil {
		return err
	}
	var decoded MsgTraceEvents
	for _, text := range texts {
		var base MsgTraceBase
		if err := json.Unmarshal(text, &base); err != nil {
			return err
		}
		e := newTraceEvent(base.Type)
		if e == nil {
			continue
		}
		if err := json.Unmarshal(text, e); err != nil {
			return err
		}
		decoded = append(decoded, e)
	}
	*events = decoded
	return nil
}

// newTraceEvent returns an empty event of the given type, or nil if the type is unknown.
func newTraceEvent(t MsgTraceType) MsgTrace {
	switch t {
	case MsgTraceIngressType:
		return new(MsgTraceIngress)
	case MsgTraceSubjectMappingType:
		return new(MsgTraceSubjectMapping)
	case MsgTraceStreamExportType:
		return new(MsgTraceStreamExport)
	case MsgTraceServiceImportType:
		return new(MsgTraceServiceImport)
	case MsgTraceJetStreamType:
		return new(MsgTraceJetStream)
	case MsgTraceEgressType:
		return new(MsgTraceEgress)
	}
	return nil
}

// Ingress returns the ingress event, or nil.
func (m *MsgTraceEvent) Ingress() *MsgTraceIngress { return firstEvent[*MsgTraceIngress](m) }

// SubjectMapping returns the event of the subject mapping, or nil.
func (m *MsgTraceEvent) SubjectMapping() *MsgTraceSubjectMapping {
	return firstEvent[*MsgTraceSubjectMapping](m)
}

// StreamExports returns the events of stream imports.
func (m *MsgTraceEvent) StreamExports() []*MsgTraceStreamExport {
	return allEvents[*MsgTraceStreamExport](m)
}

// ServiceImports returns the events of service imports.
func (m *MsgTraceEvent) ServiceImports() []*MsgTraceServiceImport {
	return allEvents[*MsgTraceServiceImport](m)
}

// JetStream returns the event of the first stream, or nil.
func (m *MsgTraceEvent) JetStream() *MsgTraceJetStream { return firstEvent[*MsgTraceJetStream](m) }

// Egresses returns the egress events.
func (m *MsgTraceEvent) Egresses() []*MsgTraceEgress { return allEvents[*MsgTraceEgress](m) }

func allEvents[T MsgTrace](m *MsgTraceEvent) (found []T) {
	for _, e := range m.Events {
		if e, ok := e.(T); ok {
			found = append(found, e)
		}
	}
	return found
}

func firstEvent[T MsgTrace](m *MsgTraceEvent) (first T) {
	if found := allEvents[T](m); len(found) > 0 {
		return found[0]
	}
	return first
}

package trace

import "time"

// Message returns the trace message as [Parse] would return it, but without going through JSON. The server's sequence
// number and time are not set, because they are assigned only on publication. Message does not modify the recorder.
// JetStream events always have their [StreamDetail], because spans are built from the result.
func (r *Recorder) Message(s *Server) *Message {
	m := &Message{
		Server:  s.Info(),
		Request: Request{Header: r.headers.toMap(), Size: r.size},
		Hops:    r.hops,
		Midge:   r.identifiesAsMidge(s),
		Events:  make([]Event, len(r.events)),
	}
	for i := range r.events {
		m.Events[i] = r.events[i].toEvent(r.start)
	}
	m.Events[0].Fault = r.fault
	m.AwaitsResponse = r.awaitsResponse
	m.Response = r.response
	if r.export != nil {
		m.Span = string(r.export.appendSpanContext(nil))
	}
	return m
}

// Info returns the server's description in the form that a parsed trace message contains.
func (s *Server) Info() ServerInfo {
	return ServerInfo{
		Name: s.Name, Host: s.Host, ID: s.ID, Cluster: s.Cluster, Domain: s.Domain, Version: s.Version,
		Tags: s.Tags, Metadata: s.Metadata, FeatureFlags: s.FeatureFlags, JetStream: s.JetStream, Flags: s.Flags,
	}
}

// toMap returns the values in the header block keyed by header name, or nil if there are none.
func (h *Headers) toMap() map[string][]string {
	var all map[string][]string
	for p := (headerIterator[string]{h.block}); ; {
		name, value, ok := p.next()
		if !ok {
			return all
		}
		if all == nil {
			all = make(map[string][]string)
		}
		all[name] = append(all[name], value)
	}
}

// eventTypes maps each internal event type to the exported EventType.
var eventTypes = [...]EventType{
	ingressEvent: InType, mappingEvent: MappingType, streamExportEvent: StreamExportType,
	serviceImportEvent: ServiceImportType, jetStreamEvent: JetStreamType, egressEvent: EgressType,
}

// toEvent converts a recorded event to the exported Event type. start is the time of the message's ingress.
func (e *event) toEvent(start time.Time) Event {
	read := Event{
		Type: eventTypes[e.typ], Time: start.Add(e.sinceIngress), Kind: e.connKind, CID: e.cid, Name: e.name,
		Account: e.account, From: e.from, To: e.to, Hop: e.hop, Queue: e.queue, Error: e.errorText, MQTT: e.mqtt,
	}
	switch e.typ {
	case ingressEvent:
		read.Subject = e.subject
	case egressEvent:
		read.Subscription = e.subject
	case jetStreamEvent:
		out := e.stream.outcomeOrDefault(e.sinceIngress)
		read.Time = start.Add(out.sinceIngress)
		read.Name = ""
		read.Stream = e.name
		read.StoredSubject = out.Subject
		read.NoInterest = out.NoInterest
		read.Error = out.Error
		read.StreamDetail = out.StreamDetail
	}
	return read
}

// Memory returns the approximate number of bytes of memory that the recorder uses.
func (r *Recorder) Memory() int {
	const recorderBytes, eventBytes = 512, 256
	n := recorderBytes + len(r.headers.block) + len(r.ingress.Subject) + len(r.events)*eventBytes
	for i := range r.events {
		n += r.events[i].mqtt.memoryBytes()
	}
	return n
}

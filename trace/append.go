package trace

import (
	"cmp"
	"slices"
	"strconv"
	"time"
)

// Append appends the trace message to dst as JSON. seq is the server's next sequence number, and now is the time of
// publication. The encoder is handwritten because it runs for every traced message; its output is identical to that
// of encoding/json. Append does not modify the recorder. [trace.md 3]
func (r *Recorder) Append(dst []byte, s *Server, seq uint64, now time.Time) []byte {
	dst = append(dst, `{"server":`...)
	dst = s.AppendJSON(dst, seq, now)
	dst = append(dst, `,"request":{`...)
	dst = r.appendRequest(dst)
	dst = append(dst, '}')
	if r.hops > 0 {
		dst = append(dst, `,"hops":`...)
		dst = strconv.AppendInt(dst, int64(r.hops), 10)
	}
	dst = append(dst, `,"events":[`...)
	start := r.start.Local()
	for i := range r.events {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = r.appendEvent(dst, &r.events[i], start)
	}
	dst = append(dst, ']')
	if r.identifiesAsMidge(s) {
		dst = append(dst, `,"midge":true`...)
	}
	dst = r.appendResponse(dst)
	if r.export != nil {
		dst = r.export.appendSpan(dst)
	}
	return append(dst, '}')
}

// identifiesAsMidge returns the value of [Message.Midge], which identifies the server as midge if the traced message
// asked for details. It is false if s has no id, which means that s stands for a tracing domain that hides its servers.
func (r *Recorder) identifiesAsMidge(s *Server) bool { return r.headers.Detail && s.ID != "" }

// appendRequest appends the members of the JSON object "request", which describes the traced message. [T-20]
func (r *Recorder) appendRequest(dst []byte) []byte {
	start := len(dst)
	dst = appendHeader(dst, r.headers.block)
	if r.size != 0 {
		if len(dst) > start {
			dst = append(dst, ',')
		}
		dst = append(dst, `"msgsize":`...)
		dst = strconv.AppendInt(dst, int64(r.size), 10)
	}
	return dst
}

type headerPair struct{ name, value string }

// appendHeader appends the "header" member with all name-value pairs of a header block. Names are sorted, and the
// values of one name keep their order. It appends nothing if the block has no pairs.
func appendHeader(dst []byte, block string) []byte {
	var few [16]headerPair
	list := few[:0]
	for p := (headerIterator[string]{block}); ; {
		name, value, ok := p.next()
		if !ok {
			break
		}
		list = append(list, headerPair{name, value})
	}
	if len(list) == 0 {
		return dst
	}
	sortPairs(list)
	dst = append(dst, `"header":{`...)
	for i, p := range list {
		if i > 0 && list[i-1].name == p.name {
			dst = append(dst, ',')
		} else {
			if i > 0 {
				dst = append(dst, ']')
			}
			dst = append(appendKey(dst, i, p.name), '[')
		}
		dst = appendString(dst, p.value)
	}
	return append(dst, `]}`...)
}

// sortPairs sorts list by name, stably. It uses insertion sort for short lists, because most header blocks have only
// a few lines and the overhead of the standard library's sort would dominate.
func sortPairs(list []headerPair) {
	if len(list) > 16 {
		slices.SortStableFunc(list, func(a, b headerPair) int { return cmp.Compare(a.name, b.name) })
		return
	}
	for i := 1; i < len(list); i++ {
		p, at := list[i], i
		for ; at > 0 && p.name < list[at-1].name; at-- {
			list[at] = list[at-1]
		}
		list[at] = p
	}
}

// appendEvent appends one event as JSON. The tables in trace.md 5 specify the order of the keys and which keys are
// omitted. [T-19]
func (r *Recorder) appendEvent(dst []byte, e *event, start time.Time) []byte {
	switch e.typ {
	case ingressEvent:
		dst = appendEventTime(append(dst, `{"type":"in","ts":"`...), start.Add(e.sinceIngress))
		dst = appendConn(dst, e)
		dst = appendString(append(dst, `,"acc":`...), e.account)
		dst = appendString(append(dst, `,"subj":`...), e.subject)
		dst = appendStringIfSet(dst, `,"fault":`, r.fault)
		dst = appendStringIfSet(dst, `,"error":`, e.errorText)
	case mappingEvent:
		dst = appendEventTime(append(dst, `{"type":"sm","ts":"`...), start.Add(e.sinceIngress))
		dst = appendString(append(dst, `,"to":`...), e.to)
		if e.isDropped {
			dst = append(dst, `,"dropped":true`...)
		}
	case streamExportEvent:
		dst = appendEventTime(append(dst, `{"type":"se","ts":"`...), start.Add(e.sinceIngress))
		dst = appendString(append(dst, `,"acc":`...), e.account)
		dst = appendString(append(dst, `,"to":`...), e.to)
	case serviceImportEvent:
		dst = appendEventTime(append(dst, `{"type":"si","ts":"`...), start.Add(e.sinceIngress))
		dst = appendString(append(dst, `,"acc":`...), e.account)
		dst = appendString(append(dst, `,"from":`...), e.from)
		dst = appendString(append(dst, `,"to":`...), e.to)
	case jetStreamEvent:
		dst = appendJetStream(dst, e, start, r.headers.Detail)
	case egressEvent:
		dst = appendEgress(dst, e, start)
	}
	return append(e.mqtt.appendJSONField(e.rule.appendJSONFields(dst)), '}')
}

func appendEgress(dst []byte, e *event, start time.Time) []byte {
	dst = appendEventTime(append(dst, `{"type":"eg","ts":"`...), start.Add(e.sinceIngress))
	dst = appendConn(dst, e)
	dst = appendStringIfSet(dst, `,"hop":`, e.hop)
	dst = appendStringIfSet(dst, `,"acc":`, e.account)
	dst = appendStringIfSet(dst, `,"sub":`, e.subject)
	dst = appendStringIfSet(dst, `,"queue":`, e.queue)
	return e.responder.appendJSONField(appendStringIfSet(dst, `,"error":`, e.errorText))
}

// appendConn appends the JSON members that identify the connection of an ingress or egress event.
func appendConn(dst []byte, e *event) []byte {
	dst = strconv.AppendInt(append(dst, `,"kind":`...), int64(e.connKind), 10)
	dst = strconv.AppendUint(append(dst, `,"cid":`...), e.cid, 10)
	return appendStringIfSet(dst, `,"name":`, e.name)
}

package spans

import (
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/trace"
)

// IDs holds the ids for the spans of one trace message, and the id of the server span's parent.
type IDs struct {
	// Span holds the trace id, span id and trace flags of the server's own span.
	Span trace.SpanContext

	// Parent is the id of the parent span, which belongs to an upstream server or to the publisher. It is zero if the
	// trace begins on this server.
	Parent trace.SpanID

	// Stream returns the span id for the JetStream event with the given index.
	Stream func(event int) trace.SpanID
}

// generationLifetime is how long a Registry adds span ids to one set before it starts a new one. That is ample, because
// the trace messages of one published message arrive within a second of each other. [O-20]
const generationLifetime = time.Minute

// maxGenerationSize limits how many span ids, and how many forwards between servers, a Registry records in one
// generation. At either limit, the Registry starts a new generation early and forgets the oldest. Span ids still remain
// unique, but the spans of identical messages may get each other's parents.
const maxGenerationSize = 1 << 17

// Registry chooses the ids and parents of servers' spans. It remembers earlier trace messages for two reasons. [O-20]
// [O-21]
//
// First, ids derived from the message alone can collide. This happens for identical messages published under the same
// span, and for servers downstream of a server that is too old to assign hop ids. Second, if a server's trace message
// is missing, the span of the next server needs a different parent.
//
// The zero value is ready for use. It is not safe for concurrent use.
type Registry struct {
	// SeesPartialTraces must be set if several exporters each receive only some of the trace messages. A trace message
	// that this registry has not seen is then assumed to have been exported by another exporter.
	SeesPartialTraces bool

	// The assigned ids are kept in two generations, so that the older generation can be dropped as a whole.
	current, older  registryGeneration
	generationStart time.Time // start of the current generation
}

// registryGeneration holds what a Registry has recorded during one period of about generationLifetime.
type registryGeneration struct {
	assignedIDs map[spanKey]bool

	// forwards lists, for each server that received a message, the spans of the servers that sent it there, oldest
	// first. One of these spans becomes the parent of the receiving server's span.
	forwards    map[forwardKey][]trace.SpanID
	numForwards int

	// lastForwards is like forwards, but ignores TracePosition.MessageKey and holds only the latest span. It is the
	// fallback for servers that redact headers: MessageKey is a hash of the headers, so it then differs between two
	// servers that handled the same message. [D-12]
	lastForwards map[forwardKey]forwardingSpan
}

// forwardingSpan is the span of a server that forwarded a message.
type forwardingSpan struct {
	id       trace.SpanID
	redacted bool // the server's trace message has redacted headers
}

// spanKey identifies a span across all traces.
type spanKey struct {
	trace trace.TraceID
	span  trace.SpanID
}

// forwardKey identifies the server that a message was forwarded to. It consists of that server's name and derived span
// id.
type forwardKey struct {
	spanKey
	server trace.SpanID // hash of the server's name
}

// hashServerName returns a hash of a server's name. Keys store the hash, because an attacker can make a name as long as
// a whole message.
func hashServerName(name string) trace.SpanID { return hashToSpanID([]string{name}) }

// AssignIDs returns the ids for the spans of a trace message, whose position is p. It returns false if the Registry has
// already seen it. Messages should be passed in the order of [CompareHopCount].
func (r *Registry) AssignIDs(m *trace.Message, p *TracePosition, now time.Time) (IDs, bool) {
	r.rotateGenerations(now)
	derived := p.ServerSpanID()
	parent, noted := r.takeForwardingSpan(forwardKey{spanKey{p.Trace, derived}, hashServerName(m.Server.Name)})
	if !noted {
		parent, noted = r.findParentDespiteRedaction(m, p)
	}
	if !noted {
		parent = r.nearestAncestor(p)
	}
	id := derived
	if r.isAssigned(spanKey{p.Trace, id}) {
		seq := m.Server.Seq
		if m.IsOpaque() {
			seq = uint64(m.Ingress().Time.UnixNano()) // an opaque domain reports no server id or sequence [D-6]
		}
		id = deriveSpanID("again", p.Trace.String(), id.String(), m.Server.ID, strconv.FormatUint(seq, 10))
		if r.isAssigned(spanKey{p.Trace, id}) {
			return IDs{}, false
		}
	}
	r.current.assignedIDs[spanKey{p.Trace, id}] = true
	r.recordForwards(m, p, id)
	return IDs{
		Span:   trace.SpanContext{TraceID: p.Trace, SpanID: id, Flags: p.Flags},
		Parent: parent,
		Stream: func(event int) trace.SpanID { return StreamSpanID(p.Trace, id, event) },
	}, true
}

// recordForwards records spanID as the parent span for each server that the message was forwarded to, according to the
// trace message m.
func (r *Registry) recordForwards(m *trace.Message, p *TracePosition, spanID trace.SpanID) {
	redacted := hasRedactedHeader(m)
	for i := range m.Events {
		e := &m.Events[i]
		if e.Type != trace.EgressType || !trace.IsPosition(e.Hop) || r.current.numForwards >= maxGenerationSize {
			continue
		}
		key := forwardKey{spanKey{p.Trace, p.spanIDAt(e.Hop)}, hashServerName(e.Name)}
		r.current.forwards[key] = append(r.current.forwards[key], spanID)
		r.current.numForwards++
		if len(r.current.lastForwards) < maxGenerationSize {
			r.current.lastForwards[wildcardForwardKey(p, e.Hop, e.Name)] = forwardingSpan{spanID, redacted}
		}
	}
}

// wildcardForwardKey returns the key in lastForwards for the server with the given hop id and name.
func wildcardForwardKey(p *TracePosition, hop, server string) forwardKey {
	return forwardKey{spanKey{p.Trace, p.HeaderSpan}, hashToSpanID([]string{hop, server})}
}

// findParentDespiteRedaction returns the span of the server that forwarded the message to m's server. It is the
// fallback for when redacted headers make the usual lookup fail, so it returns false unless one of the two servers
// redacts headers.
func (r *Registry) findParentDespiteRedaction(m *trace.Message, p *TracePosition) (trace.SpanID, bool) {
	key := wildcardForwardKey(p, p.Position, m.Server.Name)
	from, ok := r.current.lastForwards[key]
	if !ok {
		from, ok = r.older.lastForwards[key]
	}
	return from.id, ok && (from.redacted || hasRedactedHeader(m))
}

func hasRedactedHeader(m *trace.Message) bool {
	for _, values := range m.Request.Header {
		if slices.Contains(values, trace.Redacted) {
			return true
		}
	}
	return false
}

// takeForwardingSpan returns the span of the server that forwarded a message to the server identified by key, and
// removes that record. If several forwards match, it takes the oldest.
func (r *Registry) takeForwardingSpan(key forwardKey) (trace.SpanID, bool) {
	for _, g := range []*registryGeneration{&r.older, &r.current} {
		list := g.forwards[key]
		switch len(list) {
		case 0:
			continue
		case 1:
			delete(g.forwards, key)
		default:
			g.forwards[key] = list[1:]
		}
		g.numForwards--
		return list[0], true
	}
	return trace.SpanID{}, false
}

// nearestAncestor chooses the parent span for a server when no forward to that server was recorded. It returns the span
// of the nearest upstream server whose trace message r has seen, or else the span named in the message's headers. If
// r.SeesPartialTraces is set, it assumes that another exporter has seen the missing trace messages, and returns the
// span of the directly preceding server.
func (r *Registry) nearestAncestor(p *TracePosition) trace.SpanID {
	if r.SeesPartialTraces {
		return p.ParentSpanID()
	}
	for at := p.Position; at != trace.Origin; {
		at = parentPosition(at)
		if at == p.HeaderSpanPosition {
			break
		}
		if id := p.spanIDAt(at); r.isAssigned(spanKey{p.Trace, id}) {
			return id
		}
	}
	return p.HeaderSpan
}

func (r *Registry) isAssigned(key spanKey) bool {
	return r.current.assignedIDs[key] || r.older.assignedIDs[key]
}

// rotateGenerations forgets old span ids. When r.current is old or full, it becomes r.older, and a new generation
// starts.
func (r *Registry) rotateGenerations(now time.Time) {
	full := len(r.current.assignedIDs) >= maxGenerationSize || max(r.current.numForwards, len(r.current.lastForwards)) >= maxGenerationSize
	if r.current.assignedIDs != nil && !full && now.Sub(r.generationStart) < generationLifetime {
		return
	}
	r.older = r.current
	r.current = registryGeneration{
		assignedIDs: make(map[spanKey]bool), forwards: make(map[forwardKey][]trace.SpanID), lastForwards: make(map[forwardKey]forwardingSpan),
	}
	r.generationStart = now
}

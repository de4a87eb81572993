package spans

import (
	"strconv"
	"time"

	"github.com/midge-nats/midge/trace"
)

// IDs are the ids of the spans of one trace message, and their parent.
type IDs struct {
	// Span is the server's own span, with the flags of the trace.
	Span trace.SpanContext

	// Parent is the span above, on another server or the publisher's. It is zero
	// for a trace that begins here.
	Parent trace.SpanID

	// Stream returns the id of the span of a stream, by the index of its event.
	Stream func(event int) trace.SpanID
}

// memory is how long ids and notes are kept. Trace messages of one message arrive within a second of each
// other. [O-20]
const memory = time.Minute

// maxRemembered bounds the ids, and the notes, of one generation. Beyond it the older
// generation is dropped early. Ids stay unique then, but spans of equal messages may get
// each other's parents.
const maxRemembered = 1 << 17

// Register chooses the ids and parents of servers' spans. It remembers earlier trace messages
// for two reasons. Ids derived from a message alone would be the same for equal messages, such
// as three published under one span, and for servers behind one that is too old to number its
// copies. And if a trace message is missing, the next span needs another parent. [O-20] [O-21]
//
// Its zero value is ready for use. It is not safe for concurrent use.
type Register struct {
	// Shared is set if several exporters share the work: a trace message that this one
	// has not seen was exported by another.
	Shared bool

	// The ids that were chosen, in two generations: the older one is dropped as a
	// whole.
	current, older generation
	since          time.Time // start of the current generation
}

type generation struct {
	given map[spanKey]bool

	// notes holds who forwarded a copy, oldest first, by the derived id and the name
	// of the server that got it.
	notes map[noteKey][]trace.SpanID
	noted int
}

type spanKey struct {
	trace trace.TraceID
	span  trace.SpanID
}

type noteKey struct {
	spanKey
	server trace.SpanID // see shortName
}

// shortName returns a hash of a server's name, which an attacker can make as long as a message.
func shortName(name string) trace.SpanID { return hash([]string{name}) }

func newGeneration() generation {
	return generation{given: make(map[spanKey]bool), notes: make(map[noteKey][]trace.SpanID)}
}

// Enter returns the ids for the spans of a trace message. It returns false for a message
// without trace context, and for one that was entered before. Messages should be entered in
// the order of [ByPosition].
func (r *Register) Enter(m *trace.Message, now time.Time) (IDs, bool) {
	p, ok := FindPlace(m)
	if !ok {
		return IDs{}, false
	}
	return r.EnterAt(m, &p, now)
}

// EnterAt is Enter for a message whose place is known.
func (r *Register) EnterAt(m *trace.Message, p *Place, now time.Time) (IDs, bool) {
	r.dropOld(now)
	derived := p.Server()
	parent, noted := r.takeNote(noteKey{spanKey{p.Trace, derived}, shortName(m.Server.Name)})
	if !noted {
		parent = r.nearest(p)
	}
	id := derived
	if r.isGiven(spanKey{p.Trace, id}) {
		id = deriveID("again", p.Trace.String(), id.String(), m.Server.ID, strconv.FormatUint(m.Server.Seq, 10))
		if r.isGiven(spanKey{p.Trace, id}) {
			return IDs{}, false
		}
	}
	r.current.given[spanKey{p.Trace, id}] = true
	r.noteForwards(m, p, id)
	return IDs{
		Span:   trace.SpanContext{TraceID: p.Trace, SpanID: id, Flags: p.Flags},
		Parent: parent,
		Stream: func(event int) trace.SpanID { return StreamID(p.Trace, id, event) },
	}, true
}

// noteForwards remembers to whom the server forwarded copies.
func (r *Register) noteForwards(m *trace.Message, p *Place, id trace.SpanID) {
	for i := range m.Events {
		e := &m.Events[i]
		if e.Type != trace.EgressType || !trace.IsPosition(e.Hop) || r.current.noted >= maxRemembered {
			continue
		}
		key := noteKey{spanKey{p.Trace, p.at(e.Hop)}, shortName(e.Name)}
		r.current.notes[key] = append(r.current.notes[key], id)
		r.current.noted++
	}
}

// takeNote returns the oldest note for a server, and forgets it.
func (r *Register) takeNote(key noteKey) (trace.SpanID, bool) {
	for _, g := range []*generation{&r.older, &r.current} {
		list := g.notes[key]
		switch len(list) {
		case 0:
			continue
		case 1:
			delete(g.notes, key)
		default:
			g.notes[key] = list[1:]
		}
		g.noted--
		return list[0], true
	}
	return trace.SpanID{}, false
}

// nearest returns the nearest derived span above that exists, or else the anchor.
func (r *Register) nearest(p *Place) trace.SpanID {
	if r.Shared {
		return p.Parent()
	}
	for at := p.Position; at != trace.Origin; {
		if at = above(at); at == p.AnchorAt {
			break
		}
		if id := p.at(at); r.isGiven(spanKey{p.Trace, id}) {
			return id
		}
	}
	return p.Anchor
}

func (r *Register) isGiven(key spanKey) bool { return r.current.given[key] || r.older.given[key] }

// dropOld begins a new generation when the current one is old or full.
func (r *Register) dropOld(now time.Time) {
	full := len(r.current.given) >= maxRemembered || r.current.noted >= maxRemembered
	if r.current.given != nil && !full && now.Sub(r.since) < memory {
		return
	}
	r.older, r.current, r.since = r.current, newGeneration(), now
}

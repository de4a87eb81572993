package meter

// This file finds the flow of what a client publishes.

import (
	"bytes"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows"
)

// Match is what takes the messages on a subject.
type Match struct {
	Subscriptions []Subscription
	Declared      string // see flows.Pattern; its ids are not folded
	IsExact       bool
}

// lastSent spares a meter the search for subscriptions: within a batch if the subject is the same, and beyond
// exactPerSecond if its folded form is.
type lastSent struct {
	subject []byte
	flow    *Flow // nil if subject is not valid
	at      mono.Time

	numMatched int // in this second
	secondEnd  mono.Time
}

func (l *lastSent) isBusy(now mono.Time) bool {
	return l.numMatched >= exactPerSecond && now < l.secondEnd
}

// SentAgain is a fast Sent for the same subject as in its last call, and returns nil for any other. now is the time of
// the batch. m may be nil.
func (m *Meter) SentAgain(subj []byte, now mono.Time) *Flow {
	if m == nil {
		return nil
	}
	if l := &m.lastSent; l.flow != nil && (now == l.at || l.isBusy(now)) && bytes.Equal(subj, l.subject) {
		return l.flow
	}
	return nil
}

// SentAlike returns the flow that has the folded form of subj if the client is busy, and otherwise nil.
func (m *Meter) SentAlike(subj []byte, now mono.Time) *Flow {
	if !m.lastSent.isBusy(now) {
		return nil
	}
	var buf [flows.MaxPatternBytes]byte
	f := m.find(m.sent, flows.AppendPattern(buf[:0], subj))
	if f == nil || f.matching == 0 {
		return nil
	}
	m.rememberSent(subj, f, now)
	return f
}

// Dropped returns the flow of the messages on subj that nobody takes. It keeps their own form.
func (m *Meter) Dropped(subj []byte) *Flow {
	var buf [flows.MaxPatternBytes]byte
	return m.ensure(&m.sent, flows.AppendPattern(buf[:0], subj), true)
}

// Sent returns the flow of the messages that the client is about to publish to subj.
func (m *Meter) Sent(subj []byte, match *Match, now mono.Time) *Flow {
	l := &m.lastSent
	if now >= l.secondEnd {
		l.numMatched, l.secondEnd = 0, now.Add(time.Second)
	}
	l.numMatched++
	f := m.ensureSent(subj, match)
	f.creditInterest()
	f.matching = 0
	for i := range match.Subscriptions {
		if index := f.ensureSubscription(&match.Subscriptions[i]); index >= 0 {
			f.matching |= 1 << index
		}
	}
	m.rememberSent(subj, f, now)
	return f
}

func (m *Meter) rememberSent(subj []byte, f *Flow, now mono.Time) {
	if len(subj) <= flows.MaxPatternBytes {
		l := &m.lastSent
		l.subject = append(l.subject[:0], subj...)
		l.flow, l.at = f, now
	}
}

// ensureSent returns the flow with the folded form of subj, unless its declared pattern has too many.
func (m *Meter) ensureSent(subj []byte, match *Match) *Flow {
	var nameBuf [flows.MaxPatternBytes]byte
	name := flows.AppendPattern(nameBuf[:0], subj)
	f := m.find(m.sent, name)
	if match.Declared == "" {
		if f == nil {
			f = m.ensure(&m.sent, name, len(match.Subscriptions) == 0)
		}
		return f
	}
	if f != nil && f.declaredBy == match.Declared {
		return f
	}
	var patternBuf [flows.MaxPatternBytes + 1]byte
	pattern := flows.AppendPattern(patternBuf[:0], []byte(match.Declared))
	if f == nil {
		if folded := m.findFolded(pattern, match.IsExact); folded != nil {
			return folded
		}
		f = m.add(&m.sent, string(name))
	}
	if f.pattern.Declared != string(pattern) {
		f.pattern.Declared = string(pattern)
	}
	f.pattern.IsExact, f.declaredBy = match.IsExact, match.Declared
	return f
}

// findFolded returns the flow of a declared pattern, or nil if a new subject under it gets a flow of its own.
func (m *Meter) findFolded(pattern []byte, isExact bool) *Flow {
	name := append(pattern, '\n') // the same subject may be that of another flow
	f := m.sent[string(name)]
	if m.hasRoom(m.sent, false) && (isExact || (f == nil && m.countWords(pattern) < flows.MaxWords)) {
		return nil
	}
	if f != nil {
		return f
	}
	f = m.ensure(&m.sent, name, true)
	if f.name != flows.Other {
		f.pattern = flows.Pattern{Declared: f.name[:len(pattern)], IsFolded: true}
	}
	return f
}

func (m *Meter) countWords(pattern []byte) (n int) {
	for _, f := range m.sent {
		if f.pattern.MayFold() && f.pattern.Declared == string(pattern) {
			n++
		}
	}
	return n
}

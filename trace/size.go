package trace

import (
	"errors"
	"reflect"
)

// Decoded, an event or a string takes a hundred times the memory of its shortest JSON. So a message
// may have no more of them than a real one of the largest size can.
const (
	minEventBytes = 64 // type, time, kind and id take more than that
	minValueBytes = 8  // a value with its key, or a header
)

// fewEvents is how many events are decoded without preallocating the slice.
const fewEvents = 64

var errTooManyValues = errors.New("more events or values than a server writes")

// checkValues returns an error if JSON has more values than a message of limit bytes may. events
// is an upper bound of the events.
func checkValues(text []byte, limit int) (events int, err error) {
	depth, values := 0, 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case ',':
			if values++; depth == 2 {
				events++
			}
		}
	}
	if events > limit/minEventBytes || values > limit/minValueBytes {
		return 0, errTooManyValues
	}
	return events + 1, nil
}

// Memory returns about how many bytes the message holds.
func (m *Message) Memory() int {
	const entry = 48 // a string in a list or a map, beside its text
	size := func(texts ...string) (n int) {
		for _, t := range texts {
			n += len(t)
		}
		return n
	}
	s := &m.Server
	n := int(reflect.TypeFor[Message]().Size()) + cap(m.Events)*int(reflect.TypeFor[Event]().Size())
	n += size(m.Span, s.Name, s.Host, s.ID, s.Cluster, s.Domain, s.Version) + size(s.Tags...) + len(s.Tags)*entry
	for key, value := range s.Metadata {
		n += size(key, value) + entry
	}
	for key := range s.FeatureFlags {
		n += len(key) + entry
	}
	for name, values := range m.Request.Header {
		n += len(name) + size(values...) + (1+len(values))*entry
	}
	for i := range m.Events {
		e := &m.Events[i]
		n += size(string(e.Type), e.Name, e.Account, e.From, e.To, e.Subject, e.Stream, e.StoredSubject, e.Hop, e.Subscription, e.Queue, e.Error)
	}
	return n
}

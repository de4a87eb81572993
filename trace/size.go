package trace

import (
	"errors"
	"reflect"
)

// Lower bounds on the JSON size of one event and of one value, as a server writes them. Dividing the size limit by
// these gives the most events and values that a trace message may contain. Without such a limit, a forged message could
// take a hundred times its size in memory when decoded.
const (
	minEventBytes = 64 // an event's type, time, kind and id already take more than this
	minValueBytes = 8  // per JSON object member or array element, such as the value of a message header
)

// preallocateThreshold is the number of events above which ParseLimited preallocates Message.Events.
const preallocateThreshold = 64

var errTooManyValues = errors.New("more events or values than a server writes")

// checkValueCounts returns an error if the JSON in text has more events or values than a genuine trace message of limit
// bytes could have. Otherwise it returns an upper bound on the number of events.
func checkValueCounts(text []byte, limit int) (events int, err error) {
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
			values++
			if depth == 2 {
				events++
			}
		}
	}
	if events > limit/minEventBytes || values > limit/minValueBytes {
		return 0, errTooManyValues
	}
	return events + 1, nil
}

// Memory returns the approximate number of bytes of memory that the message uses.
func (m *Message) Memory() int {
	const entry = 48 // overhead in bytes of a string in a slice or map
	size := func(texts ...string) (n int) {
		for _, t := range texts {
			n += len(t)
		}
		return n
	}
	s := &m.Server
	n := int(reflect.TypeFor[Message]().Size()) + cap(m.Events)*int(reflect.TypeFor[Event]().Size())
	n += size(m.Span, s.Name, s.Host, s.ID, s.Cluster, s.Domain, s.Version) + size(s.Tags...) + len(s.Tags)*entry
	n += m.Response.memoryBytes()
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
		n += size(string(e.Type), e.Name, e.Account, e.From, e.To, e.Subject, e.Stream, e.StoredSubject, e.Hop,
			e.Subscription, e.Queue, e.Error, string(e.Replicas), e.StoreSpan)
		n += e.MQTT.memoryBytes()
	}
	return n
}

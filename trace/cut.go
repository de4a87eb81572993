package trace

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// cutReserve is what a cut message keeps free for the counts of what was left out, in bytes.
	cutReserve = len(`,"omitted_events":2147483647,"omitted_headers":2147483647`)
	// headerShare is the fraction of the limit, as a divisor, that headers other than the tracing ones may
	// use.
	headerShare = 4
)

// AppendCut is like Append for a message that must not be longer than limit bytes. It keeps the
// ingress and every egress to a link, so that the traces of other servers find their place, and
// then as many other events as fit, deliveries to clients last. The message says how many events
// and headers were left out. It reports false, and appends nothing, if what must be kept does not
// fit. [T-59]
func (r *Recorder) AppendCut(dst []byte, s *Server, seq uint64, now time.Time, limit int) ([]byte, bool) {
	limit = min(limit, maxMessageBytes)
	cut := &Recorder{headers: r.headers, size: r.size, start: r.start, hops: r.hops, export: r.export}
	var headers int
	cut.headers.block, headers = cutHeader(r.headers.block, limit/headerShare)
	scratch := cut.Append(nil, s, seq, now)
	room := limit - cutReserve - len(scratch)

	order := make([]int, len(r.events))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(r.rank(a), r.rank(b)) })
	kept, start := 0, r.start.Local()
	for _, i := range order {
		scratch = r.appendEvent(scratch[:0], &r.events[i], start)
		if room -= len(scratch) + len(","); room < 0 {
			if r.rank(i) == rankRequired {
				return dst, false
			}
			break
		}
		kept++
	}
	slices.Sort(order[:kept])
	for _, i := range order[:kept] {
		cut.events = append(cut.events, r.events[i])
	}

	dst = cut.Append(dst, s, seq, now)
	dst = appendCount(dst[:len(dst)-1], `,"omitted_events":`, len(r.events)-kept)
	return append(appendCount(dst, `,"omitted_headers":`, headers), '}'), true
}

// TooLargeToParse reports whether Parse would refuse a trace message of n bytes.
func TooLargeToParse(n int) bool { return n > maxMessageBytes }

// The ranks of events: those with a lower one are kept first.
const (
	rankRequired = iota // the ingress, and egresses to links
	rankPath            // mappings, service imports and streams
	rankFailed          // deliveries to clients that failed
	rankDelivered
)

// rank returns the rank of event i. A stream export has that of the egress that it leads to.
func (r *Recorder) rank(i int) int {
	e := &r.events[i]
	if e.typ == streamExportEvent && i+1 < len(r.events) && r.events[i+1].typ == egressEvent && !r.events[i+1].conn.isLink() {
		e = &r.events[i+1]
	}
	switch {
	case e.typ == ingressEvent, e.typ == egressEvent && e.conn.isLink():
		return rankRequired
	case e.typ == egressEvent && e.errorText != "":
		return rankFailed
	case e.typ == egressEvent, e.typ == streamExportEvent:
		return rankDelivered
	}
	return rankPath
}

// cutHeader returns a header block with the first value of each header that places a trace, and
// with the others that fit into room bytes of JSON. omitted counts the rest.
func cutHeader(block string, room int) (cut string, omitted int) {
	needed := []string{DestHeader, OnlyHeader, HopHeader, TraceparentHeader}
	var b strings.Builder
	var scratch []byte
	for p := (pairs[string]{block}); ; {
		name, value, ok := p.next()
		if !ok {
			return b.String(), omitted
		}
		if i := slices.IndexFunc(needed, func(n string) bool { return n == name || n == TraceparentHeader && strings.EqualFold(n, name) }); i >= 0 {
			needed = slices.Delete(needed, i, i+1)
		} else if scratch = appendString(appendString(scratch[:0], name), value); len(scratch)+len(":[],") <= room {
			room -= len(scratch) + len(":[],")
		} else {
			omitted++
			continue
		}
		b.WriteString(name + ": " + value + "\r\n")
	}
}

// appendCount appends a key and its number, unless that is 0.
func appendCount(dst []byte, key string, n int) []byte {
	if n == 0 {
		return dst
	}
	return strconv.AppendInt(append(dst, key...), int64(n), 10)
}

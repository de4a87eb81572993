package trace

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// omittedCountsReserve is the number of bytes that a truncated trace message reserves for the counts of omitted
	// events and headers.
	omittedCountsReserve = len(`,"omitted_events":2147483647,"omitted_headers":2147483647`)
	// headerSpaceDivisor limits the headers that tracing does not need to a quarter of a truncated trace message.
	headerSpaceDivisor = 4
)

// AppendCut is like Append, but truncates the trace message to at most limit bytes. It always keeps the ingress and
// every egress to another server, so that the trace messages of those servers can be linked into the tree. It then
// keeps as many other events as fit, giving deliveries to clients the lowest priority. The message records how many
// events and headers were omitted. If even the required events do not fit, AppendCut appends nothing and returns
// false. [T-59]
func (r *Recorder) AppendCut(dst []byte, s *Server, seq uint64, now time.Time, limit int) ([]byte, bool) {
	limit = min(limit, maxMessageBytes)
	cut := &Recorder{headers: r.headers, size: r.size, start: r.start, hops: r.hops, export: r.export, fault: r.fault}
	cut.response, cut.awaitsResponse = r.response, r.awaitsResponse
	var headers int
	cut.headers.block, headers = truncateHeader(r.headers.block, limit/headerSpaceDivisor)
	scratch := cut.Append(nil, s, seq, now)
	space := limit - omittedCountsReserve - len(scratch)

	order := make([]int, len(r.events))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(r.truncationRank(a), r.truncationRank(b)) })
	kept, start := 0, r.start.Local()
	for _, i := range order {
		scratch = r.appendEvent(scratch[:0], new(r.events[i].withTruncatedMQTTFields()), start)
		space -= len(scratch) + len(",")
		if space < 0 {
			if r.truncationRank(i) == rankRequired {
				return dst, false
			}
			break
		}
		kept++
	}
	slices.Sort(order[:kept])
	for _, i := range order[:kept] {
		cut.events = append(cut.events, r.events[i].withTruncatedMQTTFields())
	}

	dst = cut.Append(dst, s, seq, now)
	dst = appendCount(dst[:len(dst)-1], `,"omitted_events":`, len(r.events)-kept)
	return append(appendCount(dst, `,"omitted_headers":`, headers), '}'), true
}

// TooLargeToParse reports whether Parse would refuse a trace message of n bytes.
func TooLargeToParse(n int) bool { return n > maxMessageBytes }

// The ranks of events. When a trace message is truncated, events with a lower rank are kept first.
const (
	rankRequired   = iota // the ingress, and egresses to other servers
	rankProcessing        // mappings, service imports and streams
	rankFailed            // failed deliveries to clients
	rankDelivered         // successful deliveries to clients
)

// truncationRank returns the rank of event i, which decides whether the event survives truncation. A stream export that
// is followed by an egress to a client has the rank of that egress.
func (r *Recorder) truncationRank(i int) int {
	e := &r.events[i]
	if e.typ == streamExportEvent && i+1 < len(r.events) {
		if next := &r.events[i+1]; next.typ == egressEvent && !next.connKind.isLink() {
			e = next
		}
	}
	switch {
	case e.typ == ingressEvent, e.typ == egressEvent && e.connKind.isLink():
		return rankRequired
	case e.typ == egressEvent && e.errorText != "":
		return rankFailed
	case e.typ == egressEvent, e.typ == streamExportEvent:
		return rankDelivered
	}
	return rankProcessing
}

// truncateHeader returns a shortened header block. It always keeps the first value of each header that is needed to
// assemble the trace tree, and keeps other headers as long as their JSON fits into the given number of bytes. The
// second result is the number of headers that were dropped.
func truncateHeader(block string, space int) (cut string, omitted int) {
	needed := []string{DestHeader, OnlyHeader, HopHeader, TraceparentHeader}
	var b strings.Builder
	var scratch []byte
	for p := (headerIterator[string]{block}); ; {
		name, value, ok := p.next()
		if !ok {
			return b.String(), omitted
		}
		if i := slices.IndexFunc(needed, func(n string) bool { return n == name || (n == TraceparentHeader && strings.EqualFold(n, name)) }); i >= 0 {
			needed = slices.Delete(needed, i, i+1)
		} else {
			scratch = appendString(appendString(scratch[:0], name), value)
			size := len(scratch) + len(":[],")
			if size > space {
				omitted++
				continue
			}
			space -= size
		}
		writeHeader(&b, name, value)
	}
}

// appendCount appends key followed by n, or nothing if n is 0.
func appendCount(dst []byte, key string, n int) []byte {
	if n == 0 {
		return dst
	}
	return strconv.AppendInt(append(dst, key...), int64(n), 10)
}

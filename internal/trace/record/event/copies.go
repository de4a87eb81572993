package event

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// CopyReportHeader has a CopyReport in the flow control response of a mirror or source. Without it, the origin learns
// only that the other stream is past a message. [D-40]
const CopyReportHeader = "Midge-Copies"

// LastCopyHeader is set beside it if the other stream passes its copies on to nobody.
const LastCopyHeader = "Midge-Last-Copy"

// maxDiscards keeps the header within a small max_payload.
const maxDiscards = 16

// CopyReport says what a mirror or source has done with the messages of its origin from first to last: it has stored
// them, except for the discards. The zero value covers no message.
type CopyReport struct {
	first, last uint64
	discards    []discard
}

type discard struct {
	seq    uint64
	reason string
}

// Add adds the next message, whose event is Copied or Discarded.
func (r *CopyReport) Add(e Event) {
	if r.first == 0 || e.Seq <= r.last { // the stream has gone back
		*r = CopyReport{first: e.Seq}
	}
	r.last = e.Seq
	if e.Kind != Discarded {
		return
	}
	if len(r.discards) == maxDiscards {
		r.first = r.discards[0].seq + 1
	}
	r.discards = recent.Append(r.discards, discard{e.Seq, e.Detail}, maxDiscards)
}

// EventOf returns what has become of a message that the mirror or source is past.
func (r *CopyReport) EventOf(seq uint64) Event {
	if i := slices.IndexFunc(r.discards, func(d discard) bool { return d.seq == seq }); i >= 0 {
		return Event{Kind: Discarded, Seq: seq, Detail: r.discards[i].reason}
	}
	return Event{Kind: Copied, Seq: seq, IsImplied: seq < r.first || seq > r.last}
}

// String returns the header's value, such as "1 9 4:duplicate".
func (r *CopyReport) String() string {
	b := fmt.Appendf(nil, "%d %d", r.first, r.last)
	for _, d := range r.discards {
		b = fmt.Appendf(b, " %d:%s", d.seq, d.reason)
	}
	return string(b)
}

// ParseCopyReport reads the result of String, which a stranger may have sent. A malformed one covers no message.
func ParseCopyReport(text string) (r CopyReport) {
	fields := strings.SplitN(text, " ", 2+maxDiscards+1)
	if len(fields) < 2 || len(fields) > 2+maxDiscards {
		return r
	}
	for i, field := range fields {
		number, reason, _ := strings.Cut(field, ":")
		switch seq, err := strconv.ParseUint(number, 10, 64); {
		case err != nil:
			return CopyReport{}
		case i == 0:
			r.first = seq
		case i == 1:
			r.last = seq
		default:
			r.discards = append(r.discards, discard{seq, drops.ParseReason(reason).String()})
		}
	}
	return r
}

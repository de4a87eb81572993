package tracepage

import (
	"strconv"
	"time"

	"github.com/midge-nats/midge/trace/link"
)

// StreamEvent is an event that happened to the message after a stream stored it, such as a delivery or an acknowledgement.
type StreamEvent struct {
	Time       time.Time // by the clock of the server
	Type       string    // event type from the trace message, such as "deliver"
	Server     string
	Stream     string
	Seq        uint64
	To         string // the subject on which the message was republished, or ""
	Consumer   string // "" if no consumer was involved
	Deliveries uint64 // how often the consumer has delivered the message so far
}

// streamEventRow is the table row that shows one stream event.
type streamEventRow struct {
	At      string // formatted time of day
	Phrase  []phrasePart
	Message []phrasePart // identifies the message by sequence, stream and server
	Bad     bool         // the message expired, was terminated, or reached its delivery limit
}

// streamEventRows returns the table rows for the stream events in list, and the number of events omitted because they
// exceed MaxSteps.
func streamEventRows(list []StreamEvent) (steps []streamEventRow, more int) {
	shown := list[:min(len(list), MaxSteps)]
	for i := range shown {
		l := &shown[i]
		s := streamEventRow{At: l.Time.UTC().Format("15:04:05.000"), Phrase: l.phrase()}
		s.Bad = l.Type == "max_deliveries" || l.Type == "term" || l.Type == "expire"
		s.Message = makePhrase("", strconv.FormatUint(l.Seq, 10), "of stream", l.Stream, "on", link.ShortName(l.Server))
		steps = append(steps, s)
	}
	return steps, len(list) - len(shown)
}

// phrase returns the description of the event that the page shows.
func (l *StreamEvent) phrase() []phrasePart {
	switch l.Type {
	case "deliver":
		return makePhrase("delivered to consumer", l.Consumer)
	case "redeliver":
		return makePhrase("delivered again to consumer", l.Consumer, "for the", ordinal(l.Deliveries), "time")
	case "ack":
		return makePhrase("acknowledged by consumer", l.Consumer)
	case "nak":
		return makePhrase("negatively acknowledged by consumer", l.Consumer, "to be delivered again")
	case "term":
		return makePhrase("terminated by consumer", l.Consumer)
	case "max_deliveries":
		return makePhrase("not delivered again to consumer", l.Consumer, "which has reached max_deliver for it")
	case "expire":
		return makePhrase("expired and was removed")
	case "delete":
		return makePhrase("was deleted")
	case "republish":
		return makePhrase("was republished on", l.To)
	case "mirror":
		return makePhrase("was mirrored")
	case "source":
		return makePhrase("was sourced")
	}
	return makePhrase("", l.Type, "by consumer", l.Consumer) // an unknown type, from a newer server
}

// ordinal formats n as an English ordinal, such as 1st, 2nd or 3rd.
func ordinal(n uint64) string {
	end := "th"
	if tens := n / 10 % 10; tens != 1 {
		switch n % 10 {
		case 1:
			end = "st"
		case 2:
			end = "nd"
		case 3:
			end = "rd"
		}
	}
	return strconv.FormatUint(n, 10) + end
}

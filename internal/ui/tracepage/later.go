package tracepage

import (
	"strconv"
	"time"
)

// Later is an event that happened to the message after a stream stored it, such as a delivery or an acknowledgement.
type Later struct {
	Time       time.Time // by the clock of the server
	Type       string    // event type from the trace message, such as "deliver"
	Server     string
	Stream     string
	Seq        uint64
	Consumer   string // "" if no consumer was involved
	Deliveries uint64
}

// laterStep is the table row that shows one stream event.
type laterStep struct {
	At      string
	Phrase  []word
	Message []word // identifies the message by sequence, stream and server
	Bad     bool
}

// laterSteps returns the table rows for the stream events in list, and the number of events omitted because they
// exceed MaxSteps.
func laterSteps(list []Later) (steps []laterStep, more int) {
	shown := list[:min(len(list), MaxSteps)]
	for i := range shown {
		l := &shown[i]
		s := laterStep{At: l.Time.UTC().Format("15:04:05.000"), Phrase: l.phrase()}
		s.Bad = l.Type == "max_deliveries" || l.Type == "term" || l.Type == "expire"
		s.Message = say("", strconv.FormatUint(l.Seq, 10), "of stream", l.Stream, "on", l.Server)
		steps = append(steps, s)
	}
	return steps, len(list) - len(shown)
}

// phrase returns the description of the event that the page shows.
func (l *Later) phrase() []word {
	switch l.Type {
	case "deliver":
		return say("delivered to consumer", l.Consumer)
	case "redeliver":
		return say("delivered again to consumer", l.Consumer, "for the", ordinal(l.Deliveries), "time")
	case "ack":
		return say("acknowledged by consumer", l.Consumer)
	case "nak":
		return say("sent back by consumer", l.Consumer, "to be delivered again")
	case "term":
		return say("given up by consumer", l.Consumer)
	case "max_deliveries":
		return say("not delivered again to consumer", l.Consumer, "which has had it as often as it may")
	case "expire":
		return say("became too old and was removed")
	case "delete":
		return say("was deleted")
	case "mirror", "source":
		return say("was copied")
	}
	return say("", l.Type, "by consumer", l.Consumer) // an unknown type, from a newer server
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

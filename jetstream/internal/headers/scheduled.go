package headers

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// scheduleOnlyPrefixes lists the prefixes of the header lines that are not copied to the messages that a schedule
// produces.
var scheduleOnlyPrefixes = [][]byte{
	[]byte("Nats-Schedule"), []byte("Nats-Expected-"), []byte("Nats-Msg-Id:"), []byte("Nats-TTL:"), []byte("Nats-Rollup:"),
}

// BuildScheduledHeader returns the header block for a message that a schedule produces, based on baseHeader.
// scheduleSubject is the subject on which the schedule is stored, and h holds the schedule's parsed headers. nextTime
// is when the schedule fires again, or the zero time if it does not.
func BuildScheduledHeader(baseHeader []byte, scheduleSubject string, nextTime time.Time, h *Publish) []byte {
	b := append([]byte{}, api.HeaderVersion+"\r\n"...)
	b = AppendLinesWithout(b, baseHeader, scheduleOnlyPrefixes)
	b = append(append(append(b, "Nats-Scheduler: "...), scheduleSubject...), "\r\nNats-Schedule-Next: "...)
	if nextTime.IsZero() {
		b = append(b, "purge"...)
	} else {
		b = nextTime.UTC().AppendFormat(b, time.RFC3339Nano)
	}
	b = append(b, crlf...)
	if h.ScheduleTTL != nil {
		b = append(append(append(b, "Nats-TTL: "...), h.ScheduleTTL...), crlf...)
	}
	if h.ScheduleRollup != nil {
		b = append(b, "Nats-Rollup: sub\r\n"...)
	}
	return append(b, crlf...)
}

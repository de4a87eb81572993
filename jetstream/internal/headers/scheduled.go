package headers

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// notScheduled lists the prefixes of the header lines that are not copied to the messages that a schedule produces.
var notScheduled = [][]byte{
	[]byte("Nats-Schedule"), []byte("Nats-Expected-"), []byte("Nats-Msg-Id:"), []byte("Nats-TTL:"), []byte("Nats-Rollup:"),
}

// Scheduled returns the header block for a message that a schedule produces, based on the header block from.
// scheduler is the subject of the schedule and h holds its parsed headers. next is the time at which the schedule
// fires again, or the zero time if it does not.
func Scheduled(from []byte, scheduler string, next time.Time, h *Publish) []byte {
	b := append([]byte{}, api.HeaderVersion+"\r\n"...)
	b = AppendLinesWithout(b, from, notScheduled)
	b = append(append(append(b, "Nats-Scheduler: "...), scheduler...), "\r\nNats-Schedule-Next: "...)
	if next.IsZero() {
		b = append(b, "purge"...)
	} else {
		b = next.UTC().AppendFormat(b, time.RFC3339Nano)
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

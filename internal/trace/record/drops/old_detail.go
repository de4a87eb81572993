package drops

import (
	"fmt"

	"github.com/midge-nats/midge/jetstream/api"
)

// ReadOldDetail sets the fields that version 0.6.0 saves and sends only as the words of Detail, which therefore must
// not change. Whoever decodes a record that may be from that version calls it.
func (e *Entry) ReadOldDetail() {
	switch {
	case e.Detail == "":
	case e.Detail == LateAckDetail:
		e.IsLateAck = true
	case e.Detail == OnSystemLink:
		e.IsOnSystemLink = true
	case e.IsRemoval():
		e.RemovedBy = api.RemovalCause(e.Detail)
	case e.IsDuplicate():
		for c, text := range comparisonTexts {
			if e.Detail == text {
				e.Comparison = c
			}
		}
	case e.Reason == StreamLimits.String():
		var limit int
		if _, err := fmt.Sscanf(e.Detail, tooLargeFormat, &limit, new(int)); err == nil {
			e.MaxMsgSize = limit
		}
	}
}

// ReadOldDetails calls ReadOldDetail for each record.
func (a *Answer) ReadOldDetails() {
	for i := range a.Drops {
		a.Drops[i].ReadOldDetail()
	}
}

package drops

import (
	"fmt"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
)

var oldShortages = map[string]ErrorKind{
	"resource limits exceeded for account: the account's max_store": AccountStoreFull,
	"insufficient resources: the server's max_":                     LimitReached,
	"insufficient resources: the server's disk":                     DiskFull,
	"insufficient resources: the disks of":                          DiskFull,
	"insufficient resources: the memory of":                         MemoryFull,
	"insufficient resources: the stream is read only":               ReadOnly,
}

// ReadOldDetail sets the fields that version 0.6.0 has saved only as the words of Detail, which therefore must
// not change. Whoever reads a record from a file calls it.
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
	case e.ErrorKind == "" && (e.Reason == StreamLimits.String() || e.Reason == StreamRefused.String()):
		e.SetError(strings.TrimSuffix(e.Detail, ": "+WrongLastIDCause))
		e.LastID = ShortID(e.LastID)
		for prefix, kind := range oldShortages {
			if strings.HasPrefix(e.Detail, prefix) {
				e.ErrorKind = kind
			}
		}
		var limit int
		if _, err := fmt.Sscanf(e.Detail, tooLargeFormat, &limit, new(int)); err == nil {
			e.MaxMsgSize = limit
		}
	}
}

package tracepage

import (
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/trace"
)

// storageDetailPhrase describes the sequence at which a stream stored the message, and how long each stage of storing
// took. [D-30]
func storageDetailPhrase(e *trace.Event) (phrase outcome.Phrase) {
	d := &e.StreamDetail
	switch seq := strconv.FormatUint(d.Seq, 10); {
	case d.Duplicate:
		phrase = makePhrase("as a duplicate of sequence", seq)
	case d.Seq != 0:
		phrase = makePhrase("at sequence", seq)
	}
	if e.Error != "" {
		return phrase // the reason for the refusal follows
	}
	var waits []string
	if d.TurnWait > 0 {
		waits = append(waits, wording.Latency(d.TurnWait)+" for its turn")
	}
	if d.DiskWait > 0 {
		waits = append(waits, wording.Latency(d.DiskWait)+" for the disk")
	}
	if d.MajorityWait > 0 || d.Replicas != "" {
		waits = append(waits, wording.Latency(d.MajorityWait)+" for a majority")
	}
	if len(waits) > 0 {
		phrase = phrase.Add("after waiting " + strings.Join(waits, ", "))
	}
	return append(phrase, makePhrase("formed by", strings.Join(d.Replicas.List(), ", "))...)
}

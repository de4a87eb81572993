package consumer

import (
	"math"
	"slices"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// CountUndelivered returns the num_pending of a consumer that is not open, as on a follower, from its metadata and the
// stream sequence of its last delivery. It counts as a new leader would, and may be called from any goroutine. [JC-101]
func CountUndelivered(msgs store.Stream, meta *layout.ConsumerMeta, delivered uint64) uint64 {
	filter, next := store.NewFilter(meta.Config.Filters()...), max(delivered+1, meta.Start)
	if meta.Config.DeliverPolicy != api.DeliverLastPerSubject || next > meta.Resume {
		return msgs.NumPending(filter, next)
	}
	seqs, _ := msgs.LastSeqs(filter, meta.Resume, math.MaxInt) // there is no limit to exceed
	numDelivered, _ := slices.BinarySearch(seqs, next)
	return uint64(len(seqs)-numDelivered) + msgs.NumPending(filter, meta.Resume+1)
}

package catchup

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
)

// ReplicaTotals summarizes the content of a replica. All replicas of a stream that have applied the same entries must
// have equal ReplicaTotals.
type ReplicaTotals struct {
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	FirstSeq uint64 `json:"first"`
	LastSeq  uint64 `json:"last"`
	Subjects uint64 `json:"subjects"`
	// ConsumersChecksum is a checksum of the consumers' positions.
	ConsumersChecksum uint64 `json:"consumers"`
}

// TotalsOf returns the totals of a replica. The result ok is false if the totals must not be compared with those of
// other replicas, for example when the replica has damaged messages that have not been repaired yet.
func TotalsOf(s store.Stream) (t ReplicaTotals, ok bool) {
	st := s.State()
	t = ReplicaTotals{Messages: st.Messages, Bytes: st.Bytes + st.Overhead, FirstSeq: st.FirstSeq, LastSeq: st.LastSeq, Subjects: uint64(st.Subjects)}
	names := s.Consumers()
	slices.Sort(names)
	sum := crc32.NewIEEE()
	for _, name := range names {
		c, err := s.Consumer(name)
		if err != nil {
			return t, false
		}
		at, u := c.State(), binary.BigEndian.AppendUint64
		b := u(u(u(u(u([]byte(name), at.Delivered.Consumer), at.Delivered.Stream), at.AckFloor.Consumer), at.AckFloor.Stream), uint64(at.NumPending()))
		_, _ = sum.Write(b) // never fails
	}
	t.ConsumersChecksum = uint64(sum.Sum32())
	return t, st.Lost.Count == 0
}

// String formats the totals for the log.
func (t ReplicaTotals) String() string {
	return fmt.Sprintf("%d messages from %d to %d, %d bytes, %d subjects, consumers %08x",
		t.Messages, t.FirstSeq, t.LastSeq, t.Bytes, t.Subjects, t.ConsumersChecksum)
}

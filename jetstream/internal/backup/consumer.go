package backup

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// Consumer is a consumer in an archive.
type Consumer struct {
	Name    string
	Created time.Time
	// StartSeq is the first stream sequence that the consumer may deliver, or 0 if nats-server wrote the archive.
	StartSeq uint64
	// ResumeSeq applies to the deliver policy last_per_subject: up to this sequence the consumer delivers only the last
	// message of each subject, and after it every message.
	ResumeSeq uint64
	Config    *api.ConsumerConfig
	State     *store.ConsumerState // nil if the archive has no state for the consumer
}

// archivedConsumer is the JSON form of a consumer in an archive. It can hold midge's own fields, because nats-server
// ignores unknown ones.
type archivedConsumer struct {
	Created time.Time           `json:"created,omitzero"`
	Start   uint64              `json:"start,omitempty"`  // first stream sequence that the consumer may deliver
	Resume  uint64              `json:"resume,omitempty"` // for last_per_subject: the sequence after which every message is delivered
	Config  *api.ConsumerConfig `json:"config"`
	State   archivedState       `json:"state"`
	// Marks has the parts of an encoded store.Marks, by their index. The parts are short, as a reader holds each as a
	// whole.
	Marks map[string][]byte `json:"marks,omitempty"`
}

// marksPartBytes is the size of a part of archivedConsumer.Marks.
const marksPartBytes = 256

// archivedState is the JSON form of a consumer's state in an archive. The counts in Redelivered exclude a
// message's first delivery.
type archivedState struct {
	Delivered   archivedSequencePair       `json:"delivered"`
	AckFloor    archivedSequencePair       `json:"ack_floor"`
	Pending     map[uint64]archivedPending `json:"pending,omitempty"`
	Redelivered map[uint64]uint64          `json:"redelivered,omitempty"`
}

// archivedSequencePair is the JSON form of a store.SeqPair.
type archivedSequencePair struct {
	Consumer uint64 `json:"consumer_seq"`
	Stream   uint64 `json:"stream_seq"`
}

// archivedPending is the JSON form of a delivered message that has not been acknowledged yet.
type archivedPending struct {
	Sequence  uint64 // consumer sequence
	Timestamp int64  // nanoseconds
}

// toArchived converts the consumer to its form in an archive.
func (c *Consumer) toArchived() *archivedConsumer {
	st := c.State
	a := &archivedConsumer{Created: c.Created, Start: c.StartSeq, Resume: c.ResumeSeq, Config: c.Config}
	p := &a.State
	p.Delivered, p.AckFloor = archivedSequencePair(st.Delivered), archivedSequencePair(st.AckFloor)
	st.EachPending(func(w store.Pending) bool {
		if w.StreamSeq <= st.AckFloor.Stream { // nats-server knows no retries, and the marks have it delivered again
			return true
		}
		if p.Pending == nil {
			p.Pending = make(map[uint64]archivedPending, st.NumPending())
		}
		p.Pending[w.StreamSeq] = archivedPending{w.ConsumerSeq, w.Time}
		return true
	})
	for seq, n := range st.Redelivered {
		if p.Redelivered == nil {
			p.Redelivered = make(map[uint64]uint64, len(st.Redelivered))
		}
		p.Redelivered[seq] = n - min(n, 1)
	}
	if st.Marks != nil {
		a.Marks = make(map[string][]byte)
		for part := range slices.Chunk(st.Marks.AppendTo(nil), marksPartBytes) {
			a.Marks[fmt.Sprintf("%08d", len(a.Marks))] = part // so that they are written in order
		}
	}
	return a
}

// legacyConsumer is the JSON form of a consumer in the archives that midge's first releases wrote.
type legacyConsumer struct {
	Name    string              `json:"name"`
	Created time.Time           `json:"created"`
	Start   uint64              `json:"start"`            // first stream sequence that the consumer may deliver
	Resume  uint64              `json:"resume,omitempty"` // for last_per_subject: the sequence after which every message is delivered
	Config  *api.ConsumerConfig `json:"config"`
	State   []byte              `json:"state"` // an encoded store.ConsumerState
}

// decodeLegacyConsumer decodes a consumer entry in the format of midge's first releases.
func decodeLegacyConsumer(text []byte) (*Consumer, error) {
	var a legacyConsumer
	if err := json.Unmarshal(text, &a); err != nil {
		return nil, err
	}
	if a.Config != nil {
		a.Config.Name = a.Name
	}
	st := new(store.ConsumerState)
	if _, err := st.Decode(a.State); err != nil {
		return nil, err
	}
	return &Consumer{Name: a.Name, Created: a.Created, StartSeq: a.Start, ResumeSeq: a.Resume, Config: a.Config, State: st}, nil
}

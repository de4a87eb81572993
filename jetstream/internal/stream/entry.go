package stream

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
	"github.com/midge-nats/midge/jetstream/store"
)

// metadataChange is a record in a log entry that replicates state which is kept outside the stream's store. The store
// has the messages and the positions of consumers. Metadata changes carry everything else: the configurations (kept in
// files beside the store), the ids of messages that were not stored because no consumer was interested, the IDs of
// executed API requests, and the progress of fast batches. They are committed together with the changes of their turn.
//
// Each turn of the leader is one entry of the stream's log, in this format (fields marked 1 are one byte long):
//
//	version 1 | metadata changes: n, (kind 1, ...)... | changes of the store
//
//	consumer:      flags 1 | name: length, bytes | text: length, bytes
//	id:            id: length, bytes | sequence | time
//	configuration: text: length, bytes
//	totals:        messages | bytes | first | last | subjects | consumers
//
// The other kinds have no encoding of their own. Stored logs have them in the form of a consumer: flagShortLived and
// flagRemoved are set, the name is one that no consumer can have, and one more flag tells what the text is:
//
//	flagFastBatch: the progress of a fast batch
//	flagAttempt:   a proxy.Record
//	flagOutcomes:  the stream's outcomes (see outcomes.go)
//	flagLostSeq:   the sequence that the leader has yet to skip to; only in snapshots
//	flagRequest:   the ID of an API request; no longer written
//
// The form lets a server skip a kind that it does not know: it takes the change for the removal of a consumer that does
// not exist.
type metadataChange struct {
	Kind      metadataKind
	Consumer  layout.ConsumerRecord // for metadataConsumer
	ID        msgid.Record          // the Nats-Msg-Id to remember
	Config    *api.StreamConfig     // for metadataConfig
	Totals    catchup.ReplicaTotals // for metadataTotals
	Attempt   *proxy.Record         // for metadataAttempt
	FastBatch *fastBatchProgress    // for metadataFastBatch
	Outcomes  []byte                // for metadataOutcomes
	LostSeq   uint64                // for metadataLostSeq
}

// metadataKind identifies the kind of state that a metadataChange carries.
type metadataKind byte

// The kinds of metadata change.
const (
	metadataConsumer  metadataKind = 1 + iota // a consumer's configuration
	metadataMsgID                             // the id of a message that was skipped for lack of interest
	metadataConfig                            // the stream's configuration
	metadataTotals                            // the leader's totals after this entry, for followers to compare
	metadataRequest                           // no longer written, and skipped in stored logs; encoded as metadataConsumer
	metadataFastBatch                         // the progress of a fast batch; encoded as metadataConsumer
	metadataAttempt                           // an API request from a proxy; encoded as metadataConsumer
	metadataOutcomes                          // what has become of messages; encoded as metadataConsumer
	metadataLostSeq                           // see Stream.findLostSeq; encoded as metadataConsumer
)

const (
	entryVersion = 1

	// The flags of a consumer's metadata change.
	flagShortLived = 1  // the consumer is short-lived, so its file is not synced
	flagRemoved    = 2  // the consumer was deleted
	flagRequest    = 4  // the record is about an API request instead of a consumer
	flagFastBatch  = 8  // the record is about a fast batch instead of a consumer
	flagAttempt    = 16 // the record is about a proxy's attempt instead of a consumer
	flagOutcomes   = 32 // the record has the stream's outcomes instead of a consumer
	flagLostSeq    = 64 // the record has a sequence to skip instead of a consumer

	// These are not valid consumer names, because they contain a dot.
	fastBatchRecordName = "fast.batch"
	attemptRecordName   = "api.attempt"
	outcomesRecordName  = "stream.outcomes"
	lostSeqRecordName   = "stream.lost"

	requestIDBytes = 8
)

// errMalformedEntry is returned for a log entry that cannot be decoded.
var errMalformedEntry = errors.New("entry of the stream's log is malformed")

// encodeEntry encodes a Raft entry from metadata changes and store changes. It returns nil if there are
// neither.
func encodeEntry(metadata []metadataChange, changes []byte) ([]byte, error) {
	if len(metadata) == 0 && changes == nil {
		return nil, nil
	}
	u := binary.AppendUvarint
	text := func(b []byte, s string) []byte { return append(u(b, uint64(len(s))), s...) }
	b := u([]byte{entryVersion}, uint64(len(metadata)))
	for i := range metadata {
		n := &metadata[i]
		if n.Kind == metadataFastBatch {
			b = text(append(b, byte(metadataConsumer), flagShortLived|flagRemoved|flagFastBatch), fastBatchRecordName)
			b = text(b, string(n.FastBatch.encode()))
			continue
		}
		if n.Kind == metadataAttempt {
			b = text(append(b, byte(metadataConsumer), flagShortLived|flagRemoved|flagAttempt), attemptRecordName)
			b = text(b, string(n.Attempt.Encode()))
			continue
		}
		if n.Kind == metadataOutcomes {
			b = text(append(b, byte(metadataConsumer), flagShortLived|flagRemoved|flagOutcomes), outcomesRecordName)
			b = store.AppendText(b, n.Outcomes)
			continue
		}
		if n.Kind == metadataLostSeq {
			b = text(append(b, byte(metadataConsumer), flagShortLived|flagRemoved|flagLostSeq), lostSeqRecordName)
			b = store.AppendText(b, u(nil, n.LostSeq))
			continue
		}
		b = append(b, byte(n.Kind))
		switch n.Kind {
		case metadataConsumer:
			flags := byte(0)
			if n.Consumer.Passing {
				flags |= flagShortLived
			}
			if n.Consumer.Text == nil {
				flags |= flagRemoved
			}
			b = text(text(append(b, flags), n.Consumer.Name), string(n.Consumer.Text))
		case metadataMsgID:
			b = u(u(text(b, n.ID.ID), n.ID.Seq), uint64(n.ID.At))
		case metadataConfig:
			c, err := json.Marshal(n.Config)
			if err != nil {
				return nil, err
			}
			b = text(b, string(c))
		case metadataTotals:
			t := &n.Totals
			b = u(u(u(u(u(u(b, t.Messages), t.Bytes), t.FirstSeq), t.LastSeq), t.Subjects), t.ConsumersChecksum)
		}
	}
	return append(b, changes...), nil
}

// ParseEntry splits a Raft entry into its metadata changes and its store changes. The latter alias b.
func ParseEntry(b []byte) (metadata []metadataChange, changes []byte, err error) {
	v := store.Varints{Rest: b}
	if v.Byte() != entryVersion {
		return nil, nil, errMalformedEntry
	}
	for range v.Count(2) {
		n := metadataChange{Kind: metadataKind(v.Byte())}
		switch n.Kind {
		case metadataConsumer:
			flags := v.Byte()
			name := v.Bytes(v.Count(1))
			text := v.Bytes(v.Count(1))
			if flags&flagRequest != 0 && len(text) == requestIDBytes {
				n = metadataChange{Kind: metadataRequest}
				break
			}
			if flags&flagFastBatch != 0 {
				progress, ok := parseFastBatchProgress(text)
				n, v.Bad = metadataChange{Kind: metadataFastBatch, FastBatch: &progress}, v.Bad || !ok
				break
			}
			if flags&flagAttempt != 0 {
				rec, err := proxy.ParseRecord(text)
				n, v.Bad = metadataChange{Kind: metadataAttempt, Attempt: rec}, v.Bad || err != nil
				n.Consumer.Passing = true // like a short-lived consumer, it is restored by StateMachine.Replay
				break
			}
			if flags&flagOutcomes != 0 {
				n = metadataChange{Kind: metadataOutcomes, Outcomes: bytes.Clone(text)}
				break
			}
			if flags&flagLostSeq != 0 {
				seq, size := binary.Uvarint(text)
				n, v.Bad = metadataChange{Kind: metadataLostSeq, LostSeq: seq}, v.Bad || size <= 0
				break
			}
			n.Consumer = layout.ConsumerRecord{Name: string(name), Passing: flags&flagShortLived != 0}
			if flags&flagRemoved == 0 {
				n.Consumer.Text = append([]byte{}, text...)
			}
			v.Bad = v.Bad || n.Consumer.Name == ""
		case metadataMsgID:
			n.ID = msgid.Record{ID: string(v.Bytes(v.Count(1))), Seq: v.Uint(), At: int64(v.Uint())}
		case metadataConfig:
			n.Config = new(api.StreamConfig)
			if err := json.Unmarshal(v.Bytes(v.Count(1)), n.Config); err != nil {
				return nil, nil, errors.Join(errMalformedEntry, err)
			}
		case metadataTotals:
			n.Totals = catchup.ReplicaTotals{
				Messages: v.Uint(), Bytes: v.Uint(), FirstSeq: v.Uint(), LastSeq: v.Uint(), Subjects: v.Uint(), ConsumersChecksum: v.Uint(),
			}
		default:
			return nil, nil, errMalformedEntry
		}
		if v.Bad {
			return nil, nil, errMalformedEntry
		}
		metadata = append(metadata, n)
	}
	if v.Bad {
		return nil, nil, errMalformedEntry
	}
	return metadata, v.Rest, nil
}

// noInterestMsgIDs returns the message ids among an entry's metadata changes. They belong to messages that were not
// stored because no consumer was interested.
func noInterestMsgIDs(metadata []metadataChange) (list []msgid.Record) {
	for _, n := range metadata {
		if n.Kind == metadataMsgID {
			list = append(list, n.ID)
		}
	}
	return list
}

// metadataBytesPerEntry is roughly how many bytes of metadata encodeMetadataEntry puts into an entry.
const metadataBytesPerEntry = 256 << 10

// encodeMetadataEntry encodes about metadataBytesPerEntry bytes of metadata, starting at metadata[from], as a log
// entry. It also returns the index of the first change that was not encoded, or 0 if none remain.
func encodeMetadataEntry(metadata []metadataChange, from int) (text []byte, next int, err error) {
	size, to := 0, from
	for ; to < len(metadata) && size < metadataBytesPerEntry; to++ {
		n := &metadata[to]
		size += len(n.ID.ID) + len(n.Consumer.Name) + len(n.Consumer.Text) + len(n.Outcomes) + 32
	}
	text, err = encodeEntry(metadata[from:to], []byte{})
	if to == len(metadata) {
		to = 0
	}
	return text, to, err
}

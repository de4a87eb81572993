package natsstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/big"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// Names of message headers. The first three belong to atomic batches. The other two make a message add to, or replace,
// earlier messages on its subject.
const (
	batchIDHeader     = "Nats-Batch-Id"
	batchSeqHeader    = "Nats-Batch-Sequence"
	batchCommitHeader = "Nats-Batch-Commit"
	incrementHeader   = "Nats-Incr"
	rollupHeader      = "Nats-Rollup"
)

// partialBatch is the remainder of an atomic batch. It exists if nats-server crashed after copying only part of a
// committed batch into the stream. All messages of the batch are still in a separate staging store. That store is laid
// out like a stream, and uses its directory's name as the stream name:
//
//	batches/<id>/   meta.inf, msgs/1.blk, …
type partialBatch struct {
	staged *Stream // the staging store
	total  uint64  // number of messages in the whole batch

	// These fields describe the last stored message of the batch: its position in the batch, its stream sequence, and
	// its time. All messages of a batch have the same time.
	storedCount, seq uint64
	time             int64

	// earlierMessages holds, by subject, the stored messages that the batch's remaining messages roll up or increment.
	earlierMessages map[string][]messageAffectedByBatch
}

// messageAffectedByBatch is a stored message that the batch affects, either by a rollup or by incrementing its counter.
type messageAffectedByBatch struct {
	seq   uint64
	value *big.Int // the counter value in the message, or 0
}

// errFound is returned by a Visitor function to stop Visit early.
var errFound = errors.New("found")

// findPartialBatch checks whether the stream's newest message belongs to an atomic batch that was stored only in part.
// If so, it records the batch, so that Visit also yields the batch's remaining messages.
func (s *Stream) findPartialBatch() error {
	subdirs, err := fs.ReadDir(s.dir, batchesDir)
	hasNoBatches := errors.Is(err, fs.ErrNotExist) || (err == nil && len(subdirs) == 0)
	if hasNoBatches || s.indexUpToDate {
		return nil
	}
	if err != nil {
		return err
	}
	r, id, err := s.findLastBatchMessage()
	if err != nil || id == "" {
		return err
	}
	for _, f := range subdirs {
		dir, err := fs.Sub(s.dir, path.Join(batchesDir, f.Name()))
		if err != nil {
			return err
		}
		staged, err := openDir(dir, Ref{s.Account, f.Name()}, s.keys)
		if err != nil {
			s.addNote("%s: %v", path.Join(batchesDir, f.Name()), err)
			continue
		}
		r.staged = staged
		if !r.hasBatchID(id) {
			continue
		}
		if err := r.collectAffectedMessages(s); err != nil || r.total <= r.storedCount {
			return err
		}
		s.partialBatch = r
		s.Bytes += staged.Bytes
		s.addNote("a batch of %d messages was committed and not yet all stored: the last %d come from %s",
			r.total, r.total-r.storedCount, path.Join(batchesDir, f.Name()))
		return nil
	}
	return nil
}

// findLastBatchMessage looks at the stream's newest message. The result r holds that message's sequence, its time and
// its position in its batch. The result id is set only if the message belongs to an atomic batch and does not end that
// batch.
func (s *Stream) findLastBatchMessage() (r *partialBatch, id string, err error) {
	r = new(partialBatch)
	for i := len(s.blocks) - 1; i >= 0 && r.seq == 0 && err == nil; i-- {
		newest := uint64(0) // highest sequence in the block, including deleted messages
		err = s.scanBlock(s.blocks[i], func(m *store.Record) {
			r.seq = m.Seq
			r.time = m.Time
			newest = m.Seq
			id = string(protocol.HeaderValue(m.Header, batchIDHeader))
			r.storedCount = batchSeq(m.Header)
			if protocol.HeaderValue(m.Header, batchCommitHeader) != nil || r.storedCount == 0 {
				id = ""
			}
		}, func(seq uint64, _ int64) { newest = max(newest, seq) })
		if newest > r.seq {
			return r, "", err
		}
	}
	return r, id, err
}

// scanBlock calls onMessage for each message record in a block, even if the message was deleted later. It calls
// onRemoved for each tombstone and erased record.
func (s *Stream) scanBlock(number uint64, onMessage func(*store.Record), onRemoved func(seq uint64, time int64)) error {
	raw, err := s.readBlock(number)
	if err != nil {
		return err
	}
	plain, _ := decompressBlock(raw)
	v := recordVisitor{
		message:   func(m *store.Record) error { onMessage(m); return nil },
		tombstone: onRemoved,
		erased:    onRemoved,
		damage:    func(int, int) {},
	}
	return v.visit(s.Name, number, plain)
}

func batchSeq(header []byte) uint64 {
	n, err := strconv.ParseUint(string(protocol.HeaderValue(header, batchSeqHeader)), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// hasBatchID reports whether the staging store contains the batch with the given ID.
func (r *partialBatch) hasBatchID(id string) bool {
	same := false
	err := r.staged.Visit(0, &Visitor{
		Message: func(m *store.Record) error {
			same = string(protocol.HeaderValue(m.Header, batchIDHeader)) == id
			return errFound
		},
		Deleted: func(uint64) error { return nil },
		Block:   func(int, uint64, int64) error { return nil },
	})
	return same && errors.Is(err, errFound)
}

// eachRemainingMessage calls fn for each staged message that the stream has not stored, with the message's position in
// the batch. It calls onBlock after each block of the staging store.
func (r *partialBatch) eachRemainingMessage(fn func(m *store.Record, place uint64) error, onBlock func(done int) error) error {
	return r.staged.Visit(0, &Visitor{
		Message: func(m *store.Record) error {
			if place := batchSeq(m.Header); place > r.storedCount {
				return fn(m, place)
			}
			return nil
		},
		Deleted: func(uint64) error { return nil },
		Block:   func(done int, _ uint64, _ int64) error { return onBlock(done) },
	})
}

// collectAffectedMessages sets r.total to the length of the batch, and collects the existing messages of s that the
// batch's remaining messages increment or roll up.
func (r *partialBatch) collectAffectedMessages(s *Stream) error {
	r.earlierMessages = make(map[string][]messageAffectedByBatch)
	err := r.eachRemainingMessage(func(m *store.Record, place uint64) error {
		r.total = max(r.total, place)
		if protocol.HeaderValue(m.Header, incrementHeader) != nil || isRollup(m) {
			r.earlierMessages[string(m.Subject)] = nil
		}
		return nil
	}, func(int) error { return nil })
	if err != nil || len(r.earlierMessages) == 0 {
		return err
	}
	var dead seqSet
	err = s.Visit(0, &Visitor{
		Message: func(m *store.Record) error {
			if list, ok := r.earlierMessages[string(m.Subject)]; ok {
				r.earlierMessages[string(m.Subject)] = append(list, messageAffectedByBatch{m.Seq, counterValue(m.Payload)})
			}
			return nil
		},
		Deleted: func(seq uint64) error { dead.add(seq); return nil },
		Block:   func(int, uint64, int64) error { return nil },
	})
	for subj, list := range r.earlierMessages {
		r.earlierMessages[subj] = slices.Clip(slices.DeleteFunc(list, func(e messageAffectedByBatch) bool { return dead.has(e.seq) }))
	}
	return err
}

func isRollup(m *store.Record) bool {
	return strings.EqualFold(string(protocol.HeaderValue(m.Header, rollupHeader)), "sub")
}

// maxCounterBytes limits the length of the text of a counter value.
const maxCounterBytes = 1 << 16

// counterValue returns the value in the payload of a counter message, or 0 if the payload has no valid value.
func counterValue(payload []byte) *big.Int {
	var body struct {
		Value string `json:"val"`
	}
	v := new(big.Int)
	if len(payload) <= maxCounterBytes && json.Unmarshal(payload, &body) == nil {
		if n, ok := v.SetString(body.Value, 10); ok {
			return n
		}
	}
	return new(big.Int)
}

// visitRemainingMessages passes the remaining messages of the batch to v as if the stream had stored them. It passes
// nothing from the first skipBlocks blocks of the staging store, so that an interrupted Visit can resume.
func (r *partialBatch) visitRemainingMessages(skipBlocks int, v *Visitor, block func(done int, last uint64) error) error {
	before := maps.Clone(r.earlierMessages)
	last := r.seq
	done := 0
	return r.eachRemainingMessage(func(m *store.Record, place uint64) error {
		last = r.seq + place - r.storedCount
		m.Seq, m.Time = last, r.time
		if place == r.total && protocol.HeaderValue(m.Header, batchCommitHeader) == nil {
			m.Header = protocol.AppendWithHeader(nil, m.Header, batchCommitHeader, "1")
		}
		list, ok := before[string(m.Subject)]
		if !ok && done >= skipBlocks {
			return v.Message(m)
		}
		if isRollup(m) {
			for _, e := range list {
				if done < skipBlocks {
					break
				}
				if err := v.Deleted(e.seq); err != nil {
					return err
				}
			}
			list = nil
		}
		value := applyIncrement(m, list)
		before[string(m.Subject)] = append(list, messageAffectedByBatch{last, value})
		if done < skipBlocks {
			return nil
		}
		return v.Message(m)
	}, func(n int) error {
		done = n
		if done <= skipBlocks {
			return nil
		}
		return block(done, last)
	})
}

// applyIncrement adds the Nats-Incr header of m, if any, to the counter's previous value. That value is in the last
// element of history. Like nats-server, it makes the new value the payload of m. It also returns the new value.
func applyIncrement(m *store.Record, history []messageAffectedByBatch) *big.Int {
	value := new(big.Int)
	if len(history) > 0 {
		value.Set(history[len(history)-1].value)
	}
	add := protocol.HeaderValue(m.Header, incrementHeader)
	if n, ok := new(big.Int).SetString(string(add), 10); ok && len(add) <= maxCounterBytes {
		m.Payload = fmt.Appendf(nil, `{"val":"%d"}`, value.Add(value, n))
	}
	return value
}

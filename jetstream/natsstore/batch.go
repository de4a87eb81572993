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

// Headers of atomic batches, and of messages that change what is stored before them.
const (
	batchIDHeader     = "Nats-Batch-Id"
	batchSeqHeader    = "Nats-Batch-Sequence"
	batchCommitHeader = "Nats-Batch-Commit"
	incrementHeader   = "Nats-Incr"
	rollupHeader      = "Nats-Rollup"
)

// batchRest is the missing part of an atomic batch that the server was storing when it died. The client had
// committed it, so all of it is staged in a store of its own:
//
//	batches/<id>/   meta.inf, msgs/1.blk, …; its name is that of the directory
type batchRest struct {
	staged *Stream
	total  uint64 // messages of the batch

	// The last message of the batch that the stream has: its position in the batch, its sequence, and its
	// time, which the others share.
	have, seq uint64
	time      int64

	// before has the stream's messages on the subjects that the rest increments or rolls up.
	before map[string][]earlier
}

// earlier is a message that a batch rolls up or increments.
type earlier struct {
	seq   uint64
	value *big.Int // of a counter
}

// errFound ends a search.
var errFound = errors.New("found")

// findBatchRest checks whether the newest message belongs to an incompletely stored batch.
func (s *Stream) findBatchRest() error {
	subdirs, err := fs.ReadDir(s.dir, batchesDir)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(subdirs) == 0 || s.exact {
		return nil
	}
	if err != nil {
		return err
	}
	r, id, err := s.lastOfBatch()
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
			s.note("%s: %v", path.Join(batchesDir, f.Name()), err)
			continue
		}
		if r.staged = staged; !r.isBatch(id) {
			continue
		}
		if err := r.prepare(s); err != nil || r.total <= r.have {
			return err
		}
		s.rest = r
		s.Bytes += staged.Bytes
		s.note("a batch of %d messages was committed and not yet all stored: the last %d come from %s", r.total, r.total-r.have, path.Join(batchesDir, f.Name()))
		return nil
	}
	return nil
}

// lastOfBatch finds the newest message, and the ID of its batch if the batch continues after it.
func (s *Stream) lastOfBatch() (r *batchRest, id string, err error) {
	r = new(batchRest)
	for i := len(s.blocks) - 1; i >= 0 && r.seq == 0 && err == nil; i-- {
		newest := uint64(0) // including deleted messages
		err = s.scanBlock(s.blocks[i], func(m *store.Record) {
			r.seq, r.time, newest = m.Seq, m.Time, m.Seq
			id = string(protocol.HeaderValue(m.Header, batchIDHeader))
			r.have = batchSeq(m.Header)
			if protocol.HeaderValue(m.Header, batchCommitHeader) != nil || r.have == 0 {
				id = ""
			}
		}, func(seq uint64, _ int64) { newest = max(newest, seq) })
		if newest > r.seq {
			return r, "", err
		}
	}
	return r, id, err
}

// scanBlock visits all records of a block, deleted or not.
func (s *Stream) scanBlock(number uint64, message func(*store.Record), other func(seq uint64, time int64)) error {
	raw, err := s.rawBlock(number)
	if err != nil {
		return err
	}
	plain, _ := plainBlock(raw)
	v := visitor{
		message:   func(m *store.Record) error { message(m); return nil },
		tombstone: other,
		skipped:   other,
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

// isBatch reports whether the staged messages are those of a batch.
func (r *batchRest) isBatch(id string) bool {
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

// each calls fn for the messages that the stream does not have, block by block.
func (r *batchRest) each(fn func(m *store.Record, place uint64) error, block func(done int) error) error {
	return r.staged.Visit(0, &Visitor{
		Message: func(m *store.Record) error {
			if place := batchSeq(m.Header); place > r.have {
				return fn(m, place)
			}
			return nil
		},
		Deleted: func(uint64) error { return nil },
		Block:   func(done int, _ uint64, _ int64) error { return block(done) },
	})
}

// prepare finds the length of the batch, and the stream's messages on the subjects that the rest increments or
// rolls up.
func (r *batchRest) prepare(s *Stream) error {
	r.before = make(map[string][]earlier)
	err := r.each(func(m *store.Record, place uint64) error {
		r.total = max(r.total, place)
		if protocol.HeaderValue(m.Header, incrementHeader) != nil || rollsUp(m) {
			r.before[string(m.Subject)] = nil
		}
		return nil
	}, func(int) error { return nil })
	if err != nil || len(r.before) == 0 {
		return err
	}
	var dead seqSet
	err = s.Visit(0, &Visitor{
		Message: func(m *store.Record) error {
			if list, ok := r.before[string(m.Subject)]; ok {
				r.before[string(m.Subject)] = append(list, earlier{m.Seq, counterValue(m.Payload)})
			}
			return nil
		},
		Deleted: func(seq uint64) error { dead.add(seq); return nil },
		Block:   func(int, uint64, int64) error { return nil },
	})
	for subj, list := range r.before {
		r.before[subj] = slices.Clip(slices.DeleteFunc(list, func(e earlier) bool { return dead.has(e.seq) }))
	}
	return err
}

func rollsUp(m *store.Record) bool {
	return strings.EqualFold(string(protocol.HeaderValue(m.Header, rollupHeader)), "sub")
}

// maxCounterBytes bounds the text of a counter's value.
const maxCounterBytes = 1 << 16

// counterValue returns the value in a counter's message, 0 for none.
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

// visit passes the rest of the batch to v as if it had been stored, beginning with staged block number skip.
func (r *batchRest) visit(skip int, v *Visitor, block func(done int, last uint64) error) error {
	before, last, done := maps.Clone(r.before), r.seq, 0
	return r.each(func(m *store.Record, place uint64) error {
		last = r.seq + place - r.have
		m.Seq, m.Time = last, r.time
		if place == r.total && protocol.HeaderValue(m.Header, batchCommitHeader) == nil {
			m.Header = protocol.AppendWithHeader(nil, m.Header, batchCommitHeader, "1")
		}
		list, ok := before[string(m.Subject)]
		if !ok && done >= skip {
			return v.Message(m)
		}
		if rollsUp(m) {
			for _, e := range list {
				if done < skip {
					break
				}
				if err := v.Deleted(e.seq); err != nil {
					return err
				}
			}
			list = nil
		}
		value := count(m, list)
		before[string(m.Subject)] = append(list, earlier{last, value})
		if done < skip {
			return nil
		}
		return v.Message(m)
	}, func(n int) error {
		if done = n; done <= skip {
			return nil
		}
		return block(done, last)
	})
}

// count replaces the payload of an increment by that of the stored message: the value
// of the counter.
func count(m *store.Record, before []earlier) *big.Int {
	value := new(big.Int)
	if len(before) > 0 {
		value.Set(before[len(before)-1].value)
	}
	add := protocol.HeaderValue(m.Header, incrementHeader)
	if n, ok := new(big.Int).SetString(string(add), 10); ok && len(add) <= maxCounterBytes {
		m.Payload = fmt.Appendf(nil, `{"val":"%d"}`, value.Add(value, n))
	}
	return value
}

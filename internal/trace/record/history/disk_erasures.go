package history

// This file takes forgotten items out of the files: those of erased messages, and of accounts that have ended. They are
// overwritten with spaces, so that each batch keeps its place and its size. [I-35] [I-46]

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// erasureSubject has the erasures, by which a start resumes their work. Its batches are JSON arrays, which no release
// takes for items.
const erasureSubject = "erasures"

const (
	// erasuresPerBatch keeps a batch of erasures below the smallest capacity.
	erasuresPerBatch = 16
	// sweepStepBytes is how much one step of a sweep reads. A history of the default size takes one step.
	sweepStepBytes = 8 << 20
	// sweepPause follows each sweep, so that the next one handles many erasures at once.
	sweepPause = 3 * time.Second
)

// sweepState is the progress of the passes over the store that remove forgotten items.
type sweepState struct {
	// done and running are the values of History.NumForgettings when the last complete pass and the current one began.
	done, running uint64
	nextSeq       uint64 // 0 between two passes
	pausedUntil   time.Time
}

// writeErasures stores the erasures that are new, or that could not be stored before.
func (d *Disk) writeErasures() {
	list, mark := d.history.ListErasures(d.erasureMark)
	for part := range slices.Chunk(list, erasuresPerBatch) {
		batch := encode(part)
		if !d.writeBatch(erasureSubject, batch) {
			return
		}
		d.sampleIfDue(len(batch))
	}
	d.erasureMark = mark
}

// restoreErasures tells the history the erasures in s.
func (d *Disk) restoreErasures(s *file.Store) error {
	var all []drops.Erasure
	err := readEachBatch(s, store.NewFilter(erasureSubject), 1, func(batch *store.Record) bool {
		var list []drops.Erasure
		if json.Unmarshal(batch.Payload, &list) == nil {
			all = append(all, list...)
		}
		return true
	})
	d.history.RestoreErasures(all)
	return err
}

// sweepIfDue takes the next step of a sweep, if items have been forgotten since the last one began.
func (d *Disk) sweepIfDue() {
	w, s := &d.sweep, d.store.Load()
	if s == nil || time.Now().Before(w.pausedUntil) {
		return
	}
	if w.nextSeq == 0 {
		w.running = d.history.NumForgettings()
	}
	if w.running == w.done {
		return
	}
	blank := d.newBlanker()
	seqs, next, err := findChangedBatches(s, w.nextSeq, blank)
	// The pass also rewrites the segments with batches that were removed to make room, which no search can read.
	pass := file.NewEditingSweep(seqs, func(batch *store.Record) { blank(batch) })
	for isDone := false; err == nil && !isDone; {
		isDone, err = s.SweepRemovedMessages(pass)
	}
	d.fail(err)
	if err == nil {
		w.nextSeq = next
	}
	if err == nil && next == 0 {
		w.done = w.running
	}
	if err != nil || next == 0 {
		w.pausedUntil = time.Now().Add(sweepPause)
	}
}

// findChangedBatches reads up to sweepStepBytes from the given sequence on, and returns the batches that blank changes.
// next is 0 if it has reached the end.
func findChangedBatches(s *file.Store, from uint64, blank func(*store.Record) bool) (seqs []uint64, next uint64, err error) {
	size := 0
	err = readEachBatch(s, nil, max(from, 1), func(batch *store.Record) bool {
		size += len(batch.Payload)
		batch.Payload = bytes.Clone(batch.Payload)
		if blank(batch) {
			seqs = append(seqs, batch.Seq)
		}
		if size >= sweepStepBytes {
			next = batch.Seq + 1
		}
		return next == 0
	})
	return seqs, next, err
}

// newBlanker returns a function that overwrites what is forgotten in a batch, and reports whether there was any.
func (d *Disk) newBlanker() func(batch *store.Record) bool {
	beginnings := make(map[string]bool) // of the lines that are worth decoding
	for _, account := range d.history.ListForgetfulAccounts() {
		beginnings[`{"acc":`+string(encode(account))] = true
	}
	return func(batch *store.Record) (isChanged bool) {
		switch string(batch.Subject) {
		case departureSubject:
			return d.blankDepartures(batch.Payload)
		case batchSubject, sampleSubject:
			for line := range bytes.Lines(batch.Payload) {
				beginning, _, _ := bytes.Cut(line, []byte(`,"serial":`))
				isCandidate := beginnings[string(beginning)] || drops.HasStreamEvent(line)
				if isCandidate && slices.ContainsFunc(decodeBatch(line, nil), d.history.IsForgotten) {
					overwrite(bytes.TrimSuffix(line, []byte("\n")), nil)
					isChanged = true
				}
			}
		}
		return isChanged
	}
}

// blankDepartures removes the subscribers of accounts that have ended from a batch, and reports whether it had any.
func (d *Disk) blankDepartures(batch []byte) bool {
	var all []json.RawMessage
	if json.Unmarshal(batch, &all) != nil {
		return false
	}
	count := len(all)
	kept := slices.DeleteFunc(all, func(text json.RawMessage) bool {
		var x drops.Departure
		return json.Unmarshal(text, &x) == nil && !x.Subscriber.Time.After(d.history.EndOf(x.Account))
	})
	if len(kept) == count {
		return false
	}
	overwrite(batch, encode(kept))
	return true
}

// overwrite copies text, which is no longer, to b, and fills the rest with spaces.
func overwrite(b, text []byte) {
	for i := copy(b, text); i < len(b); i++ {
		b[i] = ' '
	}
}

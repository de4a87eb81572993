package history

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// maxWriteDelay is the longest time that an item is assumed to wait for its batch. A search with Until skips the
// batches after that.
const maxWriteDelay = 10 * time.Minute

// Why a part of the disk was not searched. [I-1]
const (
	whyDiskBusy    = "other searches were reading it"
	whyDiskSlow    = "it could not be read to its beginning in time"
	whyDiskFailed  = "it cannot be opened"
	whyDiskDamaged = "a part of it is damaged or cannot be read"
)

// Scan implements drops.Archive.
func (d *Disk) Scan(q *drops.Search, yield func(x *drops.Item, isCopy bool) bool) drops.Reach {
	timeout := time.NewTimer(time.Until(q.Deadline))
	defer timeout.Stop()
	if d.isUnmade.Load() {
		return drops.Reach{Since: d.opened}
	}
	s := d.store.Load()
	if s == nil {
		return drops.Reach{Since: time.Now(), Incomplete: whyDiskFailed}
	}
	release := d.scans.acquire(strings.Join(q.Accounts, " "), timeout.C)
	if release == nil {
		return drops.Reach{Since: time.Now(), Incomplete: whyDiskBusy}
	}
	// The disk is read on another goroutine, so that one that hangs does not keep the search beyond its deadline.
	steps := make(chan scanStep, 16)
	stop := make(chan struct{})
	search := *q
	defer close(stop)
	d.goroutines.Go("scan history", func() {
		defer release()
		defer close(steps)
		d.readBatches(s, &search, func(step scanStep) bool {
			select {
			case steps <- step:
				return true
			case <-stop:
				return false
			}
		})
	})
	// Unless the scan times out, reach.Since is the beginning of the history. The time at which it stopped would reveal
	// that of a match.
	reach := drops.Reach{IsCut: s.State().FirstSeq > 1}
	for reached := time.Now(); ; {
		select {
		case step, ok := <-steps:
			switch {
			case !ok || slices.ContainsFunc(step.items, func(x *drops.Item) bool { return !yield(x, step.isSample) }):
				return reach
			case step.isDamaged:
				reach.Incomplete = whyDiskDamaged
			case reach.Since.IsZero():
				reach.Since = step.time
			default:
				reached = step.time
			}
		case <-timeout.C:
			return drops.Reach{Since: reached, Incomplete: whyDiskSlow}
		}
	}
}

// scanSlots limits the scans in progress, so that one account cannot keep the others from the disk.
type scanSlots struct {
	all       chan struct{} // has an element for each scan
	byAccount sync.Map      // of chan struct{}, which is closed when the account's scan ends
}

// acquire waits for the account's turn, and returns the function that ends it. It returns nil after the timeout.
func (s *scanSlots) acquire(account string, timeout <-chan time.Time) (release func()) {
	own := make(chan struct{})
	for {
		other, isTaken := s.byAccount.LoadOrStore(account, own)
		if !isTaken {
			break
		}
		select {
		case <-other.(chan struct{}):
		case <-timeout:
			return nil
		}
	}
	endTurn := func() {
		s.byAccount.Delete(account)
		close(own)
	}
	select {
	case s.all <- struct{}{}:
		return func() { <-s.all; endTurn() }
	case <-timeout:
		endTurn()
		return nil
	}
}

// scanStep is the progress of a scan. The first step has only the time at which the history begins.
type scanStep struct {
	items               []*drops.Item // those of one batch that may match
	time                time.Time     // when the batch was written
	isSample, isDamaged bool
}

// readBatches reads the store backwards, for as long as report returns true.
func (d *Disk) readBatches(s *file.Store, q *drops.Search, report func(scanStep) bool) {
	state, needles := s.State(), needlesOf(q)
	if !report(scanStep{time: d.findBeginning(s)}) {
		return
	}
	first, last := max(state.FirstSeq, s.SeqByTime(store.Nanos(q.Since))), state.LastSeq
	if !q.Until.IsZero() {
		last = min(last, s.SeqAfterTime(store.Nanos(q.Until.Add(maxWriteDelay))))
	}
	var batch store.Record
	for seq := last; state.Messages > 0 && seq >= first; seq-- {
		step := scanStep{isDamaged: true}
		switch err := s.Load(seq, &batch); {
		case err == nil:
			step = scanStep{time: time.Unix(0, batch.Time), isSample: string(batch.Subject) == sampleSubject}
			step.items = decodeBatch(batch.Payload, needles)
		case store.ReadFailure(err) == nil: // it has been evicted meanwhile
			continue
		case d.store.Load() != s: // the store has been closed
			report(step)
			return
		case !d.hasLoggedDamage.Swap(true):
			d.log.Errorf("The history of failures in %s has a part that cannot be read, which searches skip: %q", d.opts.Store.Dir, err.Error())
		}
		if !report(step) {
			return
		}
	}
}

// findBeginning returns the time since which the store has all that it was given.
func (d *Disk) findBeginning(s *file.Store) time.Time {
	state, since := s.State(), time.Now().Add(-d.opts.MaxAge)
	if state.Messages > 0 {
		since = state.FirstTime
		var batch store.Record
		if s.Load(state.FirstSeq, &batch) == nil && string(batch.Subject) == batchSubject {
			line, _, _ := bytes.Cut(batch.Payload, []byte("\n"))
			if items := decodeBatch(line, nil); len(items) > 0 {
				since = items[0].Time // the batch was written a little later
			}
		}
	}
	if state.FirstSeq <= 1 && (state.Messages == 0 || d.opened.Before(since)) {
		return d.opened // nothing was ever removed, so the history also covers the quiet time before its first item
	}
	return since
}

// needlesOf returns texts that the JSON of each matching item contains.
func needlesOf(q *drops.Search) (needles [][]byte) {
	add := func(key, value string) {
		if value != "" {
			needles = append(needles, append([]byte(key+`":`), encode(value)...))
		}
	}
	add("id", q.ID)
	add("trace_id", q.TraceID)
	add("stream", q.Stream)
	add("reason", q.Reason)
	if len(q.Accounts) == 1 {
		add("acc", q.Accounts[0])
	}
	if prefix := q.Subject[:strings.IndexAny(q.Subject+"*", "*>")]; prefix != "" {
		add("subject", prefix)
		needles[len(needles)-1] = bytes.TrimSuffix(needles[len(needles)-1], []byte(`"`))
	}
	if q.Watched {
		needles = append(needles, []byte(`result":`))
	}
	return needles
}

// decodeBatch returns the items of a batch whose lines have all needles, the newest first.
func decodeBatch(batch []byte, needles [][]byte) (items []*drops.Item) {
	hasAll := func(text []byte) bool {
		return !slices.ContainsFunc(needles, func(needle []byte) bool { return !bytes.Contains(text, needle) })
	}
	if !hasAll(batch) {
		return nil
	}
	for line := range bytes.Lines(batch) {
		if !hasAll(line) {
			continue
		}
		if x := new(drops.Item); json.Unmarshal(line, x) == nil {
			x.ReadOldDetail()
			items = append(items, x)
		}
	}
	slices.Reverse(items)
	return items
}

package history

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/store"
)

// maxWriteDelay is how much younger than its items a batch is assumed to be at most, when a search skips the newest batches.
const maxWriteDelay = 10 * time.Minute

// Scan implements drops.Archive.
func (d *Disk) Scan(q *drops.Search, yield func(*drops.Item) bool) (since time.Time) {
	timeout := time.NewTimer(time.Until(q.Deadline))
	defer timeout.Stop()
	select {
	case d.scans <- struct{}{}:
	case <-timeout.C:
		return time.Now()
	}
	// The disk is read on another goroutine, so that one that hangs does not keep the search beyond its deadline.
	steps, stop := make(chan scanStep, 16), make(chan struct{})
	defer close(stop)
	d.goroutines.Go("scan history", func() {
		defer func() { <-d.scans }()
		defer close(steps)
		d.readBatches(*q, func(step scanStep) bool {
			select {
			case steps <- step:
				return true
			case <-stop:
				return false
			}
		})
	})
	for since = time.Now(); ; {
		select {
		case step, ok := <-steps:
			if !ok {
				return since
			}
			if since = step.since; slices.ContainsFunc(step.items, func(x *drops.Item) bool { return !yield(x) }) {
				return since
			}
		case <-timeout.C:
			return since
		}
	}
}

// scanStep is the progress of a scan: the items that may match, and how far back it has come.
type scanStep struct {
	items []*drops.Item
	since time.Time
}

// readBatches reads the store backwards, for as long as report returns true. It ends at a batch that cannot be read now, and
// skips those that are damaged.
func (d *Disk) readBatches(q drops.Search, report func(scanStep) bool) {
	s := d.store.Load()
	if s == nil {
		return
	}
	state, needles := s.State(), needlesOf(&q)
	last := state.LastSeq
	if !q.Until.IsZero() {
		last = min(last, s.SeqByTime(store.Nanos(q.Until.Add(maxWriteDelay))))
	}
	var batch store.Record
	for seq := last; state.Messages > 0 && seq >= state.FirstSeq; seq-- {
		if err := s.Load(seq, &batch); errors.Is(store.ReadFailure(err), store.ErrUnreadable) {
			return
		} else if err != nil {
			continue
		}
		written := time.Unix(0, batch.Time)
		if written.Before(q.Since) {
			report(scanStep{since: q.Since})
			return
		}
		if !report(scanStep{decodeBatch(batch.Payload, needles), written}) {
			return
		}
	}
	since := time.Now().Add(-d.opts.MaxAge)
	if items := decodeBatch(batch.Payload, nil); len(items) > 0 {
		since = items[len(items)-1].Time // of the oldest batch, which was written a little later
	}
	if state.FirstSeq <= 1 && (state.Messages == 0 || d.opened.Before(since)) {
		since = d.opened // nothing was ever removed, so the history also covers the quiet time before its first item
	}
	report(scanStep{since: since})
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
			items = append(items, x)
		}
	}
	slices.Reverse(items)
	return items
}

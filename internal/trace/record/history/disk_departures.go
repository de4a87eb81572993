package history

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// departureSubject has the subscribers that have gone. Its batches are JSON arrays, which no release takes for items.
// [I-56]
const departureSubject = "departures"

// Subscribers come and go on a healthy system too, so they get only a share of the store: once in each period, and once
// more at Close.
const (
	departureShare  = 8 // one part in this many
	departurePeriod = time.Hour
)

// writeNewDepartures stores the departures since the last call, as far as their share allows.
func (d *Disk) writeNewDepartures() {
	if time.Since(d.departurePeriodStart) > departurePeriod {
		d.departurePeriodStart, d.departureBytes = time.Now(), 0
	}
	var list []*drops.Departure
	list, d.departureMark = d.history.ListDepartures(d.departureMark)
	d.departureBytes += d.writeDepartures(list, d.capacity()/departureShare-d.departureBytes)
}

// writeAllDepartures stores the latest departures, whether or not the store still has them.
func (d *Disk) writeAllDepartures() {
	list, _ := d.history.ListDepartures(0)
	d.writeDepartures(list, d.capacity()/departureShare)
}

// writeDepartures stores those of list that fit into the given number of bytes, and returns how many bytes that took.
func (d *Disk) writeDepartures(list []*drops.Departure, room int64) (written int64) {
	var batch []json.RawMessage
	batchBytes := 0
	for i, x := range list {
		if text := encode(x); written+int64(len(text)) <= room {
			batch = append(batch, text)
			batchBytes += len(text)
			written += int64(len(text))
		}
		isComplete := batchBytes >= d.batchBytes() || i == len(list)-1
		if !isComplete || len(batch) == 0 {
			continue
		}
		if !d.writeBatch(departureSubject, encode(batch)) {
			break
		}
		d.sampleIfDue(batchBytes)
		batch, batchBytes = nil, 0
	}
	return written
}

// restoreDepartures tells the history the latest departures in s. It skips what cannot be read, which searches report.
func (d *Disk) restoreDepartures(s *file.Store) {
	const maxRestoredBytes = 4 << 20
	var payloads [][]byte
	size := 0
	_ = readEachBatch(s, store.NewFilter(departureSubject), 1, func(batch *store.Record) bool {
		payloads = append(payloads, bytes.Clone(batch.Payload))
		size += len(batch.Payload)
		for size > maxRestoredBytes {
			size, payloads = size-len(payloads[0]), payloads[1:]
		}
		return true
	})
	var all []*drops.Departure
	for _, payload := range payloads {
		var list []drops.Departure
		if json.Unmarshal(payload, &list) != nil {
			continue
		}
		for i := range list {
			all = append(all, &list[i])
		}
	}
	d.history.RestoreDepartures(all)
}

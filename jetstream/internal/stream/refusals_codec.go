package stream

// This file encodes the refused publishes as a part of a stream's outcomes. [I-12]

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/investigate/diagnosis"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

// selectNotedRefusals returns those of the refusals that a note can be about. One by a clock that was ahead would not
// age.
func (s *Stream) selectNotedRefusals(all []diagnosis.PublishRefusal) []diagnosis.PublishRefusal {
	if s.isForMQTT() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(all), func(r diagnosis.PublishRefusal) bool {
		last := r.Last.UnixNano()
		return s.clock.IsFuture(last) || time.Duration(s.clock.Now()-last) >= diagnosis.RoutineMemory
	})
}

func appendRefusals(b []byte, list []diagnosis.PublishRefusal) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for i := range list {
		r := &list[i]
		err, from := cmp.Or(r.Error, new(api.Error)), cmp.Or(r.Example.From, new(drops.Party))
		for _, t := range [...]time.Time{r.First, r.Last, cmp.Or(r.LastLost, r.First)} {
			b = binary.AppendVarint(b, t.UnixNano())
		}
		for _, n := range [...]uint64{r.Count, r.Lost, r.LastSeq, uint64(err.Code), uint64(err.ErrCode)} {
			b = binary.AppendUvarint(b, n)
		}
		for _, text := range [...]string{err.Description, r.Reason.String(), r.Example.Detail, from.Kind, from.Name, from.User} {
			b = store.AppendText(b, text)
		}
	}
	return b
}

func parseRefusals(v *store.Varints) (list []diagnosis.PublishRefusal) {
	n := v.Uint()
	if n > maxRefusalKinds {
		v.Bad = true
		return nil
	}
	for range n {
		r := diagnosis.PublishRefusal{
			First: clock.UnixTime(v.Int()), Last: clock.UnixTime(v.Int()), LastLost: clock.UnixTime(v.Int()),
			Count: v.Uint(), Lost: v.Uint(), LastSeq: v.Uint(),
			Error:   &api.Error{Code: int(v.Uint()), ErrCode: uint16(v.Uint()), Description: v.Text()},
			Reason:  drops.ParseReason(v.Text()),
			Example: drops.Record{Detail: v.Text(), From: &drops.Party{Kind: v.Text(), Name: v.Text(), User: v.Text()}},
		}
		if *r.Error == (api.Error{}) {
			r.Error = nil
		}
		list = append(list, r)
	}
	return list
}

package stream

import (
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
)

//
func TestWriteOrderRefusesLowerEpochs(t *testing.T) {
	superseded, outOfOrder := api.ErrStreamWrongLastSequence.ErrCode, api.ErrStreamWrongLastSequenceConstant.ErrCode
	var o writeOrder
	for _, c := range []struct {
		name                            string
		number, previous, client, epoch uint64
		want                            uint16
	}{
		{"the first write", 1, 0, 7, 10, 0},
		{"a later connection, behind a lost write", 3, 2, 7, 20, outOfOrder},
		{"the lost write", 2, 1, 7, 10, 0},
		{"the later connection again", 3, 2, 7, 20, 0},
		{"a late write", 4, 0, 7, 10, superseded},
		{"its successor", 5, 4, 7, 10, superseded},
		{"a raised epoch does not overtake refused writes", 6, 5, 7, 30, outOfOrder},
		{"another client", 7, 0, 8, 10, 0},
		{"no epoch", 8, 0, 7, 0, 0},
	} {
		var got uint16
		if err := o.admit(c.number, c.previous, c.client, c.epoch); err != nil {
			got = err.ErrCode
		}
		if got != c.want {
			t.Errorf("%s: got error %d, want %d", c.name, got, c.want)
		}
	}
}

//
func TestWriteOrderRemembersTheLatestClients(t *testing.T) {
	const busy, idle = 1, 2
	var o writeOrder
	_ = o.admit(1, 0, idle, 20)
	for i := range uint64(3 * maxClientEpochs) {
		if i%maxClientEpochs == 0 {
			_ = o.admit(1, 0, busy, 20)
		}
		_ = o.admit(1, 0, 100+i, 20)
	}
	if n := o.epochs.Len(); n > 2*maxClientEpochs {
		t.Errorf("the leader remembers %d clients", n)
	}
	if errBusy, errIdle := o.admit(1, 0, busy, 10), o.admit(1, 0, idle, 10); errBusy == nil || errIdle != nil {
		t.Errorf("late writes: got %v for the busy client and %v for the idle one", errBusy, errIdle)
	}
}

//
func TestWriteOrderTellsNeighboringWritesApart(t *testing.T) {
	const last, probe = 200, 1 << 40
	var o writeOrder
	for number := uint64(3); number <= last; number += 3 {
		_ = o.admit(number, 0, 0, 0)
	}
	for previous := uint64(1); previous <= last; previous++ {
		if err := o.admit(probe, previous, 0, 0); (err == nil) != (previous%3 == 0) {
			t.Errorf("a write after number %d: got %v", previous, err)
		}
	}
}

// Only the header that numbers a write is removed, and a requeued publish's block is left as it is.
func TestWriteOrderHeaderIsRemoved(t *testing.T) {
	const start, order, id = "NATS/1.0\r\n", "Midge-Write-Order:1 0 _\r\n", "Nats-Msg-Id:a\r\n"
	for _, lines := range []string{id + order, order + id, order + id + order, id + "Midge-Write-Order: 1 0 _\r\n"} {
		for _, isRequeued := range []bool{false, true} {
			block := start + lines + "\r\n"
			it := &inboxItem{header: []byte(block), requeued: isRequeued}
			p := &incomingMessage{header: it.header, item: it}
			s := &Stream{Name: "$MQTT_msgs", Env: &Env{}}
			s.clearLeaderState()
			if why := s.ingester.checkWriteOrder(p); why != nil || string(p.header) != start+id+"\r\n" {
				t.Errorf("%q has become %q, with the refusal %v", block, p.header, why)
			}
			if s.ingester.writeOrder.admit(2, 1, 0, 0) != nil {
				t.Errorf("the write in %q was not recorded", block)
			}
			if isRequeued && string(it.header) != block {
				t.Errorf("the requeued %q was changed to %q", block, it.header)
			}
		}
	}
}

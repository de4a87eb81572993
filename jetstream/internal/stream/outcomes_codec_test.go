package stream

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// Any history that can be read says the same after it has been saved again. [I-91]
func FuzzRemovalHistory(f *testing.F) {
	var h removalHistory
	var unhandled unhandledSet
	unhandled.add("billing", api.UnhandledWaiting, store.SeqRange{First: 1, Last: 9})
	h.add(store.CausePurge, oneSeq(1), 100, &api.RemovalRequester{Kind: "Client", Name: "admin"}, &unhandled)
	h.add(store.CauseAck, oneSeq(2), 200, nil, nil)
	h.add(store.CauseAck, oneSeq(4), 300, nil, nil)
	expectSameAfterSave(f, &h)
	f.Add(h.appendTo(nil))
	f.Fuzz(func(t *testing.T, text []byte) {
		v := event.NewReader(text)
		h := parseRemovalHistory(v)
		if !v.Bad && len(text) < maxRemovalLogBytes/2 {
			expectSameAfterSave(t, &h)
		}
	})
}

func expectSameAfterSave(t testing.TB, h *removalHistory) {
	t.Helper()
	v := event.NewReader(h.appendTo(nil))
	saved := parseRemovalHistory(v)
	for seq := range uint64(6) {
		if got, want := saved.find(seq), h.find(seq); v.Bad || !reflect.DeepEqual(got, want) {
			t.Errorf("message %d: got %+v, want %+v", seq, got, want)
		}
	}
}

// outcomesOf060 is the start of what 0.6.0 has saved after anna's deletion of message 7, and one refused publish.
const outcomesOf060 = "" +
	"0108467a31333764333701070664656c6574650101430777616974696e6700ffffffffffffffffff0101070000b8b6b1c995eefef731000000010406436c69656e7404616e6e" +
	"61000001acd9b2c495eefef731acd9b2c495eefef731acd9b2c495eefef7310100079003d74e1677726f6e67206c6173742073657175656e63653a20370e73747265616d5f72" +
	"6566757365643e77726f6e67206c6173742073657175656e63653a20373a20697473204e6174732d45787065637465642d4c6173742d53657175656e63652069732022312206" +
	"436c69656e7404616e6e6100"

// Releases read each other's outcomes. [I-91]
func TestOutcomesKeepTheirFormat(t *testing.T) {
	text, _ := hex.DecodeString(outcomesOf060)
	o := parseOutcomesHead(text)
	r := event.NewReader(o.body)
	h := parseRemovalHistory(r)
	var refusals []diagnosis.PublishRefusal
	transferRefusals(r, &refusals)
	if got := h.find(7); r.Bad || got.RemovedBy != api.RemovedByDelete || got.RequestedBy.Name != "anna" || refusals[0].Reason != drops.StreamRefused {
		t.Fatalf("the removal is %+v, and the refusals are %+v", got, refusals)
	}
	w := event.Codec{Output: h.appendTo(nil)}
	transferRefusals(&w, &refusals)
	if !bytes.Equal(w.Output, o.body) {
		t.Errorf("saved again, they are %x", w.Output)
	}
}

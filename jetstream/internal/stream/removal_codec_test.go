package stream

import (
	"reflect"
	"testing"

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
		v := store.Varints{Rest: text}
		h := parseRemovalHistory(&v)
		if !v.Bad && len(text) < maxRemovalLogBytes/2 {
			expectSameAfterSave(t, &h)
		}
	})
}

func expectSameAfterSave(t testing.TB, h *removalHistory) {
	t.Helper()
	v := store.Varints{Rest: h.appendTo(nil)}
	saved := parseRemovalHistory(&v)
	for seq := range uint64(6) {
		if got, want := saved.find(seq), h.find(seq); v.Bad || !reflect.DeepEqual(got, want) {
			t.Errorf("message %d: got %+v, want %+v", seq, got, want)
		}
	}
}

package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// Of the confirmation and the withdrawal of a forming stream only the first takes effect.
func TestFormingEndsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 1)
		n.start("A")
		defer n.stop("A")
		time.Sleep(10 * time.Second)
		r := &Registrar{Server: "A", Node: n.nodes["A"], Streams: new(meta.Assignments), Log: n.logs["A"]}
		k := meta.Key{Account: "APP", Stream: "S"}
		put := func(id string) {
			t.Helper()
			if err := r.Node.Change(func(sm *meta.StateMachine) error { return sm.Put(k, &meta.Record{ID: id, Forming: true}) }); err != nil {
				t.Fatal(err)
			}
		}
		expect := func(what string, got, want *api.Error, assigned string) {
			t.Helper()
			id := ""
			err := r.Node.Change(func(sm *meta.StateMachine) error {
				if rec := sm.Get(k); rec != nil {
					id = rec.ID
				}
				return nil
			})
			if err != nil || got != want || id != assigned {
				t.Errorf("%s: error %v and stream %q, want %v and %q", what, got, id, want, assigned)
			}
		}
		put("1")
		expect("withdraw", r.Withdraw(k, "1"), nil, "")
		expect("confirm too late", r.Confirm(k, "1"), api.ErrStreamNotFound, "")
		put("2")
		expect("withdraw the predecessor", r.Withdraw(k, "1"), nil, "2")
		expect("confirm the predecessor", r.Confirm(k, "1"), api.ErrStreamNotFound, "2")
		expect("confirm", r.Confirm(k, "2"), nil, "2")
		expect("withdraw too late", r.Withdraw(k, "2"), nil, "2")
		put("2")
		expect("withdraw after an outdated change", r.Withdraw(k, "2"), nil, "2")
	})
}

// A server that has not applied a deletion yet cannot bring the stream back by offering it.
func TestDeletedStreamIsNotOffered(t *testing.T) {
	r := &Registrar{Streams: new(meta.Assignments), Blocks: func(meta.Key, string) bool { return true }}
	r.Streams.Note(meta.Key{Account: "APP", Stream: "S"}, &meta.Record{ID: "1", Deleted: time.Now()})
	q := &assignRequest{Account: "APP", Stream: "S", Entry: meta.Record{ID: "1", Config: []byte(`{"name":"S"}`)}, Offered: true}
	if err := r.assignStream(q); err != api.ErrStreamNotFound {
		t.Errorf("the offer gets %v", err)
	}
}

func TestCanConfirm(t *testing.T) {
	st := &State{Present: []Peer{{Server: "A", Confirms: true}, {Server: "B", Confirms: true}}}
	if !st.CanConfirm([]string{"A", "B"}) || st.CanConfirm([]string{"A", "B", "C"}) {
		t.Error("a stream is forming exactly if its servers are online")
	}
	if st.Present = append(st.Present, Peer{Server: "C"}); st.CanConfirm([]string{"A", "B"}) {
		t.Error("a stream is forming although an earlier version may become the meta leader")
	}
}

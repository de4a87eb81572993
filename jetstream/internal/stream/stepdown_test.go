package stream

import (
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// A message that is still in a leader's inbox when it steps down changes nothing: the replica goes on
// to apply the new leader's entries.
func TestQueuedPublishAfterStepDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t,
			&api.StreamConfig{Name: "S", Subjects: []string{"s"}, Storage: api.FileStorage, MaxMsgs: -1, MaxBytes: -1, MaxMsgSize: -1, MaxMsgsPerSubject: -1})
		defer b.stop()
		b.replicate(t)
		oldLeader := b.stream
		b.publish("s", "_INBOX.x", "", "late")
		if err := oldLeader.stopLeading(oldLeader.Messages.(*file.Store).Rollback); err != nil {
			t.Fatal(err)
		}
		oldLeader.input = oldLeader.inbox.takeAll(oldLeader.reusableTurnInput())
		oldLeader.runTurn()
		b.stream = b.follower()
		if err := b.lead(); err != nil {
			t.Fatal(err)
		}
		b.turn(action{do: func(b *bench) { b.publish("s", "_INBOX.x", "", "text") }})
		if err := b.commit(); err != nil {
			t.Fatal(err)
		}
		for _, s := range b.replicas {
			if st := s.Messages.State(); st.Messages != 1 {
				t.Errorf("a replica has %d messages", st.Messages)
			}
		}
	})
}

package stream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// setDiskFull makes writes to the store's segment files fail as on a full disk, or, if the argument is false, succeed
// again.
func (b *bench) setDiskFull(is bool) {
	b.disk.SetHook(func(_ int, op vfs.Op, name string) error {
		if is && op == vfs.OpWrite && strings.Contains(name, ".seg") {
			return vfs.ErrNoSpace
		}
		return nil
	})
}

// send publishes a message and runs the turn that stores or refuses it.
func (b *bench) send(subj, header, payload string) {
	b.turn(action{do: func(b *bench) { b.publish(subj, "_INBOX.x", header, payload) }})
}

// A schedule that was refused because the disk was full never fires. The existing schedule that it would have replaced
// keeps firing. [J-70] [J-100]
func TestFullDiskSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, &api.StreamConfig{
			Name: "S", Subjects: []string{"s.>"}, Storage: api.FileStorage, MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: 1, MaxMsgSize: -1,
			AllowMsgSchedules: true, AllowRollup: true,
		})
		defer b.stop()
		plan := func(target string) string {
			return api.HeaderVersion + "\r\nNats-Schedule: @every 1s\r\nNats-Schedule-Target: " + target + "\r\n\r\n"
		}
		b.send("s.old", plan("s.made"), "old")
		b.setDiskFull(true)
		b.send("s.old", plan("s.wrong"), "new")
		b.send("s.new", plan("s.wrong"), "new")
		b.setDiskFull(false)
		b.send("s.0", "", "text")
		b.send("s.1", "", "text")
		<-time.After(5 * time.Second)
		b.turn(action{do: func(*bench) {}})
		got := map[string]string{}
		var m store.Record
		for s := range b.stream.Messages.Subjects(nil) {
			got[s.Subject] = ""
		}
		for subj := range got {
			if err := b.stream.Messages.LastFor(subj, 0, &m); err != nil {
				t.Fatal(err)
			}
			got[subj] = string(m.Payload)
		}
		if len(got) != 4 || got["s.old"] != "old" || got["s.made"] != "old" {
			t.Errorf("the stream has %q\n%q", got, b.received)
		}
	})
}

// The id of a message that was refused because the disk was full can be used again, even after a restart. [J-23] [J-70]
func TestFullDiskDoesNotSaveRefusedID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, &api.StreamConfig{
			Name: "S", Subjects: []string{"s.>"}, Storage: api.FileStorage, MaxMsgs: -1, MaxBytes: -1,
			MaxMsgsPerSubject: -1, MaxMsgSize: -1, Duplicates: time.Minute,
		})
		defer b.stop()
		const id = api.HeaderVersion + "\r\nNats-Msg-Id: one\r\n\r\n"
		b.send("s.1", "", "there is a segment")
		b.setDiskFull(true)
		b.turn(action{do: func(b *bench) {
			b.publish("s.1", "_INBOX.x", id, "refused")
			b.stream.inbox.push(inboxItem{kind: itemCall, call: b.stream.saveMsgIDsAfterCommit})
		}})
		b.setDiskFull(false)
		b.send("s.1", "", "more")
		b.stream.clock.StopAllTimers()
		b.stream.initLeaderState() // as a restart does
		b.stream.recoverMsgIDs(b.stream.clock.ReadStreamTime())
		b.send("s.1", id, "again")
		if last := b.received[len(b.received)-1]; !strings.Contains(last, `\"seq\":3}`) {
			t.Errorf("the response is %s", last)
		}
	})
}

package jetstream

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The clock is an hour behind after a restart: timestamps follow it, message IDs are still known,
// consumers continue, and a start time skips no message. [jetstream-store.md 4.7]
func TestClockSetBackAcrossRestart(t *testing.T) {
	disk := vfs.NewMem()
	synctest.Test(t, func(t *testing.T) {
		<-time.After(time.Hour) // each synctest bubble starts at the same fake time
		b := startBench(t, disk, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
		for i := range 3 {
			_, err := b.put("a", fmt.Sprint(i), "Nats-Msg-Id", fmt.Sprint(i))
			must(t, err)
		}
		_, err := b.fetch("S", "C", 1)
		must(t, err)
	})
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, disk, nil)
		if a, err := b.put("a", "0", "Nats-Msg-Id", "0"); err != nil || !a.Duplicate {
			t.Errorf("an id of before: %+v, %v", a, err)
		}
		_, err := b.put("a", "3")
		must(t, err)
		var m api.MsgGetResponse
		must(t, b.requestAPI("STREAM.MSG.GET.S", map[string]any{"seq": 4}, &m))
		last := m.Message.Time
		if !last.Equal(time.Now()) {
			t.Errorf("a message of %v has the timestamp %v", time.Now(), last)
		}
		if got, err := b.fetch("S", "C", 3); err != nil || len(got) != 3 || got[0].payload != "1" {
			t.Errorf("behind what was delivered: %+v, %v", got, err)
		}
		must(t, b.createConsumer("S", map[string]any{"durable_name": "D", "deliver_policy": "by_start_time", "opt_start_time": last}))
		if got, err := b.fetch("S", "D", 4); err != nil || len(got) != 4 {
			t.Errorf("from the last time on: %+v, %v", got, err)
		}
	})
}

// The wall clock is set back by an hour while the server runs. Redeliveries, expiry and intervals are not
// delayed, but a schedule with an absolute time waits for the wall clock. [jetstream-store.md 4.7]
func TestClockSetBackWhileRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var behind atomic.Int64
		b := startBench(t, vfs.NewMem(), func(o *Options) {
			o.WallClock = func(t time.Time) int64 { return t.UnixNano() - behind.Load() }
		})
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "max_age": 2 * time.Minute}))
		must(t, b.createStream(streamConfig{"name": "T", "subjects": []string{"t.*"}, "allow_msg_schedules": true}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "ack_wait": 30 * time.Second}))
		start := time.Now()
		_, err := b.put("a", "1")
		must(t, err)
		for name, when := range map[string]string{"at": "@at " + start.Add(time.Minute).Format(time.RFC3339), "every": "@every 1m"} {
			_, err := b.put("t."+name, "", "Nats-Schedule", when, "Nats-Schedule-Target", "t.fired-"+name)
			must(t, err)
		}
		_, err = b.fetch("S", "C", 1)
		must(t, err)
		behind.Store(int64(time.Hour))
		<-time.After(40 * time.Second)
		if got, err := b.fetch("S", "C", 1); err != nil || len(got) != 1 {
			t.Errorf("delivered again: %+v, %v", got, err)
		}
		<-time.After(3 * time.Minute)
		if info, err := b.streamInfo("S"); err != nil || info.State.Messages != 0 {
			t.Errorf("an old message is kept: %+v, %v", info.State, err)
		}
		fired := func(name string) bool {
			return b.requestAPI("STREAM.MSG.GET.T", map[string]any{"last_by_subj": "t.fired-" + name}, nil) == nil
		}
		if !fired("every") || fired("at") {
			t.Errorf("every minute: %v, at a time of day that is to come: %v", fired("every"), fired("at"))
		}
		<-time.After(time.Hour)
		if !fired("at") {
			t.Error("the time of day has passed")
		}
	})
}

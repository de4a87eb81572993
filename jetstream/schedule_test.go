package jetstream

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A recurring schedule keeps its timing across restarts. It fires when it is due, and only once for all the times that
// it missed while the server was down. A restart alone does not make it fire, even if the messages that it produced
// earlier have been removed. [J-100]
func TestScheduleOverRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		b := startBench(t, disk, nil)
		restart := func(after time.Duration) {
			b.stop()
			<-time.After(after)
			b = startBench(t, disk, nil)
			<-time.After(time.Second)
		}
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "allow_msg_schedules": true}))
		_, err := b.put("s.hourly", "", "Nats-Schedule", "@every 1h", "Nats-Schedule-Target", "s.made")
		must(t, err)
		_, err = b.put("s.far", "", "Nats-Schedule", "@every 2562047h", "Nats-Schedule-Target", "s.made") // beyond the range of Unix nanoseconds
		must(t, err)
		made := func(when string, want int) {
			t.Helper()
			var purged struct{ Purged int }
			must(t, b.requestAPI("STREAM.PURGE.S", map[string]any{"filter": "s.made"}, &purged))
			if purged.Purged != want {
				t.Errorf("%s it has made %d messages, want %d", when, purged.Purged, want)
			}
		}
		restart(time.Minute)
		made("before its time", 0)
		<-time.After(time.Hour)
		made("after an hour", 1)
		restart(time.Minute)
		made("after another restart", 0)
		restart(5 * time.Hour)
		made("after five hours without a server", 1)
		must(t, b.requestAPI("STREAM.PURGE.S", nil, nil))
		restart(2 * time.Hour)
		made("when the schedule is gone", 0)
		if list := b.engine.account("APP").stream("S").Messages.Consumers(); len(list) != 0 {
			t.Errorf("what it kept is left: %q", list)
		}
	})
}

// "Local" is the time zone of the server. [J-100]
func TestScheduleZones(t *testing.T) {
	for zone, ok := range map[string]bool{"Local": true, "Europe/Berlin": true, "UTC": true, "Nowhere": false, "": false} {
		if _, err := headers.ParseSchedule("0 0 5 * * *", []byte(zone)); (err == nil) != ok {
			t.Errorf("%q: %v", zone, err)
		}
	}
	if _, err := headers.ParseSchedule("@every 1h", []byte("Nowhere")); err != headers.ErrTimeZone {
		t.Errorf("an unknown zone where none may be: %v", err)
	}
}

// A message on another subject can cancel a schedule, but cannot remove an ordinary message that way. [J-100]
func TestScheduleIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "allow_msg_schedules": true}))
		hourly := []string{"Nats-Schedule", "@every 1h", "Nats-Schedule-Target", "s.made"}
		if _, err := b.put("s.hourly", "", append(hourly, "Nats-Schedule-TTL", "5m")...); apiErrorCode(err) != 10166 {
			t.Errorf("a schedule with a TTL, which the stream does not allow: %v", err)
		}
		_, err := b.put("s.hourly", "", hourly...)
		must(t, err)
		fill(t, b, "s.plain")
		for scheduler, want := range map[string]uint16{"s.plain": 10212, "s.hourly": 0, "s.unused": 0} {
			if _, err := b.put("s.cancel", "", "Nats-Schedule-Next", "purge", "Nats-Scheduler", scheduler); apiErrorCode(err) != want {
				t.Errorf("canceling %s: %v, want %d", scheduler, err, want)
			}
		}
		<-time.After(2 * time.Hour)
		expectStreamState(t, b, "with the ordinary message and two cancellations", 3, 2)
	})
}

package jetstream

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// firstScrubDelay is how long after startup a stream is first scrubbed, that is, read in full to look for damage.
const firstScrubDelay = time.Hour

// The scrub finds and reports a damaged message that nobody reads. [J-66] [J-129]
func TestScrubFindsDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, disk := restartWithThreeMessages(t)
		in := b.listen("$JS.EVENT.ADVISORY.STREAM.MESSAGES_LOST.S")
		<-time.After(firstScrubDelay / 2)
		flipBitInText(disk, "second")
		<-time.After(time.Minute)
		if problems := b.engine.Health("", "", ""); len(problems) > 0 {
			t.Fatalf("found before anybody has looked: %v", problems)
		}
		<-time.After(firstScrubDelay)
		if _, err := in.next(); err != nil {
			t.Errorf("no advisory: %v", err)
		}
		info, err := b.streamInfo("S")
		must(t, err)
		if problems := b.engine.Health("", "", ""); len(problems) != 1 || info.State.Lost == nil || !slices.Equal(info.State.Lost.Msgs, []uint64{2}) {
			t.Errorf("health says %v, the stream %+v", problems, info.State)
		}
	})
}

// Damage that a read finds in a stream which has long been idle is reported within seconds.
func TestIdleStreamReportsDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, disk := restartWithThreeMessages(t)
		in := b.listen("$JS.EVENT.ADVISORY.STREAM.MESSAGES_LOST.S")
		<-time.After(time.Minute)
		flipBitInText(disk, "second")
		if err := b.engine.accountList()[0].stream("S").Messages.Load(2, new(store.Record)); !errors.Is(err, store.ErrLost) {
			t.Fatalf("the damaged message is read with %v", err)
		}
		found := time.Now()
		if _, err := in.next(); err != nil || time.Since(found) > 5*time.Second {
			t.Errorf("the advisory comes after %v: %v", time.Since(found), err)
		}
	})
}

// A publish ends a stream's idle state: its maintenance runs within a second, not within five.
func TestPublishEndsIdleMaintenanceInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, disk := restartWithThreeMessages(t)
		in := b.listen("$JS.EVENT.ADVISORY.STREAM.MESSAGES_LOST.S")
		<-time.After(time.Minute + time.Second/2) // just after a tick for idle streams
		flipBitInText(disk, "second")
		if err := b.engine.accountList()[0].stream("S").Messages.Load(2, new(store.Record)); !errors.Is(err, store.ErrLost) {
			t.Fatalf("the damaged message is read with %v", err)
		}
		_, err := b.put("a", "fourth")
		must(t, err)
		published := time.Now()
		if _, err := in.next(); err != nil || time.Since(published) > time.Second {
			t.Errorf("the advisory comes after %v: %v", time.Since(published), err)
		}
	})
}

// flipBitInText simulates bit rot: in each file that contains text, it flips one bit of the first occurrence.
func flipBitInText(disk *vfs.Mem, text string) {
	for _, name := range disk.Files() {
		if at := bytes.Index(disk.Bytes(name), []byte(text)); at >= 0 {
			disk.Bytes(name)[at] ^= 4
		}
	}
}

// restartWithThreeMessages returns a server that was restarted with three messages in stream S.
func restartWithThreeMessages(t *testing.T) (*bench, *vfs.Mem) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	for _, text := range []string{"first", "second", "third"} {
		_, err := b.put("a", text)
		must(t, err)
	}
	b.stop()
	return startBench(t, disk, nil), disk
}

package jetstream

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// failReads is a fault hook that fails every read of a message for lack of descriptors.
func failReads(_ int, op vfs.Op, name string) error {
	if (op == vfs.OpOpen || op == vfs.OpRead) && strings.HasSuffix(name, ".seg") {
		return syscall.EMFILE
	}
	return nil
}

// The process has run out of file descriptors when messages are to be delivered, for the first time or again.
// The pull waits, no message is dropped, and the consumer resumes by itself when descriptors are available
// again. [J-45]
func TestConsumerResumesWhenItCanRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		b := startBench(t, disk, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
		fill(t, b, "a", "a")
		got, err := b.fetch("S", "C", 1)
		must(t, err)
		b.stop()

		faults := &vfs.Faults{FS: disk}
		b = startBench(t, faults, nil)
		faults.SetHook(failReads)
		b.send(got[0].reply, "", "", []byte("-NAK"))
		in := b.request("$JS.API.CONSUMER.MSG.NEXT.S.C", "", []byte(`{"batch":2,"expires":60000000000}`))
		<-time.After(5500 * time.Millisecond) // end between two read attempts; during an attempt, only the second read might succeed
		if m, ok := in.poll(); ok {
			t.Errorf("it could not be read, and there is %+v", m)
		}
		faults.SetHook(nil)
		for _, want := range []uint64{1, 2} {
			if m, err := in.next(); err != nil || m.reply == "" || m.seq() != want {
				t.Errorf("%+v, %v; want message %d", m, err, want)
			}
		}
	})
}

// restartUnreadable restarts a server, so that its messages are no longer in memory, and has reads fail.
func restartUnreadable(t *testing.T, b *bench, disk vfs.FS) (*bench, *vfs.Faults) {
	t.Helper()
	b.stop()
	faults := &vfs.Faults{FS: disk}
	b = startBench(t, faults, nil)
	faults.SetHook(failReads)
	return b, faults
}

// A message that cannot be read at the moment is not treated as absent: a get does not return "not found", and
// a publisher that expects none is refused. [J-66]
func TestUnreadableMessageIsNotAbsent(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "allow_direct": true}))
	fill(t, b, "s.a")
	b, _ = restartUnreadable(t, b, disk)
	for _, request := range []string{`{"seq":1}`, `{"last_by_subj":"s.a"}`, `{"seq":1,"batch":5}`, `{"multi_last":["s.*"]}`} {
		m, err := b.request("$JS.API.DIRECT.GET.S", "", []byte(request)).next()
		if err != nil || !strings.Contains(m.header, "500 message cannot be read at the moment") {
			t.Errorf("%s gets the response %q, %v", request, m.header, err)
		}
	}
	if err := b.requestAPI("STREAM.MSG.GET.S", map[string]any{"seq": 1}, nil); apiErrorCode(err) != 10051 {
		t.Errorf("the API's get: %v", err)
	}
	if _, err := b.put("s.b", "", "Nats-Expected-Last-Subject-Sequence", "0", "Nats-Expected-Last-Subject-Sequence-Subject",
		"s.*"); apiErrorCode(err) != 10071 {
		t.Errorf("a message that expects no other: %v", err)
	}
}

// A counter whose value cannot be read refuses to count, and continues from that value later.
func TestUnreadableCounterDoesNotRestart(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"n"}, "allow_msg_counter": true}))
	add := func() string {
		m, err := b.request("n", headerBlock("Nats-Incr", "+5"), nil).next()
		must(t, err)
		return m.payload
	}
	add()
	b, faults := restartUnreadable(t, b, disk)
	if response := add(); !strings.Contains(response, "cannot be read at the moment") {
		t.Errorf("without its value the response is %s", response)
	}
	faults.SetHook(nil)
	if response := add(); !strings.Contains(response, `"val":"10"`) {
		t.Errorf("afterwards the response is %s", response)
	}
}

// A schedule that cannot be read fires when it can, whichever read fails at startup, and also if all reads
// fail when it is due.
func TestUnreadableScheduleFiresLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		b := startBench(t, disk, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "allow_msg_schedules": true}))
		_, err := b.put("s.hourly", "", "Nats-Schedule", "@every 1h", "Nats-Schedule-Target", "s.made")
		must(t, err)
		b.stop()
		hasFired := func(b *bench) bool {
			return b.requestAPI("STREAM.MSG.GET.S", map[string]any{"last_by_subj": "s.made"}, nil) == nil
		}

		faults := &vfs.Faults{FS: disk.Clone()}
		b = startBench(t, faults, nil)
		synctest.Wait()
		calls := faults.Calls()
		faults.SetHook(failReads)
		<-time.After(time.Hour + time.Minute)
		faults.SetHook(nil)
		<-time.After(2 * time.Second)
		if !hasFired(b) {
			t.Error("it could not be read at its time, and does not fire afterwards")
		}
		b.stop()

		for nth := range calls {
			b, err := newBench(&vfs.Faults{FS: disk.Clone(), Hook: func(n int, op vfs.Op, name string) error {
				if n != nth+1 {
					return nil
				}
				return failReads(n, op, name)
			}}, nil)
			must(t, err)
			<-time.After(3 * time.Second)
			if _, offline := b.streamInfo("S"); offline == nil && !hasFired(b) {
				t.Errorf("call %d of the start has failed, and it does not fire", nth+1)
			}
			b.stop()
		}
	})
}

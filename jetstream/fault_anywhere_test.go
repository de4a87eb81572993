package jetstream

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// change is an API request, with a check of what a restarted server shows once it has succeeded.
type change struct {
	send       func(r rig) error
	isInEffect func(r rig) bool
}

// changes lists the requests to test, by description. They apply to the rig that startWithUsedConsumer returns.
var changes = map[string]change{
	"delete the consumer": {
		func(r rig) error { return r.requestAPI("CONSUMER.DELETE.S.C", nil, nil) },
		func(r rig) bool { _, err := r.consumerInfo("S", "C"); return apiErrorCode(err) == 10014 },
	},
	"update the consumer":    changeThreshold(3 * time.Hour),
	"make the consumer pass": changeThreshold(time.Minute),
	"pause the consumer": {
		func(r rig) error {
			return r.requestAPI("CONSUMER.PAUSE.S.C", map[string]any{"pause_until": "2200-01-01T00:00:00Z"}, nil)
		},
		func(r rig) bool { info, err := r.consumerInfo("S", "C"); return err == nil && info.Paused },
	},
	"update the stream": {
		func(r rig) error { return r.setStreamDescription("new") },
		func(r rig) bool {
			info, err := r.streamInfo("S")
			return err == nil && info.Config.Description == "new"
		},
	},
	"delete the stream": {
		func(r rig) error { return r.requestAPI("STREAM.DELETE.S", nil, nil) },
		func(r rig) bool { _, err := r.streamInfo("S"); return apiErrorCode(err) == 10059 },
	},
}

func changeThreshold(to time.Duration) change {
	return change{
		func(r rig) error { return r.createConsumerWithThreshold(to) },
		func(r rig) bool {
			info, err := r.consumerInfo("S", "C")
			return err == nil && info.Config.InactiveThreshold == to && info.Delivered.Stream == 3
		},
	}
}

func (r rig) setStreamDescription(text string) error {
	return r.requestAPI("STREAM.UPDATE.S", streamConfig{"name": "S", "subjects": []string{"a"}, "description": text}, nil)
}

// A change that was reported as successful survives a restart, no matter which disk operations failed during the
// request. That includes a change that succeeded only when the client retried. A consumer that still exists keeps its
// position. [J-60] [J-70]
func TestSuccessHoldsAfterAFault(t *testing.T) {
	first := startWithUsedConsumer(t, true, time.Hour)
	must(t, first.createConsumerWithThreshold(2*time.Hour)) // update both, so that each metadata file has an old generation too
	must(t, first.setStreamDescription("old"))
	for name, ch := range changes {
		for _, fault := range []struct {
			cause error
			calls int
		}{{vfs.ErrIO, 1}, {syscall.EMFILE, 2}, {syscall.EMFILE, 4}} {
			for nth, reached := 1, true; reached; nth++ {
				r := startRig(t, first.disk.Clone(), true)
				from := r.faults.Calls() + nth
				r.faults.SetHook(func(n int, _ vfs.Op, _ string) error {
					if n >= from && n < from+fault.calls {
						return fault.cause
					}
					return nil
				})
				err := ch.send(r)
				r.faults.SetHook(nil)
				reached = r.faults.Calls() >= from
				if err != nil {
					err = ch.send(r)
				}
				after := startRig(t, r.disk.Kill(), true)
				if err == nil && !ch.isInEffect(after) {
					t.Errorf("%s, %d times %q from call %d: it succeeded, and is undone\n%s%s", name, fault.calls, fault.cause, nth, r.logged, after.logged)
				}
				if info, err := after.consumerInfo("S", "C"); err == nil && info.Delivered.Stream != 3 {
					t.Errorf("%s, %d times %q from call %d: the consumer is at %+v", name, fault.calls, fault.cause, nth, info.Delivered)
				}
				r.stop()
				after.stop()
			}
		}
	}
}

// A write fails on a full disk, and so does its rollback. A retry is acknowledged only if the message is
// stored. A stream that cannot continue is unhealthy. [J-23] [J-70]
func TestRefusedMessageIsNoDuplicate(t *testing.T) {
	for name, failing := range map[string][]vfs.Op{
		"the files cannot be read again": {vfs.OpWrite, vfs.OpList},
		"the write cannot be taken back": {vfs.OpSync, vfs.OpWrite},
	} {
		r := startRig(t, vfs.NewMem(), true)
		must(t, r.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		fill(t, r.bench, "a")
		var began atomic.Bool
		r.faults.SetHook(func(_ int, op vfs.Op, _ string) error {
			if op == failing[0] || (op == failing[1] && began.Load()) {
				began.Store(true)
				return vfs.ErrNoSpace
			}
			return nil
		})
		var asked []*inbox
		for range 2 {
			asked = append(asked, r.request("a", headerBlock("Nats-Msg-Id", "x"), []byte("text")))
			_ = r.engine.account("APP").stream("S").Inspect(func() {}) // wait until the stream has processed the message
		}
		for try, in := range asked {
			if m, ok := in.poll(); ok && !strings.Contains(m.payload, `"error"`) {
				t.Errorf("%s: try %d gets the response %s", name, try, m.payload)
			}
		}
		if problems, final := r.engine.Health("", "", ""), failing[0] == vfs.OpSync; final != (len(problems) > 0) {
			t.Errorf("%s: health says %v", name, problems)
		}
		r.stop()
	}
}

// A server that could not sync a directory does not record a clean shutdown. [J-63]
func TestStopAfterADirectoryWasNotSynced(t *testing.T) {
	r := startRig(t, vfs.NewMem(), true)
	must(t, r.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	r.faults.SetHook(vfs.FailNth(vfs.OpSyncDir, "consumers", 1, false, syscall.EMFILE))
	if err := r.createConsumerWithThreshold(time.Hour); err == nil {
		t.Fatal("the consumer is confirmed without a sync")
	}
	r.stop()
	r = startRig(t, r.disk.Kill(), true)
	defer r.stop()
	must(t, r.createConsumerWithThreshold(time.Hour))
	for seed := range uint64(16) {
		after := startRig(t, r.disk.Crash(rand.New(rand.NewPCG(seed, 3))), true)
		if _, err := after.consumerInfo("S", "C"); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
		after.stop()
	}
}

// Whichever disk call fails, the last acknowledgement of a message on an interest stream either removes the message or
// is not confirmed to the client. [J-72]
func TestConfirmedAckRemovesMessageDespiteFault(t *testing.T) {
	first := startRig(t, vfs.NewMem(), true)
	must(t, first.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "retention": "interest"}))
	replies := map[string]string{}
	for _, name := range []string{"A", "B"} {
		must(t, first.createConsumer("S", map[string]any{"durable_name": name, "ack_policy": "explicit"}))
	}
	fill(t, first.bench, "a")
	for _, name := range []string{"A", "B"} {
		got, err := first.fetch("S", name, 1)
		must(t, err)
		replies[name] = got[0].reply
	}
	_, err := first.request(replies["A"], "", nil).next()
	must(t, err)
	first.stop()
	for nth, reached := 1, true; reached; nth++ {
		r := startRig(t, first.disk.Clone(), true)
		at := r.faults.Calls() + nth
		r.faults.SetHook(vfs.FailCall(at, vfs.ErrIO))
		in := r.request(replies["B"], "", nil)
		_ = r.engine.account("APP").stream("S").Inspect(func() {}) // wait until the stream has processed the acknowledgement
		reached = r.faults.Calls() >= at
		r.faults.SetHook(nil)
		r.stop()
		if _, confirmed := in.poll(); confirmed {
			after := startRig(t, r.disk, true)
			expectStreamState(t, after.bench, fmt.Sprint("fault at call ", nth), 0, 2)
			after.stop()
		} else if !reached {
			t.Error("it is not confirmed without a fault")
		}
	}
}

// A server that runs out of file descriptors during startup still detects duplicates: either the stream recovers all
// its message IDs, or it stays offline until the next start. One ID is only in the saved state, because its message was
// purged. The other IDs are only in the stored messages. [J-23]
func TestShortageAtStartLosesNoID(t *testing.T) {
	publish := func(r rig, id string) (response string) {
		in := r.request("a", headerBlock("Nats-Msg-Id", id), []byte("text"))
		m, err := in.next()
		must(t, err)
		return m.payload
	}
	first := startRig(t, vfs.NewMem(), true)
	must(t, first.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	publish(first, "saved")
	must(t, first.requestAPI("STREAM.PURGE.S", nil, nil))
	first.stop()
	first = startRig(t, first.disk, true)
	defer first.stop()
	publish(first, "stored")
	publish(first, "last")
	for nth, reached := 1, true; reached; nth++ {
		disk := first.disk.Kill()
		faults := &vfs.Faults{FS: disk, Hook: vfs.FailCall(nth, syscall.EMFILE)}
		b, err := newBench(faults, func(o *Options) { o.SyncAlways = true })
		reached = faults.Calls() >= nth
		if err != nil {
			continue
		}
		faults.SetHook(nil)
		r := rig{b, disk, faults}
		if _, err := r.streamInfo("S"); err != nil {
			r.stop()
			r = startRig(t, disk, true)
		}
		for _, id := range []string{"saved", "stored", "last"} {
			if response := publish(r, id); !strings.Contains(response, "duplicate") {
				t.Errorf("shortage at call %d: the id %q gets the response %s", nth, id, response)
			}
		}
		r.stop()
	}
}

package jetstream

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const testStorageLimit = 100_000

// startLimitedBench starts a bench on which either the "account" or the "server" may store testStorageLimit bytes.
func startLimitedBench(t *testing.T, fs vfs.FS, limited string) *bench {
	t.Helper()
	if limited == "server" {
		return startBench(t, fs, func(o *Options) { o.MaxStore = testStorageLimit })
	}
	b, limits := startBench(t, fs, nil), api.Unlimited
	limits.MaxStore = testStorageLimit
	must(t, b.engine.EnableAccount(b.account, limits, nil))
	return b
}

// A message counts against the limits while its stream waits for the disk, so another stream cannot take its space.
// [J-25]
func TestStreamsDoNotShareTheLastBytes(t *testing.T) {
	for _, limited := range []string{"account", "server"} {
		t.Run(limited, func(t *testing.T) {
			disk := &vfs.Faults{FS: vfs.NewMem()}
			b := startLimitedBench(t, disk, limited)
			must(t, errors.Join(b.createStream(streamConfig{"name": "A"}), b.createStream(streamConfig{"name": "B"})))
			stalled, resume := stallDisk(disk, vfs.OpSync, "/A/")
			payload := make([]byte, testStorageLimit*6/10)
			first := b.request("A", "", payload)
			<-stalled
			_, err := b.put("B", string(payload))
			close(resume)
			if err == nil {
				t.Error("both streams accept 60% of the limit")
			}
			_, err = first.ack()
			must(t, err)
		})
	}
}

// Streams that publish at the same time fill the limit to the last message, and no further. Streams that only replace
// their messages are never refused. [J-25]
func TestConcurrentStreamsAtStorageLimit(t *testing.T) {
	const streams, msgBytes = 4, 1000
	for _, c := range []struct{ maxMsgs, wantBytes, wantAcks int }{
		{-1, testStorageLimit, testStorageLimit / msgBytes},
		{20, streams * 20 * msgBytes, 2000},
	} {
		b := startLimitedBench(t, vfs.NewMem(), "account")
		for i := range streams {
			must(t, b.createStream(streamConfig{"name": fmt.Sprint(i), "max_msgs": c.maxMsgs}))
		}
		var responses []*inbox
		for i := range 2000 {
			responses = append(responses, b.request(fmt.Sprint(i%streams), "", make([]byte, msgBytes-31)))
		}
		acks := 0
		for _, in := range responses {
			if _, err := in.ack(); err == nil {
				acks++
			}
		}
		if used := b.engine.account("APP").localUsage(0).Storage; int(used) != c.wantBytes || acks != c.wantAcks {
			t.Errorf("%+v: %d bytes are stored after %d acknowledgements", c, used, acks)
		}
	}
}

// A schedule does not store messages beyond a limit, and fires again when there is space. [J-25] [J-100]
func TestSchedulesRespectStorageLimit(t *testing.T) {
	for _, schedule := range []string{"@every 1s", "@at 2000-01-01T00:00:05Z"} {
		synctest.Test(t, func(t *testing.T) {
			b := startLimitedBench(t, vfs.NewMem(), "account")
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "allow_msg_schedules": true}))
			for _, subj := range []string{"s.filler", "s.source"} {
				_, err := b.put(subj, strings.Repeat("x", testStorageLimit*4/10))
				must(t, err)
			}
			_, err := b.put("s.schedule", "", "Nats-Schedule", schedule, "Nats-Schedule-Target", "s.target", "Nats-Schedule-Source", "s.source")
			must(t, err)
			for _, wantLastSeq := range []uint64{3, 4} {
				<-time.After(10 * time.Second)
				info, err := b.streamInfo("S")
				must(t, err)
				if info.State.Bytes > testStorageLimit || info.State.LastSeq != wantLastSeq {
					t.Fatalf("%s: %d bytes up to sequence %d, want %d", schedule, info.State.Bytes, info.State.LastSeq, wantLastSeq)
				}
				must(t, b.requestAPI("STREAM.PURGE.S", map[string]any{"filter": "s.filler"}, new(struct{})))
			}
		})
	}
}

package jetstream

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// expectSubjects checks the subjects of a stream's messages, in the order of their sequences.
func expectSubjects(t *testing.T, b *bench, stream, want string) {
	t.Helper()
	messages := b.engine.account("APP").stream(stream).Messages
	var got []string
	var rec store.Record
	for seq, err := messages.Next(nil, 1, &rec); err == nil; seq, err = messages.Next(nil, seq+1, &rec) {
		got = append(got, string(rec.Subject))
	}
	if strings.Join(got, " ") != want {
		t.Errorf("%s has %q, want %q", stream, got, want)
	}
}

// A rollup on a subject with wildcards removes the matching messages, also for consumers, in a mirror and after a
// restart. [J-28]
func TestRollupByWildcard(t *testing.T) {
	forEachStorage(t, func(t *testing.T, storage string) {
		disk := vfs.NewMem()
		b := startBench(t, disk, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.>"}, "storage": storage, "allow_rollup_hdrs": true}))
		must(t, b.createStream(streamConfig{"name": "M", "mirror": map[string]any{"name": "S"}, "allow_rollup_hdrs": true}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
		fill(t, b, "k.user.a", "k.other", "k.user.b", "k.user.a.x")
		b.await(t, "M", func(i *api.StreamInfo) bool { return i.State.LastSeq == 4 })
		_, err := b.fetch("S", "C", 2)
		must(t, err)
		_, err = b.put("k.user.*", "", "Nats-Rollup", "sub")
		must(t, err)
		const want = "k.other k.user.a.x k.user.*"
		expectSubjects(t, b, "S", want)
		if i, err := b.consumerInfo("S", "C"); err != nil || i.NumAckPending != 1 || i.NumPending != 2 {
			t.Errorf("the consumer: %+v, %v", i, err)
		}
		b.await(t, "M", func(i *api.StreamInfo) bool { return i.State.LastSeq == 5 })
		expectSubjects(t, b, "M", want)
		if storage == "file" {
			b.stop()
			expectSubjects(t, startBench(t, disk, nil), "S", want)
		}
	})
}

// The marker for an expired message removes no other subjects, even if that message's subject has wildcards. [J-98]
func TestDeleteMarkerMatchesNoOtherSubject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.>"}, "max_msgs_per_subject": 1, "subject_delete_marker_ttl": time.Hour}))
		must(t, b.createStream(streamConfig{"name": "M", "mirror": map[string]any{"name": "S"}, "allow_rollup_hdrs": true}))
		_, err := b.put("k.*", "", "Nats-TTL", "1s")
		must(t, err)
		fill(t, b, "k.a")
		<-time.After(time.Minute)
		expectSubjects(t, b, "S", "k.a k.*")
		expectSubjects(t, b, "M", "k.a k.*")
	})
}

// A consumer's pending count excludes a message that is rolled up in the commit that stores it. [J-33]
func TestPendingExcludesMessageRolledUpAtOnce(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.*"}, "allow_rollup_hdrs": true}))
	fill(t, b, "k.old")
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "deliver_policy": "new"}))
	var rollup *inbox
	must(t, b.engine.account("APP").stream("S").Call(func() { // the stream processes both messages together
		b.send("k.a", "", "", nil)
		rollup = b.request("k.a", headerBlock("Nats-Rollup", "sub"), nil)
	}))
	_, err := rollup.ack()
	must(t, err)
	if i, err := b.consumerInfo("S", "C"); err != nil || i.NumPending != 1 {
		t.Errorf("%+v, %v", i, err)
	}
}

// An atomic batch may roll up older messages, but none of its own. Its conditions apply as on nats-server. [J-101]
func TestRollupsAndConditionsInAtomicBatch(t *testing.T) {
	headers := map[string][]string{
		"sub":     {"Nats-Rollup", "sub"},
		"all":     {"Nats-Rollup", "all"},
		"plan":    {"Nats-Schedule", "@at 2200-01-01T00:00:00Z", "Nats-Schedule-Target", "k.target"},
		"last=2":  {"Nats-Expected-Last-Sequence", "2"},
		"k.old=1": {"Nats-Expected-Last-Subject-Sequence", "1", "Nats-Expected-Last-Subject-Sequence-Subject", "k.old"},
	}
	for _, c := range []struct {
		batch string // subjects, each with the name of its headers after a slash
		code  uint16
		want  string
	}{
		{"k.a k.a/sub", 10111, "k.old"},
		{"k.a k.b/all", 10111, "k.old"},
		{"k.a k.*/sub", 10111, "k.old"},
		{"k.a k.a/plan", 10111, "k.old"},
		{"k.a/all k.b", 0, "k.a k.b"},
		{"k.*/sub k.b", 0, "k.* k.b"},
		{"k.a k.old/sub k.old", 0, "k.a k.old k.old"},
		{"k.a k.b/last=2", 10164, "k.old"},
		{"k.old k.b/k.old=1", 10164, "k.old"},
		{"k.a k.a/k.old=1", 0, "k.old k.a k.a"},
	} {
		t.Run(c.batch, func(t *testing.T) {
			b := startBench(t, vfs.NewMem(), nil)
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.*"}, "allow_atomic": true, "allow_msg_schedules": true}))
			fill(t, b, "k.old")
			var err error
			messages := strings.Fields(c.batch)
			for i, m := range messages {
				subject, name, _ := strings.Cut(m, "/")
				header := append([]string{"Nats-Batch-Id", "b", "Nats-Batch-Sequence", fmt.Sprint(i + 1)}, headers[name]...)
				if i == len(messages)-1 {
					header = append(header, "Nats-Batch-Commit", "1")
				}
				_, err = b.put(subject, "", header...)
			}
			if apiErrorCode(err) != c.code {
				t.Errorf("the commit: %v, want code %d", err, c.code)
			}
			expectSubjects(t, b, "S", c.want)
		})
	}
}

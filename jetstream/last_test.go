package jetstream

import (
	"slices"
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// This file tests consumers with the deliver policy last_per_subject.

// lastPerSubjectConfig returns the configuration of a last_per_subject consumer with the given filters.
func lastPerSubjectConfig(filters ...string) map[string]any {
	return map[string]any{"durable_name": "C", "ack_policy": "explicit", "deliver_policy": "last_per_subject", "filter_subjects": filters}
}

// expectDeliveries checks a consumer's pending count, and the sequences that it then delivers.
func expectDeliveries(t *testing.T, b *bench, when string, want ...uint64) {
	t.Helper()
	info, err := b.consumerInfo("S", "C")
	must(t, err)
	if info.NumPending != uint64(len(want)) {
		t.Errorf("%s: %d pending, want %d", when, info.NumPending, len(want))
	}
	list, err := b.fetch("S", "C", 100)
	must(t, err)
	var got []uint64
	for i := range list {
		got = append(got, list[i].seq())
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s: delivered %v, want %v", when, got, want)
	}
}

// Messages that are removed before they were delivered are not counted as pending any more, however they were
// removed: clients use the count to detect the end of the initial values. [J-36]
func TestRemovedLastMessagesAreNotPending(t *testing.T) {
	for _, test := range []struct {
		name   string
		remove func(b *bench) error
		want   []uint64
	}{
		{"purge all but two", func(b *bench) error { return b.requestAPI("STREAM.PURGE.S", map[string]any{"keep": 2}, nil) }, []uint64{3, 4}},
		{"purge a subject", func(b *bench) error { return b.requestAPI("STREAM.PURGE.S", map[string]any{"filter": "k.3"}, nil) }, []uint64{2, 4}},
		{"delete", func(b *bench) error { return b.requestAPI("STREAM.MSG.DELETE.S", map[string]any{"seq": 4}, nil) }, []uint64{2, 3}},
		{"replace", func(b *bench) error { _, err := b.put("k.3", "new"); return err }, []uint64{2, 4, 5}},
		{"roll up", func(b *bench) error { _, err := b.put("k.2", "new", "Nats-Rollup", "sub"); return err }, []uint64{2, 3, 5}},
		{"lower limit", func(b *bench) error {
			return b.requestAPI("STREAM.UPDATE.S", streamConfig{"name": "S", "subjects": []string{"k.*"}, "max_msgs": 1}, nil)
		}, []uint64{4}},
	} {
		t.Run(test.name, func(t *testing.T) {
			b := startBench(t, vfs.NewMem(), nil)
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.*"}, "max_msgs_per_subject": 1, "allow_rollup_hdrs": true}))
			fill(t, b, "k.1", "k.1", "k.3", "k.2")
			must(t, b.createConsumer("S", lastPerSubjectConfig("k.*")))
			if info, err := b.consumerInfo("S", "C"); err != nil || info.NumPending != 3 {
				t.Fatalf("at first: %+v, %v; want 3 pending", info, err)
			}
			must(t, test.remove(b))
			expectDeliveries(t, b, "afterwards", test.want...)
		})
	}
}

// After a reset, the consumer delivers each subject's last message as of the reset, if that message is above the ack
// floor. This holds even if the server restarts before the delivery. [J-105]
func TestResetToLastMessages(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.*"}}))
	fill(t, b, "k.1", "k.2", "k.1", "k.3", "k.3")
	must(t, b.createConsumer("S", lastPerSubjectConfig("k.*")))
	got, err := b.fetch("S", "C", 2)
	must(t, err)
	b.send(got[0].reply, "", "", nil) // acknowledge 2; 3 stays unacknowledged, and is superseded below
	fill(t, b, "k.1")
	must(t, b.requestAPI("CONSUMER.RESET.S.C", nil, nil))
	expectDeliveries(t, b, "after a reset", 5, 6)

	must(t, b.requestAPI("CONSUMER.RESET.S.C", nil, nil))
	b.stop()
	b = startBench(t, disk, nil)
	fill(t, b, "k.3")
	expectDeliveries(t, b, "after a reset and a restart", 5, 6, 7)
}

// Updated filters apply to the messages that are still to be delivered. [J-32]
func TestFilterUpdateOfLastPerSubjectConsumer(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.*"}}))
	fill(t, b, "k.1", "k.2", "k.2", "k.3", "k.4")
	must(t, b.createConsumer("S", lastPerSubjectConfig("k.1", "k.3")))
	must(t, b.createConsumer("S", lastPerSubjectConfig("k.1", "k.2", "k.4")))
	expectDeliveries(t, b, "after an update", 1, 3, 5)
}

package jetstream

import (
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// fill stores messages on the subjects.
func fill(t *testing.T, b *bench, subjects ...string) {
	t.Helper()
	for _, subj := range subjects {
		_, err := b.put(subj, "text")
		must(t, err)
	}
}

// expectStreamState checks the number of messages in stream S, and the stream's first sequence.
func expectStreamState(t *testing.T, b *bench, when string, messages, first uint64) {
	t.Helper()
	info, err := b.streamInfo("S")
	must(t, err)
	if s := info.State; s.Messages != messages || s.FirstSeq != first {
		t.Errorf("%s: %d messages from %d, want %d from %d", when, s.Messages, s.FirstSeq, messages, first)
	}
}

// If the limits of a stream with discard policy "new" are lowered, the stream keeps all its messages, even across a
// restart. It refuses new messages until there is space. [J-12] [J-25]
func TestLowerLimitsKeepMessages(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	config := streamConfig{"name": "S", "subjects": []string{"a.*"}, "discard": "new"}
	must(t, b.createStream(config))
	fill(t, b, "a.1", "a.2", "a.3")
	config["max_msgs"] = 1
	must(t, b.requestAPI("STREAM.UPDATE.S", config, nil))
	expectStreamState(t, b, "with a lower limit", 3, 1)
	b.stop()
	b = startBench(t, disk, nil)
	expectStreamState(t, b, "after a restart", 3, 1)
	const full = "maximum messages exceeded (10077)"
	if _, err := b.put("a.4", "text"); err == nil || err.Error() != full {
		t.Errorf("one more: %v, want %s", err, full)
	}
	must(t, b.requestAPI("STREAM.PURGE.S", nil, nil))
	fill(t, b, "a.4")
}

// A limits stream becomes an interest stream: the messages that its consumers have acknowledged are removed.
// Those that a consumer still needs stay, as do those that match no consumer. [J-12] [J-27]
func TestLimitsBecomeInterest(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	config := streamConfig{"name": "S", "subjects": []string{"a.*"}}
	must(t, b.createStream(config))
	fill(t, b, "a.1", "a.1", "a.2", "a.1")
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "filter_subject": "a.1"}))
	got, err := b.fetch("S", "C", 3)
	must(t, err)
	for _, i := range []int{0, 2} {
		b.send(got[i].reply, "", "", nil)
	}
	config["retention"] = "interest"
	must(t, b.requestAPI("STREAM.UPDATE.S", config, nil))
	expectStreamState(t, b, "as a stream of interest", 2, 2)
	b.send(got[1].reply, "", "", nil)
	expectStreamState(t, b, "when all is acknowledged", 1, 3)
	must(t, b.requestAPI("CONSUMER.DELETE.S.C", nil, nil))
	expectStreamState(t, b, "without the consumer", 1, 3)
}

// In an interest stream, a rollup message that no consumer is interested in is not stored. The messages that it
// replaces are still removed, or a later consumer would mistake them for current values. [J-27]
func TestUnwantedRollup(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	config := streamConfig{"name": "S", "subjects": []string{"a.*"}, "allow_rollup_hdrs": true}
	must(t, b.createStream(config))
	fill(t, b, "a.1", "a.2", "a.3")
	config["retention"] = "interest"
	must(t, b.requestAPI("STREAM.UPDATE.S", config, nil))
	for _, step := range []struct {
		rollup          string
		messages, first uint64
	}{{"sub", 2, 2}, {"all", 0, 6}} {
		_, err := b.put("a.1", "new", "Nats-Rollup", step.rollup)
		must(t, err)
		expectStreamState(t, b, "after a rollup of "+step.rollup, step.messages, step.first)
	}
}

// A stream's consumer_limits reject consumers that ask for a higher limit, but not consumers that have no limit of
// their own. Those can still be created, and the stream can still be updated. [J-12]
func TestConsumerLimitsOfStreams(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	config := streamConfig{"name": "S", "subjects": []string{"a.*"}}
	must(t, b.createStream(config))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "max_ack_pending": -1}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "D", "ack_policy": "explicit", "max_ack_pending": 5}))
	config["consumer_limits"] = map[string]any{"max_ack_pending": 5}
	must(t, b.requestAPI("STREAM.UPDATE.S", config, nil))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "E", "ack_policy": "explicit", "max_ack_pending": -1}))
	config["description"] = "changed"
	must(t, b.requestAPI("STREAM.UPDATE.S", config, nil))
	config["consumer_limits"] = map[string]any{"max_ack_pending": 4}
	const violated = "change to limits violates consumers: D (10069)"
	if err := b.requestAPI("STREAM.UPDATE.S", config, nil); err == nil || err.Error() != violated {
		t.Errorf("a tighter limit: %v, want %s", err, violated)
	}
}

// A mirror that was promoted to an ordinary stream accepts an update with the configuration that it reports, even after
// a restart. [J-12] [J-92]
func TestPromotedMirrorIsUpdated(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "A", "subjects": []string{"a"}, "allow_direct": true}))
	must(t, b.createStream(streamConfig{"name": "M", "mirror": map[string]any{"name": "A"}, "allow_direct": true, "mirror_direct": true}))
	must(t, b.requestAPI("STREAM.UPDATE.M", streamConfig{"name": "M", "subjects": []string{"m"}, "allow_direct": true, "mirror_direct": true}, nil))
	for range 2 {
		info, err := b.streamInfo("M")
		must(t, err)
		info.Config.MaxMsgs = 10
		must(t, b.requestAPI("STREAM.UPDATE.M", info.Config, nil))
		fill(t, b, "m")
		b.stop()
		b = startBench(t, disk, nil)
	}
}

// first_seq applies only to a new, empty stream. Changing it later does not change any sequence, and consumers still
// start at the stream's actual first message. [J-34]
func TestFirstSequenceChangedLater(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	config := streamConfig{"name": "S", "subjects": []string{"a"}}
	must(t, b.createStream(config))
	fill(t, b, "a", "a")
	config["first_seq"] = 50
	must(t, b.requestAPI("STREAM.UPDATE.S", config, nil))
	for _, name := range []string{"before", "after"} {
		must(t, b.createConsumer("S", map[string]any{"durable_name": name, "ack_policy": "explicit"}))
		if got, err := b.fetch("S", name, 5); err != nil || len(got) < 2 || got[0].seq() != 1 {
			t.Errorf("%s a restart: %+v, %v", name, got, err)
		}
		b.stop()
		b = startBench(t, disk, nil)
	}
	if a, err := b.put("a", "text"); err != nil || a.Seq != 3 {
		t.Errorf("the next message: %+v, %v", a, err)
	}
}

// When an idle consumer's filters are updated, it delivers the matching messages after its last delivery,
// including those stored before the update. [J-32]
func TestUpdatedFiltersMatchStoredMessages(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.*"}, "retention": "workqueue"}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "filter_subject": "k.1"}))
	in := b.request(api.Prefix+api.PullPrefix+"S.C", "", []byte(`{"batch":1}`))
	defer in.close()
	fill(t, b, "k.1", "k.2", "k.3")
	if m, err := in.next(); err != nil || m.seq() != 1 {
		t.Fatalf("a message of the first filter: %+v, %v", m, err)
	}
	second := b.request(api.Prefix+api.PullPrefix+"S.C", "", []byte(`{"batch":1}`))
	defer second.close()
	if info, err := b.consumerInfo("S", "C"); err != nil || info.NumWaiting != 1 || info.NumPending != 0 {
		t.Fatalf("with the first filter: %+v, %v; want a pull that waits", info, err)
	}
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	if m, err := second.next(); err != nil || m.seq() != 2 {
		t.Errorf("the pull that waits gets %+v, %v; want message 2", m, err)
	}
	expectDeliveries(t, b, "afterwards", 3)
}

// Times beyond the range of Unix nanoseconds count as the far future, not as the past.
func TestFarAwayTimes(t *testing.T) {
	const forever int64 = 1<<63 - 1
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "max_age": forever, "allow_msg_ttl": true}))
	fill(t, b, "a")
	for _, ttl := range []string{"9223372036", "9223372037", "2562047h", "99999999999999999999"} {
		if _, err := b.put("a", "text", "Nats-TTL", ttl); err == nil || err.Error() != "invalid per-message TTL (10165)" {
			t.Errorf("a TTL of %s: %v", ttl, err)
		}
	}
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "ack_wait": forever}))
	in := b.request(api.Prefix+api.PullPrefix+"S.C", "", []byte(`{"batch":2,"expires":9223372036854775807}`))
	defer in.close()
	if m, err := in.next(); err != nil || m.seq() != 1 {
		t.Errorf("a pull without an end gets %+v, %v", m, err)
	}
	var late struct{ Paused bool }
	must(t, b.requestAPI("CONSUMER.PAUSE.S.C", map[string]any{"pause_until": "9999-01-01T00:00:00Z"}, &late))
	if !late.Paused {
		t.Error("a consumer is not paused until the year 9999")
	}
	must(t, b.createConsumer("S", map[string]any{
		"durable_name": "L", "ack_policy": "explicit", "deliver_policy": "by_start_time", "opt_start_time": "9999-01-01T00:00:00Z",
	}))
	if got, err := b.fetch("S", "L", 1); err != nil || len(got) != 0 {
		t.Errorf("from the year 9999 on: %+v, %v", got, err)
	}
	must(t, b.createConsumer("S", map[string]any{"durable_name": "I", "ack_policy": "explicit", "inactive_threshold": forever}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "P", "ack_policy": "explicit", "pause_until": "9999-01-01T00:00:00Z"}))
	if info, err := b.consumerInfo("S", "P"); err != nil || !info.Paused {
		t.Errorf("made to be paused until the year 9999: %+v, %v", info, err)
	}
	if _, err := b.consumerInfo("S", "I"); err != nil {
		t.Errorf("a consumer with a threshold without an end: %v", err)
	}
	expectStreamState(t, b, "with an age without an end", 1, 1)
}

package jetstream

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// Messages that a consumer of an interest stream skips in a reset are removed from the
// stream, if no other consumer needs them. [J-27] [J-105]
func TestResetRemovesSkippedMessages(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a.*"}, "retention": "interest"}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "D", "ack_policy": "explicit", "filter_subject": "a.2"}))
	fill(t, b, "a.1", "a.2", "a.1", "a.1")
	must(t, b.requestAPI("CONSUMER.RESET.S.C", map[string]any{"seq": 4}, nil))
	expectStreamState(t, b, "after a reset to the last one", 2, 2)
}

// A reset beyond the end of the stream survives a restart: earlier messages are not delivered, and an interest
// stream does not keep them. [J-27] [J-105]
func TestResetBeyondTheEnd(t *testing.T) {
	for retention, kept := range map[string]uint64{"limits": 3, "interest": 1} {
		disk := vfs.NewMem()
		b := startBench(t, disk, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "retention": retention}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
		must(t, b.requestAPI("CONSUMER.RESET.S.C", map[string]any{"seq": 3}, nil))
		b.stop()
		b = startBench(t, disk, nil)
		fill(t, b, "a", "a", "a")
		expectStreamState(t, b, retention, kept, 4-kept)
		if got, err := b.fetch("S", "C", 3); err != nil || len(got) != 1 || got[0].seq() != 3 {
			t.Errorf("%s: %+v, %v; want the third message alone", retention, got, err)
		}
	}
}

// A reset without a sequence redelivers the unacknowledged messages only, even if a purge has removed others
// between them. [J-105]
func TestResetAfterPurge(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a", "b"}}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	fill(t, b, "b", "a", "b", "a")
	got, err := b.fetch("S", "C", 4)
	must(t, err)
	b.send(got[1].reply, "", "", []byte("+ACK"))
	must(t, b.requestAPI("STREAM.PURGE.S", map[string]any{"filter": "b"}, nil))
	must(t, b.requestAPI("CONSUMER.RESET.S.C", nil, nil))
	if got, err := b.fetch("S", "C", 4); err != nil || len(got) != 1 || got[0].seq() != 4 {
		t.Errorf("%+v, %v; want the fourth message alone", got, err)
	}
}

// A work queue removes a message that is acknowledged after a reset has skipped it, however far the reset
// went. [J-27] [J-43] [J-105]
func TestWorkQueueAckAfterReset(t *testing.T) {
	for _, reset := range []int{3, 4, 10} {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "retention": "workqueue"}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
		fill(t, b, "a", "a", "a")
		got, err := b.fetch("S", "C", 2)
		must(t, err)
		must(t, b.requestAPI("CONSUMER.RESET.S.C", map[string]any{"seq": reset}, nil))
		b.send(got[0].reply, "", "", []byte("+ACK"))
		expectStreamState(t, b, fmt.Sprintf("acknowledged after a reset to %d", reset), 2, 2)
		b.send(got[1].reply, "", "", []byte("+TERM"))
		expectStreamState(t, b, fmt.Sprintf("terminated after a reset to %d", reset), 1, 3)
	}
}

// A NAK for a delivery from before a reset is ignored: the message may be with another worker by now. [J-43]
// [J-105]
func TestNakFromBeforeReset(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	fill(t, b, "a", "a")
	before, err := b.fetch("S", "C", 2)
	must(t, err)
	must(t, b.requestAPI("CONSUMER.RESET.S.C", map[string]any{"seq": 2}, nil))
	again, err := b.fetch("S", "C", 1)
	must(t, err)
	b.send(before[1].reply, "", "", []byte("-NAK"))
	if got, err := b.fetch("S", "C", 1); err != nil || len(got) != 0 {
		t.Errorf("%+v, %v; want nothing", got, err)
	}
	b.send(again[0].reply, "", "", []byte("-NAK"))
	if got, err := b.fetch("S", "C", 1); err != nil || len(got) != 1 {
		t.Errorf("%+v, %v; want the message that was refused after the reset", got, err)
	}
}

// After a reset, a NAK or an in-progress acknowledgement (+WPI) for an earlier delivery gets a response, so that the
// client does not time out. An ACK or a TERM gets none. [J-43] [J-105]
func TestAckResponsesAfterReset(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	fill(t, b, "a", "a")
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	got, err := b.fetch("S", "C", 2)
	must(t, err)
	must(t, b.requestAPI("CONSUMER.RESET.S.C", map[string]any{"seq": 1}, nil))
	for _, payload := range []string{"+ACK", "", "+TERM", "-NAK", "+WPI"} {
		in := b.request(got[1].reply, "", []byte(payload))
		if info, err := b.consumerInfo("S", "C"); err != nil || info.NumPending != 2 { // by now the consumer has processed the acknowledgement
			t.Errorf("after %q: %+v, %v", payload, info, err)
		}
		if _, responded := in.poll(); responded != (payload == "-NAK" || payload == "+WPI") {
			t.Errorf("%q has a response: %v", payload, responded)
		}
		in.close()
	}
}

// Metrics are published for the sampled share of acknowledgements, and an update changes that share. [J-56]
func TestSampledAcknowledgements(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	metrics := b.listen("$JS.EVENT.METRIC.CONSUMER.ACK.S.C")
	for _, c := range []struct {
		share       string
		least, most int
	}{{"100%", 400, 400}, {"50", 120, 280}, {"", 0, 0}} {
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "sample_freq": c.share}))
		for range 400 {
			fill(t, b, "a")
		}
		got, err := b.fetch("S", "C", 400)
		must(t, err)
		for _, m := range got {
			in := b.request(m.reply, "", nil)
			_, err := in.next()
			must(t, err)
			in.close()
		}
		n := 0
		for _, some := metrics.poll(); some; _, some = metrics.poll() {
			n++
		}
		if n < c.least || n > c.most {
			t.Errorf("with %q %d of 400 are sampled", c.share, n)
		}
	}
}

// A consumer that starts at a time cannot be reset to a message from before that time. [J-105]
func TestResetBelowStartTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		fill(t, b, "a")
		start := time.Now().Add(time.Second)
		<-time.After(time.Minute)
		fill(t, b, "a")
		must(t, b.createConsumer("S", durableConsumerConfig("C", "deliver_policy", "by_start_time", "opt_start_time", start)))
		for seq, want := range map[int]string{1: "invalid reset: below start time (10204)", 2: "<nil>"} {
			if err := b.requestAPI("CONSUMER.RESET.S.C", map[string]any{"seq": seq}, nil); fmt.Sprint(err) != want {
				t.Errorf("reset to %d: %v, want %s", seq, err, want)
			}
		}
	})
}

// Without acknowledgements, an interest stream keeps a message until it has been delivered to every consumer. [J-27]
func TestAckNoneDeliveryRemovesMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "retention": "interest"}))
		must(t, b.createConsumer("S", durableConsumerConfig("C", "ack_policy", "none")))
		must(t, b.createConsumer("S", durableConsumerConfig("D", "ack_policy", "none")))
		fill(t, b, "a", "a")
		for i, name := range []string{"C", "D"} {
			_, err := b.fetch("S", name, 1)
			must(t, err)
			synctest.Wait()
			expectStreamState(t, b, "after a delivery to "+name, uint64(2-i), uint64(1+i))
		}
	})
}

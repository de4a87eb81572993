package jetstream

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// allocBurst is how many messages are measured at once. They share the fixed cost of a turn, which is one round of the
// stream's goroutine.
const allocBurst = 200

// signalEachBurst counts the messages on a subject, and signals each complete burst.
func (b *bench) signalEachBurst(t *testing.T, subj string) chan struct{} {
	t.Helper()
	full, n := make(chan struct{}, 1), 0 // buffered, because the goroutine that waits may itself deliver the last message
	_, err := b.account.AddHandler(subj, "", func(*core.Publisher, *core.Subscription, *core.Msg) bool {
		n++
		if n == allocBurst {
			n = 0
			full <- struct{}{}
		}
		return true
	})
	must(t, err)
	return full
}

// An acknowledged publish to a memory stream allocates only the memory that holds the message.
func TestPublishAllocs(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "storage": "memory", "max_msgs": 1000}))
	acked := b.signalEachBurst(t, "acks")
	subj := []byte("a")
	reply := []byte("acks")
	payload := make([]byte, 100)
	burst := func() {
		for range allocBurst {
			b.publish.PublishWithIntent(core.IntentServer, b.account, subj, reply, nil, payload)
		}
		b.publish.EndBatch()
		<-acked
	}
	for range 10 {
		burst()
	}
	if n := testing.AllocsPerRun(20, burst) / allocBurst; n > 1.2 {
		t.Errorf("a publish allocates %.2f times, want one", n)
	} else {
		t.Logf("%.2f allocations per publish", n)
	}
}

// A delivery that needs no acknowledgement allocates nothing. Only the pull request does.
func TestPullAllocs(t *testing.T) {
	t.Run("messages", func(t *testing.T) { testPullAllocs(t, false) })
	t.Run("headers only", func(t *testing.T) { testPullAllocs(t, true) })
}

func testPullAllocs(t *testing.T, headersOnly bool) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "storage": "memory"}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "none", "headers_only": headersOnly}))
	const bursts = 32
	for range bursts*allocBurst - 1 {
		b.send("a", "", "", make([]byte, 100))
	}
	_, err := b.put("a", "last")
	must(t, err)
	got := b.signalEachBurst(t, "got")
	subj, reply := []byte(api.Prefix+api.PullPrefix+"S.C"), []byte("got")
	body := fmt.Append(nil, allocBurst)
	pull := func() {
		b.publish.PublishWithIntent(core.IntentServer, b.account, subj, reply, nil, body)
		b.publish.EndBatch()
		<-got
	}
	for range 5 {
		pull()
	}
	if n := testing.AllocsPerRun(20, pull) / allocBurst; n > 0.1 {
		t.Errorf("a delivery allocates %.2f times, want none", n)
	} else {
		t.Logf("%.2f allocations per delivery", n)
	}
}

func TestAckAllocatesNothing(t *testing.T) { synctest.Test(t, testAckAllocs) }

func testAckAllocs(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	b.account.Broker().FlowCollector().Switch(func() {})
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "storage": "memory"}))
	const bursts = 32
	for range bursts*allocBurst - 1 {
		b.send("a", "", "", nil)
	}
	_, err := b.put("a", "last")
	must(t, err)
	delivered := make(chan []byte, bursts*allocBurst)
	_, err = b.account.AddHandler("got", "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		delivered <- bytes.Clone(m.Reply)
		return true
	})
	must(t, err)
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "max_ack_pending": -1, "ack_wait": time.Hour}))
	b.send(api.Prefix+api.PullPrefix+"S.C", "got", "", fmt.Append(nil, bursts*allocBurst))
	var subjects [][]byte
	for range bursts * allocBurst {
		subjects = append(subjects, <-delivered)
	}
	confirmed, reply := b.signalEachBurst(t, "confirmed"), []byte("confirmed")
	acknowledge := func() {
		for _, subj := range subjects[:allocBurst] {
			b.publish.PublishWithIntent(core.IntentServer, b.account, subj, reply, nil, nil)
		}
		subjects = subjects[allocBurst:]
		b.publish.EndBatch()
		<-confirmed
	}
	for range 5 {
		acknowledge()
	}
	if n := testing.AllocsPerRun(20, acknowledge) / allocBurst; n > 0.1 {
		t.Errorf("an acknowledgement allocates %.2f times, want none", n)
	}
}

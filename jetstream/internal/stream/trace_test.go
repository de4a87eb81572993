package stream

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/trace"
)

// Whatever happens to a traced message, the stream releases its reference to the trace. Otherwise the trace would never
// be published. [trace.md 8.5]
func TestEveryTraceIsFinished(t *testing.T) {
	b := newBench(t, &api.StreamConfig{
		Name: "S", Subjects: []string{"a"}, MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1, MaxMsgSize: -1, AllowBatchPublish: true,
	})
	defer b.stop()
	const wrong = api.HeaderVersion + "\r\nNats-Expected-Last-Sequence: 99\r\n\r\n"
	for _, m := range []struct{ what, reply, header string }{
		{"stored", "", ""},
		{"refused", "", wrong},
		{"begins a fast batch", "r.one.1.ok.1.0.$FI", ""},
		{"asks how far the batch is", "r.one.1.ok.1.4.$FI", ""},
		{"refused in the batch", "r.one.1.ok.2.1.$FI", wrong},
		{"ends the batch", "r.one.1.ok.3.3.$FI", ""},
		{"of no batch", "r.one.1.ok.4.1.$FI", ""},
		{"begins one that must have all", "r.two.1.fail.1.0.$FI", ""},
		{"behind a gap", "r.two.1.fail.5.1.$FI", ""},
		{"refused as the first", "r.three.1.fail.1.0.$FI", wrong},
	} {
		if !b.finishesTrace(m.reply, m.header) {
			t.Errorf("a message that is %s keeps its trace", m.what)
		}
	}
	if last := b.stream.lastSeq; last == 0 {
		t.Error("nothing was stored")
	}
	b.stream.StopServing()
	b.stream.inbox.close()
	if !b.finishesTrace("", "") {
		t.Error("a message for a stream that has ended keeps its trace")
	}
}

// finishesTrace sends the stream a traced message and lets the stream process it. It reports whether the stream has
// released its reference to the trace.
func (b *bench) finishesTrace(reply, header string) bool {
	return b.publishTraced(reply, header).Release()
}

// publishTraced lets the stream process a traced message, and returns the trace.
func (b *bench) publishTraced(reply, header string) *trace.Recorder {
	r := trace.NewRecorder(trace.Headers{Dest: "traces"}, trace.Ingress{Kind: trace.Client}, len(header), time.Now())
	b.turn(action{do: func(b *bench) {
		b.stream.receivePublish(b.client, nil, &core.Msg{
			Account: b.account, Subject: []byte("a"), Reply: []byte(reply), Wire: []byte(header + "\r\n"), HdrLen: len(header), Trace: r,
		})
	}})
	return r
}

// A trace names the reason why the stream dropped its message. A message that is kept for the next leader is not lost.
// [D-23]
func TestTraceNamesDropReason(t *testing.T) {
	cfg := api.StreamConfig{
		Name: "S", Subjects: []string{"a"}, MaxMsgs: 1, MaxBytes: -1, MaxMsgsPerSubject: -1, MaxMsgSize: -1, AllowBatchPublish: true,
		Discard: api.DiscardNew, Duplicates: time.Hour,
	}
	interest := cfg
	interest.Retention = api.InterestRetention
	b, unwanted := newBench(t, &cfg), newBench(t, &interest)
	defer b.stop()
	defer unwanted.stop()
	expect := func(r *trace.Recorder, why ...drops.Reason) {
		t.Helper()
		s := r.Summarize()
		if s.Receivers != 1-len(why) || !slices.EqualFunc(s.StreamDrops, why, func(name string, r drops.Reason) bool { return name == r.String() }) {
			t.Errorf("%d receivers and the drops %v, want %v", s.Receivers, s.StreamDrops, why)
		}
	}
	const id = api.HeaderVersion + "\r\nNats-Msg-Id: 1\r\n\r\n"
	expect(b.publishTraced("", id))
	for _, mode := range []string{"", "ok", "fail"} {
		batches := 0
		reply := func() string { // none, or one that starts a new fast batch
			batches++
			if mode == "" {
				return ""
			}
			return fmt.Sprintf("r.%s%d.1.%[1]s.1.0.$FI", mode, batches)
		}
		expect(b.publishTraced(reply(), id), drops.Duplicate)
		expect(b.publishTraced(reply(), ""), drops.StreamLimits)
		expect(b.publishTraced(reply(), api.HeaderVersion+"\r\nNats-Expected-Stream: T\r\n\r\n"), drops.StreamRefused)
		expect(unwanted.publishTraced(reply(), ""), drops.StreamNoInterest)
	}
	b.publishTraced("r.back.1.ok.1.0.$FI", "")
	expect(b.publishTraced("r.back.1.ok.1.0.$FI", ""), drops.StreamRefused)
	b.stream.divert = func(catchup.HeldMessage, bool) bool { return true }
	expect(b.publishTraced("", ""))
	b.stream.inbox.maxBytes = 0
	expect(b.publishTraced("", ""), drops.TooManyRequests)
}

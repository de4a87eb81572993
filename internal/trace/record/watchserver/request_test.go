package watchserver_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/coretest"
	"github.com/midge-nats/midge/internal/testkit/tracetest"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Each watch has its own timeout, and the server forgets the request after the last. [I-41] [I-43]
func TestWatchesWithDifferentResponseTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := tracetest.NewEntry(t), time.Now()
		service := b.Join(core.KindClient, "A")
		service.Sub("svc", "1")
		b.Client.Sub("in.*", "1")
		b.WatchRequests("A", time.Minute)
		b.WatchRequests("A", time.Second)
		b.Client.Receive("svc", "in.1", "", "")
		var early, late watch.Result
		b.TakePublished(&early)
		if early.Response.Outcome != watch.Unanswered || !early.Failed || time.Since(start) != time.Second {
			t.Errorf("after %v: %+v", time.Since(start), early.Response)
		}
		time.Sleep(time.Second)
		service.Receive("in.1", "", "", "")
		b.TakePublished(&late)
		if late.Failed || late.Response.ServiceTime != 2*time.Second || late.Duration != 2*time.Second {
			t.Errorf("took %v: %+v", late.Duration, late.Response)
		}
		b.ExpectNothingAwaited()
	})
}

// Recorders are pooled. A request must keep its own until its last result, while other requests come and go. [I-41]
func TestEachResultHasTheTraceOfItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		service := b.Join(core.KindClient, "A")
		service.Sub("slow", "1")
		service.Sub("fast", "2")
		b.Client.Sub("in.*", "1")
		b.WatchRequests("A", time.Minute)
		b.WatchRequests("A", time.Second)
		expectResult := func(subject string) {
			t.Helper()
			var r watch.Result
			b.TakePublished(&r)
			if r.Subject != subject || !strings.Contains(string(r.Traces[0]), `"subj":"`+subject+`"`) {
				t.Fatalf("got a result for %s with %s, want both for %s", r.Subject, r.Traces, subject)
			}
		}
		b.Client.Receive("slow", "in.slow", "", "")
		for range 2 { // once for each timeout
			for range 10 {
				b.Client.Receive("fast", "in.fast", "", "")
				service.Receive("in.fast", "", "", "")
				expectResult("fast")
			}
			expectResult("slow")
		}
		b.ExpectNothingAwaited()
	})
}

// However a request ends, its recorder returns to the pool. [I-43]
func TestEndedRequestFreesItsRecorder(t *testing.T) {
	for _, end := range []string{"response", "timeout", "end of the watch"} {
		synctest.Test(t, func(t *testing.T) {
			b := tracetest.NewEntry(t)
			service := b.Join(core.KindClient, "A")
			service.Sub("svc", "1")
			b.Client.Sub("in.*", "1")
			w := b.WatchRequests("A", time.Second)

			p := b.Client.Publisher()
			m := p.PushFrame()
			m.Account = b.Client.Account()
			m.Subject = []byte("svc")
			m.Reply = []byte("in.1")
			b.Client.RecordIfWatched(m)
			b.Client.StartTrace(m, core.TraceOptions{})
			recorder := m.Trace.Watch()
			if recorder.Subject() != "svc" {
				t.Fatalf("the recorder has the subject %q", recorder.Subject())
			}
			p.Publish(m)
			p.PopFrame()
			p.EndBatch()

			switch end {
			case "response":
				service.Receive("in.1", "", "", "")
				b.TakePublished(new(watch.Result))
			case "timeout":
				b.TakePublished(new(watch.Result))
			default:
				w.End()
			}
			b.ExpectNothingAwaited()
			if recorder.Subject() == "svc" {
				t.Errorf("the recorder was not freed after the %s", end)
			}
		})
	}
}

// Of several responses, one may be reported as dropped before the one that has used up the requester's subscription.
// [I-41]
func TestOvertakenResponseIsNoFailure(t *testing.T) {
	for want, responses := range map[watch.Outcome][]*trace.Response{
		watch.Delivered: {{ID: "late", Drops: []string{"no_interest"}}, {ID: "early", Received: true}},
		watch.Dropped:   {{ID: "late", Drops: []string{"no_interest"}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := tracetest.NewEntry(t)
			b.WatchRequests("A", 0)
			b.Client.Receive("far", "in.1", "", "")
			marks := b.TakeMarks()
			k := marks.Watch
			b.Report(k, report.Report{Hop: k.Hop, Receivers: 2, FollowsResponse: true})
			synctest.Wait()
			request := &mark.Trace{Inbox: k.Inbox, ID: marks.Request[mark.ForWatch].RequestID}
			for _, part := range responses {
				b.Report(request, report.Report{Response: part})
			}
			var r watch.Result
			b.TakePublished(&r)
			if r.Response.Outcome != want {
				t.Errorf("%+v, want %s", r.Response, want)
			}
			b.ExpectNothingAwaited()
		})
	}
}

// A request is unanswered only if the server of its receiver would have noticed the response. [I-1] [I-41]
func TestUnansweredNeedsFollowingServer(t *testing.T) {
	for follows, want := range map[bool]watch.Outcome{true: watch.Unanswered, false: watch.Unknown} {
		synctest.Test(t, func(t *testing.T) {
			b := tracetest.NewEntry(t)
			b.WatchRequests("A", 0)
			b.Client.Receive("far", "in.1", "", "")
			k := b.TakeMarks().Watch
			b.Report(k, report.Report{Hop: k.Hop, Receivers: 1, FollowsResponse: follows})
			var r watch.Result
			b.TakePublished(&r)
			if r.Response.Outcome != want || r.Failed != follows {
				t.Errorf("%+v, want %s", r.Response, want)
			}
			b.ExpectNothingAwaited()
		})
	}
}

// An account that fills its share leaves room for another, and its further requests are unknown. [I-43]
func TestAwaitedResponsesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requests, maxBytes = 50, 64 << 10
		b := tracetest.NewEntry(t)
		b.Responses.MaxBytes[mark.ForWatch] = maxBytes
		other := b.Join(core.KindClient, "B")
		for _, c := range []*coretest.Conn{b.Client, other} {
			c.Sub("svc", "1")
			b.WatchRequests(c.Account().Name(), 0)
		}
		for i := range requests {
			b.Client.Receive("svc", fmt.Sprint("in.", i), "", "")
		}
		other.Receive("svc", "in.0", "", "")
		if used := b.Responses.Bytes(); used > maxBytes {
			t.Errorf("%d bytes are in use", used)
		}
		counts := make(map[string]int)
		for range requests + 1 {
			var r watch.Result
			b.TakePublished(&r)
			counts[fmt.Sprint(r.Account, " ", r.Response.Outcome, " ", r.Failed)]++
		}
		if counts["B unanswered true"] != 1 || counts["A unanswered true"] == 0 || counts["A unknown false"] < requests/2 || len(counts) != 3 {
			t.Error(counts)
		}
		b.ExpectNothingAwaited()
	})
}

// A running timer would keep an embedded server in memory, for up to an hour after its shutdown. [I-43]
func TestShutdownForgetsOpenRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		b.Broker.SetTracePolicy(core.TracePolicy{})
		b.Join(core.KindClient, "A").Sub("svc", "1")
		b.Client.Sub("in.*", "1")
		b.WatchRequests("A", time.Hour)
		b.Client.Receive("svc", "in.1", "", "")
		b.Client.Receive("svc", "in.2", "NATS/1.0\r\nNats-Trace-Dest: out\r\nMidge-Trace-Response: 5m\r\n\r\n", "")
		b.Client.Receive("far", "in.3", "", "")                                   // awaits the report of another server
		relayed := mark.Set{Watch: &mark.Trace{Inbox: b.Reports.Inbox, Hop: "1"}} // a request that entered at another server
		relayed.Request[mark.ForWatch] = &mark.Response{Timeout: time.Hour}
		before := b.Responses.Bytes()
		b.Route.Receive("svc", "in.5", "", "", coretest.Envelope([]byte(relayed.Encode())))
		if b.Responses.Bytes() == before {
			t.Error("the response to a relayed request is not awaited")
		}
		b.Broker.CloseAll(protocol.ServerShutdown)
		b.Client.Receive("far", "in.4", "", "") // was read before the connection closed
		b.ExpectNothingAwaited()
		if n := b.Reports.Watches.Bytes(); n > 0 {
			t.Errorf("%d bytes of messages await reports", n)
		}
	})
}

// A watch that has ended leaves no request behind, and takes none from another watch. [I-43]
func TestEndedWatchForgetsItsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		b.Client.Sub("in.*", "1")
		b.Join(core.KindClient, "A").Sub("svc", "1")
		long := b.WatchRequests("A", time.Hour)
		b.Client.Receive("svc", "in.1", "", "")
		b.WatchRequests("A", time.Second)
		b.Client.Receive("svc", "in.2", "", "")
		long.End()
		var r watch.Result
		b.TakePublished(&r)
		if r.Response.Timeout != time.Second {
			t.Errorf("%+v", r.Response)
		}
		b.ExpectNothingAwaited()
	})
}

// A request has not failed if one response is lost, and that of another receiver is delivered later. [I-41]
func TestSecondResponderAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		first, second := b.Join(core.KindClient, "A"), b.Join(core.KindClient, "A")
		first.Sub("svc", "1")
		second.Sub("svc", "1")
		b.Client.Sub("in.*", "1")
		b.WatchRequests("A", time.Minute)
		b.Client.Receive("svc", "in.1", "", "")
		first.Publisher().RecordTooLargeDrop(first.Account(), []byte("in.1"), nil)
		first.Publisher().EndBatch()
		time.Sleep(30 * time.Second)
		second.Receive("in.1", "", "", "")
		var r watch.Result
		b.TakePublished(&r)
		if r.Failed || r.Response.Outcome != watch.Delivered || r.Response.ServiceTime != 30*time.Second {
			t.Errorf("failed: %v, %+v", r.Failed, r.Response)
		}
		b.ExpectNothingAwaited()
	})
}

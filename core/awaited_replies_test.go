package core

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/trace"
)

const followedForAnHour = "NATS/1.0\r\nNats-Trace-Dest: out\r\nMidge-Trace-Response: 1h\r\n\r\n"

// newFollowingBench returns a server with full traces, whose client subscribes to "in.*".
func newFollowingBench(t *testing.T) *entryBench {
	b := newEntryBench(t)
	b.broker.SetTracePolicy(TracePolicy{})
	b.client.sub("in.* 1")
	return b
}

// follow sends a followed request, and reports whether the server awaits its response.
func (b *entryBench) follow(from *benchConn, subj, reply string) bool {
	b.t.Helper()
	from.receiveRequest(subj, reply, followedForAnHour)
	var m trace.Message
	b.takePublished(&m)
	return m.AwaitsResponse
}

// Naming a busy subject as a reply subject does not put its publishers on the lock that all accounts share. [I-43]
func TestStrangersMessagesAvoidTheServersLock(t *testing.T) {
	b := newFollowingBench(t)
	b.join(KindClient, "A").sub("svc 1")
	if !b.follow(b.client, "svc", "in.busy") {
		t.Fatal("the response is not awaited")
	}
	stranger, done := b.join(KindClient, "A"), make(chan bool, 1)
	b.broker.requests.mu.Lock()
	defer b.broker.requests.mu.Unlock()
	go func() { done <- stranger.pub("in.busy", "") }()
	select {
	case <-done:
	case <-time.After(10 * time.Second):
		t.Error("the publisher waits for the lock")
	}
}

// One connection cannot use up its account's share, and holds nothing after it has closed, or for long. [I-43]
func TestFollowedRequestsOfOneConnectionAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFollowingBench(t)
		b.join(KindClient, "A").sub("svc 1")
		for i := range 70 {
			if got := b.follow(b.client, "svc", fmt.Sprint("in.", i)); got != (i < 64) {
				t.Errorf("request %d is followed: %v", i, got)
			}
		}
		b.client.teardown()
		b.expectNothingAwaited()
		other := b.join(KindClient, "A")
		other.sub("in.* 1")
		for i := range 20 {
			if got := b.follow(other, "svc", "in.same"); got != (i < 16) {
				t.Errorf("request %d with one reply subject is followed: %v", i, got)
			}
		}
		advanceClock(5 * time.Minute)
		b.expectNothingAwaited()
	})
}

// The slots through which traces return from an import end soon after the response, and are limited until then. [I-43]
func TestFollowedRequestsThroughImportAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFollowingBench(t)
		b.importInto("A", "EXP", "svc", "", &Export{AllowTrace: true, ResponseThreshold: time.Minute})
		service := b.join(KindClient, "EXP")
		service.sub("svc 1")
		b.follow(b.client, "svc", "in.1")
		b.awaitWrites()
		var reply string
		fmt.Sscanf(string(service.sock.take()), "HMSG svc 1 %s", &reply)
		service.pub(reply, "")
		var m trace.Message
		if b.takePublished(&m); !m.Response.Received {
			t.Errorf("%+v", m.Response)
		}
		advanceClock(traceReturnTime + time.Second)
		if n := service.Account().PendingResponses(); n != 0 {
			t.Errorf("%d slots are left after the response", n)
		}
		b.expectNothingAwaited()
		const requests = 200
		for i := range requests {
			b.follow(b.client, "svc", fmt.Sprint("in.", i))
		}
		if n := service.Account().PendingResponses(); n > requests+64 {
			t.Errorf("%d requests have %d slots", requests, n)
		}
		advanceClock(5*time.Minute + traceReturnTime + time.Second)
		if n := service.Account().PendingResponses(); n != 0 {
			t.Errorf("%d slots are left after the timeout", n)
		}
		b.expectNothingAwaited()
	})
}

// A part of the server that does not respond, such as a stream with no_ack, lends the requester no other message. [I-42]
func TestSilentHandlerRevealsNoOtherMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFollowingBench(t)
		acc := b.client.Account()
		if _, err := acc.AddHandler("silent", "", func(*Publisher, *Subscription, *Msg) bool { return true }); err != nil {
			t.Fatal(err)
		}
		b.importInto("A", "EXP", "svc", "", new(Export))
		service := b.join(KindClient, "EXP")
		service.sub("svc 1")
		b.follow(b.client, "silent", "in.1")
		reply, _ := b.join(KindClient, "A").sendRequest(service, "svc", "in.1")
		service.pub(reply, "for another")
		p := b.broker.NewPublisher(KindSystem)
		p.PublishInternal(acc, []byte("in.1"), nil, []byte("NATS/1.0\r\nNats-Stream: S\r\n\r\n"), []byte("republished"))
		if p.EndBatch(); len(b.published) > 0 {
			t.Fatalf("traced: %s", <-b.published)
		}
		p.PublishInternal(acc, []byte("in.1"), nil, nil, []byte("ack"))
		if p.EndBatch(); len(b.published) != 1 {
			t.Error("the handler's response is not traced")
		}
	})
}

// A watch that has ended leaves no request behind, and takes none from another watch. [I-43]
func TestEndedWatchForgetsItsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFollowingBench(t)
		b.join(KindClient, "A").sub("svc 1")
		long := b.watchRequests("A", "out", time.Hour)
		b.client.receiveRequest("svc", "in.1", "")
		b.watchRequests("A", "out", time.Second)
		b.client.receiveRequest("svc", "in.2", "")
		long.End()
		var r watch.Result
		if b.takePublished(&r); r.Response.Timeout != time.Second {
			t.Errorf("%+v", r.Response)
		}
		b.expectNothingAwaited()
	})
}

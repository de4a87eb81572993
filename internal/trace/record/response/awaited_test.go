package response_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/coretest"
	"github.com/midge-nats/midge/internal/testkit/tracetest"
	"github.com/midge-nats/midge/internal/trace/record/response"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

const followedForAnHour = "NATS/1.0\r\nNats-Trace-Dest: out\r\nMidge-Trace-Response: 1h\r\n\r\n"

// newFollowingBench returns a server with full traces, whose client subscribes to "in.*".
func newFollowingBench(t *testing.T) *tracetest.Entry {
	b := tracetest.NewEntry(t)
	b.Broker.SetTracePolicy(core.TracePolicy{})
	b.Client.Sub("in.*", "1")
	return b
}

// follow sends a followed request, and reports whether the server awaits its response.
func follow(b *tracetest.Entry, from *coretest.Conn, subj, reply string) bool {
	b.T.Helper()
	from.Receive(subj, reply, followedForAnHour, "")
	var m trace.Message
	b.TakePublished(&m)
	return m.AwaitsResponse
}

// takeReply returns the reply subject of the request that the service has got through an import.
func takeReply(service *coretest.Conn) string { return strings.Fields(service.TakeOutput())[3] }

// Naming a busy subject as a reply subject does not put its publishers on the lock that all accounts share. [I-43]
func TestStrangersMessagesAvoidTheServersLock(t *testing.T) {
	b := newFollowingBench(t)
	b.Join(core.KindClient, "A").Sub("svc", "1")
	if !follow(b, b.Client, "svc", "in.busy") {
		t.Fatal("the response is not awaited")
	}
	stranger, done := b.Join(core.KindClient, "A"), make(chan struct{})
	b.Responses.Mutex().Lock()
	defer b.Responses.Mutex().Unlock()
	go func() {
		stranger.Receive("in.busy", "", "", "")
		close(done)
	}()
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
		b.Join(core.KindClient, "A").Sub("svc", "1")
		for i := range 70 {
			if got := follow(b, b.Client, "svc", fmt.Sprint("in.", i)); got != (i < 64) {
				t.Errorf("request %d is followed: %v", i, got)
			}
		}
		b.Client.AbortHandshake(protocol.ClientClosed)
		b.ExpectNothingAwaited()
		other := b.Join(core.KindClient, "A")
		other.Sub("in.*", "1")
		for i := range 20 {
			if got := follow(b, other, "svc", "in.same"); got != (i < 16) {
				t.Errorf("request %d with one reply subject is followed: %v", i, got)
			}
		}
		time.Sleep(5 * time.Minute)
		b.ExpectNothingAwaited()
	})
}

// The slots through which traces return from an import end soon after the response, and are limited until then. [I-43]
func TestFollowedRequestsThroughImportAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFollowingBench(t)
		b.ImportService("A", "EXP", "svc", &core.Export{AllowTrace: true, ResponseThreshold: time.Minute})
		service := b.Join(core.KindClient, "EXP")
		service.Sub("svc", "1")
		follow(b, b.Client, "svc", "in.1")
		reply := takeReply(service)
		service.Receive(reply, "", "", "")
		var m trace.Message
		b.TakePublished(&m)
		if !m.Response.Received {
			t.Errorf("%+v", m.Response)
		}
		time.Sleep(response.TraceReturnTime + time.Second)
		if n := service.Account().PendingResponses(); n != 0 {
			t.Errorf("%d slots are left after the response", n)
		}
		b.ExpectNothingAwaited()
		const requests = 200
		for i := range requests {
			follow(b, b.Client, "svc", fmt.Sprint("in.", i))
		}
		if n := service.Account().PendingResponses(); n > requests+64 {
			t.Errorf("%d requests have %d slots", requests, n)
		}
		time.Sleep(5*time.Minute + response.TraceReturnTime + time.Second)
		if n := service.Account().PendingResponses(); n != 0 {
			t.Errorf("%d slots are left after the timeout", n)
		}
		b.ExpectNothingAwaited()
	})
}

// A part of the server that does not respond, such as a stream with no_ack, lends the requester no other message.
// [I-42]
func TestSilentHandlerRevealsNoOtherMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFollowingBench(t)
		acc := b.Client.Account()
		b.Handle(acc, "silent", nil)
		b.ImportService("A", "EXP", "svc", new(core.Export))
		service := b.Join(core.KindClient, "EXP")
		service.Sub("svc", "1")
		follow(b, b.Client, "silent", "in.1")
		b.Join(core.KindClient, "A").Receive("svc", "in.1", "", "")
		service.Receive(takeReply(service), "", "", "for another")
		p := b.Broker.NewPublisher(core.KindSystem)
		p.PublishInternal(acc, []byte("in.1"), nil, []byte("NATS/1.0\r\nNats-Stream: S\r\n\r\n"), []byte("republished"))
		p.EndBatch()
		if len(b.Published) > 0 {
			t.Fatalf("traced: %s", <-b.Published)
		}
		p.PublishInternal(acc, []byte("in.1"), nil, nil, []byte("ack"))
		p.EndBatch()
		if len(b.Published) != 1 {
			t.Error("the handler's response is not traced")
		}
	})
}

// Only the first response is traced, and none after the timeout. [I-40] [I-43]
func TestRequesterFollowsFirstResponseInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		b.Broker.SetTracePolicy(core.TracePolicy{})
		service := b.Join(core.KindClient, "A")
		service.Sub("svc", "1")
		b.Client.Sub("in.*", "1")
		for _, reply := range []string{"in.1", "in.2"} {
			b.Client.Receive("svc", reply, "NATS/1.0\r\nNats-Trace-Dest: out\r\nMidge-Trace-Response: 2s\r\n\r\n", "")
			<-b.Published
		}
		service.Receive("in.1", "", "", "a")
		service.Receive("in.1", "", "", "b")
		time.Sleep(2 * time.Second)
		b.ExpectNothingAwaited()
		service.Receive("in.2", "", "", "c")
		var m trace.Message
		b.TakePublished(&m)
		if !m.Response.Received || len(b.Published) > 0 {
			t.Errorf("%+v, and %d more trace messages", m.Response, len(b.Published))
		}
		if got, want := b.Client.TakeOutput(), "MSG in.1 1 1\r\na\r\nMSG in.1 1 1\r\nb\r\nMSG in.2 1 1\r\nc\r\n"; got != want {
			t.Errorf("the requester got %q, want %q", got, want)
		}
	})
}

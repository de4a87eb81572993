package core

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/pubsub/tracereport"
	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// receiveRequest handles a request as the connection's read loop would.
func (m *benchConn) receiveRequest(subj, reply, header string) {
	p := m.Publisher()
	msg := p.PushFrame()
	msg.Account, msg.Subject, msg.Reply = m.Account(), []byte(subj), []byte(reply)
	msg.SetContent([]byte(header), nil)
	if m.RecordIfWatched(msg); m.StartTrace(msg, TraceOptions{}) {
		p.Publish(msg)
	}
	p.PopFrame()
	p.EndBatch()
}

func (b *entryBench) watchRequests(account, dest string, timeout time.Duration) *Watch {
	spec := watch.Spec{Account: account, Subject: "*", Rate: watch.MaxRate, ResponseTimeout: timeout}
	return b.broker.StartWatch(WatchConfig{Spec: spec, Dest: dest})
}

func (b *entryBench) expectNothingAwaited() {
	b.t.Helper()
	synctest.Wait()
	t := &b.broker.requests
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.open) > 0 || t.quotas[followerWatch].used+t.quotas[followerRequester].used != 0 || b.client.Account().awaited.Load() != nil {
		b.t.Errorf("%d requests are open, quotas %+v", len(t.open), t.quotas)
	}
}

// Each watch has its own timeout, and the server forgets the request after the last. [I-41] [I-43]
func TestWatchesWithDifferentResponseTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := newEntryBench(t), time.Now()
		service := b.join(KindClient, "A")
		service.sub("svc 1")
		b.client.sub("in.* 1")
		b.watchRequests("A", "out", time.Minute)
		b.watchRequests("A", "out", time.Second)
		b.client.receiveRequest("svc", "in.1", "")
		var early, late watch.Result
		if b.takePublished(&early); early.Response.Outcome != watch.Unanswered || !early.Failed || time.Since(start) != time.Second {
			t.Errorf("after %v: %+v", time.Since(start), early.Response)
		}
		advanceClock(time.Second)
		service.pub("in.1", "")
		if b.takePublished(&late); late.Failed || late.Response.ServiceTime != 2*time.Second || late.Duration != 2*time.Second {
			t.Errorf("took %v: %+v", late.Duration, late.Response)
		}
		b.expectNothingAwaited()
	})
}

// Of several responses, one may be reported as dropped before the one that has used up the requester's subscription. [I-41]
func TestOvertakenResponseIsNoFailure(t *testing.T) {
	for want, responses := range map[watch.Outcome][]*trace.Response{
		watch.Delivered: {{ID: "late", Drops: []string{"no_interest"}}, {ID: "early", Received: true}},
		watch.Dropped:   {{ID: "late", Drops: []string{"no_interest"}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newEntryBench(t)
			b.watchRequests("A", "out", 0)
			b.client.receiveRequest("far", "in.1", "")
			k, _ := b.takeMark(tagWatch)
			b.report(k, tracereport.Report{Hop: k.hop, Receivers: 2, FollowsResponse: true})
			synctest.Wait()
			p, ids := b.broker.NewPublisher(KindSystem), slices.Collect(maps.Keys(b.broker.requests.open))
			for _, response := range responses {
				b.broker.requests.addReport(p, &tracereport.Report{ID: ids[0], Response: response})
				p.EndBatch()
			}
			var r watch.Result
			if b.takePublished(&r); r.Response.Outcome != want {
				t.Errorf("%+v, want %s", r.Response, want)
			}
			b.expectNothingAwaited()
		})
	}
}

// A request is unanswered only if the server of its receiver would have noticed the response. [I-1] [I-41]
func TestUnansweredNeedsFollowingServer(t *testing.T) {
	for follows, want := range map[bool]watch.Outcome{true: watch.Unanswered, false: watch.Unknown} {
		synctest.Test(t, func(t *testing.T) {
			b := newEntryBench(t)
			b.watchRequests("A", "out", 0)
			b.client.receiveRequest("far", "in.1", "")
			k, _ := b.takeMark(tagWatch)
			b.report(k, tracereport.Report{Hop: k.hop, Receivers: 1, FollowsResponse: follows})
			var r watch.Result
			if b.takePublished(&r); r.Response.Outcome != want || r.Failed != follows {
				t.Errorf("%+v, want %s", r.Response, want)
			}
			b.expectNothingAwaited()
		})
	}
}

// An account that fills its share leaves room for another, and its further requests are unknown. [I-43]
func TestAwaitedResponsesAreBounded(t *testing.T) {
	defer func(old [followerCount]int) { maxFollowerBytes = old }(maxFollowerBytes)
	maxFollowerBytes[followerWatch] = 64 << 10
	synctest.Test(t, func(t *testing.T) {
		const requests = 50
		b := newEntryBench(t)
		other := b.join(KindClient, "B")
		for _, c := range []*benchConn{b.client, other} {
			c.sub("svc 1")
			b.watchRequests(c.Account().name, "out", 0)
		}
		for i := range requests {
			b.client.receiveRequest("svc", fmt.Sprint("in.", i), "")
		}
		other.receiveRequest("svc", "in.0", "")
		b.broker.requests.mu.Lock()
		used := b.broker.requests.quotas[followerWatch].used
		b.broker.requests.mu.Unlock()
		if used > maxFollowerBytes[followerWatch] {
			t.Errorf("%d bytes are in use", used)
		}
		counts := make(map[string]int)
		for range requests + 1 {
			var r watch.Result
			b.takePublished(&r)
			counts[fmt.Sprint(r.Account, " ", r.Response.Outcome, " ", r.Failed)]++
		}
		if counts["B unanswered true"] != 1 || counts["A unanswered true"] == 0 || counts["A unknown false"] < requests/2 || len(counts) != 3 {
			t.Error(counts)
		}
		b.expectNothingAwaited()
	})
}

// Only the first response is traced, and none after the timeout. [I-40] [I-43]
func TestRequesterFollowsFirstResponseInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newEntryBench(t)
		b.broker.SetTracePolicy(TracePolicy{})
		service := b.join(KindClient, "A")
		service.sub("svc 1")
		b.client.sub("in.* 1")
		for _, reply := range []string{"in.1", "in.2"} {
			b.client.receiveRequest("svc", reply, "NATS/1.0\r\nNats-Trace-Dest: out\r\nMidge-Trace-Response: 2s\r\n\r\n")
			<-b.published
		}
		service.pub("in.1", "a")
		service.pub("in.1", "b")
		advanceClock(2 * time.Second)
		b.expectNothingAwaited()
		service.pub("in.2", "c")
		var m trace.Message
		if b.takePublished(&m); !m.Response.Received || len(b.published) > 0 {
			t.Errorf("%+v, and %d more trace messages", m.Response, len(b.published))
		}
		b.client.expectReceived("1 in.1 a", "1 in.1 b", "1 in.2 c")
	})
}

func FuzzResponseMark(f *testing.F) {
	full := &responseMark{
		request: 1 << 63, timeout: time.Second, receiver: 7, response: 9, dest: "a.b", requestHop: "1.2", position: "3",
		traceMark: traceMark{view: trace.ViewOpaque, inbox: "x", id: 5, hop: "1", parent: "p"},
	}
	marks := [followerCount]*responseMark{new(full.forRequest()), full}
	e := envelope{traceMarks: traceMarks{request: marks, response: marks}}
	if got := decodeEnvelope(e.appendName(nil)); !reflect.DeepEqual(got, e) {
		f.Errorf("%+v became %+v", e, got)
	}
	value, _, _ := field.CutText(appendResponseMarks(nil, tagResponse, &[followerCount]*responseMark{followerRequester: full})[1:])
	f.Add(value)
	f.Add(bytes.Repeat([]byte{1}, 12))
	f.Fuzz(func(t *testing.T, value []byte) {
		if len(value) == 0 {
			return
		}
		e := envelope{traceMarks: traceMarks{response: decodeResponseMark([followerCount]*responseMark{}, value)}}
		if got := decodeEnvelope(e.appendName(nil)); !reflect.DeepEqual(got, e) {
			t.Errorf("%+v became %+v", e, got)
		}
	})
}

// A running timer would keep an embedded server in memory, for up to an hour after its shutdown. [I-43]
func TestShutdownForgetsOpenRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newEntryBench(t)
		b.broker.SetTracePolicy(TracePolicy{})
		b.join(KindClient, "A").sub("svc 1")
		b.client.sub("in.* 1")
		b.watchRequests("A", "out", time.Hour)
		b.client.receiveRequest("svc", "in.1", "")
		b.client.receiveRequest("svc", "in.2", "NATS/1.0\r\nNats-Trace-Dest: out\r\nMidge-Trace-Response: 5m\r\n\r\n")
		b.client.receiveRequest("far", "in.3", "") // awaits the report of another server
		fromLink := &awaitedReply{follower: followerWatch, mark: responseMark{timeout: time.Hour}, account: b.client.Account(), subject: "in.5"}
		b.broker.requests.mu.Lock()
		b.broker.requests.addLocked(fromLink) // of a request that entered at another server
		b.broker.requests.mu.Unlock()
		b.broker.CloseAll(protocol.ServerShutdown)
		b.client.receiveRequest("far", "in.4", "") // was read before the connection closed
		b.expectNothingAwaited()
		if n := len(b.broker.watchReports.sets); n > 0 {
			t.Errorf("%d messages await reports", n)
		}
	})
}

package core

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/access"
)

// countResponses publishes to a subject until it is refused and returns how often it
// went well, at most 10 times.
func (m *member) countResponses(subj string) int {
	for n := range 10 {
		if !m.Publisher().MayPublish([]byte(subj)) {
			return n
		}
	}
	return 10
}

// request sends m a message that wants a response.
func request(from, m *member, reply string) {
	from.queue("req", reply, "x")
	from.Publisher().EndBatch()
	m.got()
}

// How many responses a message may get: once by default, as often as allowed, without end when negative; each
// message counts separately, and nothing else may be published. [P-19]
func TestResponsesMax(t *testing.T) {
	for _, row := range []struct{ max, want int }{{0, 1}, {1, 1}, {2, 2}, {-1, 10}} {
		b := newBench(t)
		svc := b.join(KindClient, "", access.Rules{PublishDeny: []string{"rep.deny"}, Responses: &access.Responses{Max: row.max}})
		asker := b.join(KindClient, "")
		svc.sub("req 1")
		if n := svc.countResponses("rep.1"); n != 0 {
			t.Errorf("max %d: %d responses before any request", row.max, n)
		}
		request(asker, svc, "rep.1")
		request(asker, svc, "rep.deny") // a response is allowed even on a denied subject
		for _, reply := range []string{"rep.1", "rep.deny"} {
			if n := svc.countResponses(reply); n != row.want {
				t.Errorf("max %d: %d responses to %s, want %d", row.max, n, reply, row.want)
			}
		}
		request(asker, svc, "rep.1")
		if n := svc.countResponses("rep.1"); n != row.want {
			t.Errorf("max %d: %d responses to the second request, want %d", row.max, n, row.want)
		}
		if svc.countResponses("other") != 0 || svc.Publisher().MayPublishTraces([]byte("rep.1")) {
			t.Errorf("max %d: permission to respond is more than that [T-14]", row.max)
		}
	}
}

// For how long: two minutes by default, as configured, for ever when negative.
// [P-19]
func TestResponsesExpire(t *testing.T) {
	for _, row := range []struct{ expires, early, late time.Duration }{
		{0, 2*time.Minute - time.Second, 2*time.Minute + time.Second},
		{time.Second, time.Second, time.Second + time.Millisecond},
		{-1, 1000 * time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t)
			svc := b.join(KindClient, "", access.Rules{Responses: &access.Responses{Max: -1, Expires: row.expires}})
			asker := b.join(KindClient, "")
			svc.sub("req 1")
			request(asker, svc, "rep")
			pass(row.early)
			if svc.countResponses("rep") == 0 {
				t.Errorf("expires %v: refused after %v", row.expires, row.early)
			}
			if row.late > 0 {
				pass(row.late - row.early)
				if svc.countResponses("rep") != 0 {
					t.Errorf("expires %v: allowed after %v", row.expires, row.late)
				}
			}
		})
	}
}

// Subjects that may be published anyway use nothing up.
func TestAllowedSubjectsNeedNoResponse(t *testing.T) {
	b := newBench(t)
	svc := b.join(KindClient, "", access.Rules{PublishAllow: []string{"free"}, Responses: &access.Responses{Max: 1}})
	asker := b.join(KindClient, "")
	svc.sub("req 1")
	request(asker, svc, "free")
	if svc.useResponsePermission([]byte("free")) {
		t.Error("the permission to respond was kept")
	}
	request(asker, svc, "rep")
	if !svc.useResponsePermission([]byte("rep")) {
		t.Error("no permission to respond")
	}
}

// A response is allowed as soon as the request can be written: a client on
// another processor is fast. [P-19]
func TestResponsesAreAllowedInTime(t *testing.T) {
	b := newBench(t)
	svc := b.join(KindClient, "", access.Rules{Responses: &access.Responses{Max: 1}})
	asker := b.join(KindClient, "")
	svc.sub("req 1")
	asked := false
	b.log.OnLine = func(line string) { // the message is queued
		if strings.Contains(line, "MSG req 1 rep") {
			asked = true
			if svc.countResponses("rep") != 1 {
				t.Error("the message may leave but a response is not allowed yet")
			}
		}
	}
	b.broker.SetProtocolLog(&ProtocolLog{})
	request(asker, svc, "rep")
	if !asked {
		t.Error("no delivery in the log")
	}
}

// A message that its sender does not get back gives no permission either.
func TestResponsesNeedADelivery(t *testing.T) {
	b := newBench(t)
	svc := b.join(KindClient, "", access.Rules{PublishAllow: []string{"req"}, Responses: &access.Responses{Max: 1}})
	svc.SetDeliveryOptions(true, false)
	svc.sub("req 1")
	request(svc, svc, "rep")
	if svc.countResponses("rep") != 0 {
		t.Error("it may publish to a reply subject of its own choice")
	}
}

package core

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/access"
)

// countResponses returns how many times m may publish to subj before it is refused, up to 10. It uses up those
// permitted responses.
func (m *benchConn) countResponses(subj string) int {
	for n := range 10 {
		if !m.Publisher().AdmitPublish([]byte(subj)) {
			return n
		}
	}
	return 10
}

// request publishes a request with the given reply subject, and lets m receive it.
func request(from, m *benchConn, reply string) {
	from.pubInBatch("req", reply, "x")
	from.Publisher().EndBatch()
	m.takeReceived()
}

// allow_responses permits one response per request by default, otherwise the configured number, or any number if that
// is negative. Each request is counted separately, and no other subject may be published to. [P-19]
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

// The permission to respond expires after two minutes by default, otherwise after the configured time, or never if that
// is negative. [P-19]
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
			advanceClock(row.early)
			if svc.countResponses("rep") == 0 {
				t.Errorf("expires %v: refused after %v", row.expires, row.early)
			}
			if row.late > 0 {
				advanceClock(row.late - row.early)
				if svc.countResponses("rep") != 0 {
					t.Errorf("expires %v: allowed after %v", row.expires, row.late)
				}
			}
		})
	}
}

// Publishing to a subject that is allowed anyway does not use up a permitted response.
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

// The permission to respond exists as soon as the request is queued, because a client on another processor may respond
// immediately. [P-19]
func TestResponsesAreAllowedInTime(t *testing.T) {
	b := newBench(t)
	svc := b.join(KindClient, "", access.Rules{Responses: &access.Responses{Max: 1}})
	asker := b.join(KindClient, "")
	svc.sub("req 1")
	asked := false
	b.log.OnLine = func(line string) { // called just after the request has been queued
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

// A request that is not delivered gives no permission to respond. Here the client sends the request to itself, with
// echo disabled.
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

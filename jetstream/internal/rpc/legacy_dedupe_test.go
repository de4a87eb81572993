package rpc

import (
	"testing"
	"testing/synctest"
	"time"
)

// A request is admitted only once, whether its duplicate is a repetition or was forwarded by another server. A client
// that uses one inbox for all its requests always gets a response. [JC-23]
func TestRequestsAreAdmittedOnce(t *testing.T) {
	var d RequestDeduplicator
	for _, c := range []struct {
		what, reply, stream string
		again, want         bool
	}{
		{"a request", "_R_.a.1", "", false, true},
		{"its repetition", "_R_.a.1", "", false, false},
		{"the same request, forwarded to its stream", "_R_.a.1", "S", true, true},
		{"a request from another cluster", "_GR_.c.s._R_.a.2", "S", false, true},
		{"its repetition", "_GR_.c.s._R_.a.2", "S", false, false},
		{"a request of the system account", "inbox", "S", false, true},
		{"its next request", "inbox", "S", false, true},
		{"that request, held elsewhere", "inbox", "S", true, false},
	} {
		if got := d.Admit(RequestKey{Reply: c.reply, Scope: c.stream}, c.again, time.Now()); got != c.want {
			t.Errorf("%s (%s): admitted %v, want %v", c.what, c.reply, got, c.want)
		}
	}
}

// A request may arrive through a gateway, and again from the server in the other cluster that has held it.
func TestDedupeIgnoresGatewayPrefix(t *testing.T) {
	var d RequestDeduplicator
	if !d.Admit(RequestKey{Reply: "_GR_.CCCCCC.SSSSSS._R_.abc.1", Scope: "S"}, false, time.Now()) || d.Admit(RequestKey{Reply: "_R_.abc.1", Scope: "S"}, true, time.Now()) {
		t.Error("the request is not admitted exactly once")
	}
}

// A meta leader whose queue is far behind still recognizes a delete that another server has carried out. [JC-21]
func TestDedupeOutlastsABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d RequestDeduplicator
		arrived := time.Now()
		d.Admit(RequestKey{Reply: "_R_.delete", Scope: "S"}, false, time.Time{})
		for range 4 {
			<-time.After(2 * dedupeWindow)
			d.Admit(RequestKey{Reply: "earlier"}, false, arrived)
		}
		if d.Admit(RequestKey{Reply: "_R_.delete", Scope: "S"}, false, arrived) {
			t.Error("the queued duplicate is admitted")
		}
		for range 2 {
			<-time.After(2 * dedupeWindow)
			d.Admit(RequestKey{Reply: "later"}, false, time.Now())
		}
		if !d.Admit(RequestKey{Reply: "_R_.delete", Scope: "S"}, false, time.Now()) {
			t.Error("the request is never forgotten")
		}
	})
}

func TestDifferentRequestsWithTheSameReplySubjectAreAdmitted(t *testing.T) {
	var d RequestDeduplicator
	for _, r := range [][2]string{{"MSG.GET.S", `{"seq":1}`}, {"MSG.GET.S", `{"seq":2}`}, {"MSG.DELETE.S", `{"seq":2}`}} {
		if !d.Admit(RequestKey{Reply: "_R_.a.1", Scope: "S", Digest: DigestRequest(r[0], []byte(r[1]))}, false, time.Now()) {
			t.Errorf("%s is taken for a duplicate", r)
		}
	}
}

func TestRetryIsReadmittedAfterTheDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d RequestDeduplicator
		k, early := RequestKey{Reply: "_GR_.CCCCCC.SSSSSS._R_.a.1"}, time.Now()
		d.Admit(k, false, early)
		d.ReadmitAfter(k, time.Second)
		<-time.After(time.Second)
		if d.Admit(k, false, early) {
			t.Error("a retry that has only waited in the queue is admitted")
		}
		if !d.Admit(k, false, time.Now()) || d.Admit(k, false, time.Now()) {
			t.Error("a late retry is not admitted exactly once")
		}
	})
}

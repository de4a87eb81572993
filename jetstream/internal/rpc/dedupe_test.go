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
		if got := d.Admit(c.reply, c.stream, c.again, time.Now()); got != c.want {
			t.Errorf("%s (%s): admitted %v, want %v", c.what, c.reply, got, c.want)
		}
	}
}

// A request may arrive through a gateway, and again from the server in the other cluster that has held it.
func TestDedupeIgnoresGatewayPrefix(t *testing.T) {
	var d RequestDeduplicator
	if !d.Admit("_GR_.CCCCCC.SSSSSS._R_.abc.1", "S", false, time.Now()) || d.Admit("_R_.abc.1", "S", true, time.Now()) {
		t.Error("the request is not admitted exactly once")
	}
}

// A meta leader whose queue is far behind still recognizes a delete that another server has carried out. [JC-21]
func TestDedupeOutlastsABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d RequestDeduplicator
		arrived := time.Now()
		d.Admit("_R_.delete", "S", false, time.Time{})
		for range 4 {
			<-time.After(2 * dedupeWindow)
			d.Admit("earlier", "", false, arrived)
		}
		if d.Admit("_R_.delete", "S", false, arrived) {
			t.Error("the queued duplicate is admitted")
		}
		for range 2 {
			<-time.After(2 * dedupeWindow)
			d.Admit("later", "", false, time.Now())
		}
		if !d.Admit("_R_.delete", "S", false, time.Now()) {
			t.Error("the request is never forgotten")
		}
	})
}

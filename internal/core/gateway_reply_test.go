package core

import (
	"testing"
	"testing/synctest"
	"time"
)

// A gateway reply subject has two six-character hashes before the requester's own reply subject. Users see only the
// requester's subject. [gateway.md 8.2]
func TestMappedReplies(t *testing.T) {
	for subject, plain := range map[string]string{
		"_GR_.clustr.server.inbox.1": "inbox.1",
		"_GR_.clustr.server.a":       "a",
		"_GR_.clustr.server.":        "",
		"_GR_.clustr.serverXinbox":   "",
		"_GR_.clustrXserver.inbox":   "",
		"_GR.clustr.server.inbox.1":  "",
		"inbox.1":                    "",
		"":                           "",
	} {
		s := []byte(subject)
		if IsGatewayReply(s) != (plain != "") {
			t.Errorf("%q is a mapped reply: %v", subject, IsGatewayReply(s))
		}
		if plain == "" {
			plain = subject
		} else if cluster, server, own := SplitGatewayReply(s); string(cluster) != "clustr" || string(server) != "server" || string(own) != plain {
			t.Errorf("%q is split into %q, %q and %q", subject, cluster, server, own)
		}
		if got := TrimGatewayPrefix(s); string(got) != plain {
			t.Errorf("users see %q of %q", got, subject)
		}
	}
}

// A response gets the gateway prefix of the latest request with the same reply subject. The entry is removed after
// GatewayReplyLifetime. [G-27]
func TestGatewayRepliesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r gatewayReplies
		if r.MayHaveEntries() || r.PrefixedSubject([]byte("inbox")) != "" {
			t.Error("there is a reply before any request")
		}
		for _, reply := range []string{"_GR_.clustr.first1.inbox", "_GR_.clustr.second.inbox"} {
			if plain := r.RecordAndTrimPrefix([]byte(reply)); string(plain) != "inbox" {
				t.Errorf("the client is shown %q", plain)
			}
			if got := r.PrefixedSubject([]byte("inbox")); got != reply {
				t.Errorf("the response goes to %q, want %q", got, reply)
			}
		}
		if !r.MayHaveEntries() || r.PrefixedSubject([]byte("other")) != "" {
			t.Error("a response to another subject is taken for one")
		}
		<-time.After(GatewayReplyLifetime + time.Millisecond)
		if got := r.PrefixedSubject([]byte("inbox")); got != "" || r.MayHaveEntries() {
			t.Errorf("the response still goes to %q", got)
		}
	})
}

package tracing_test

import (
	"maps"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// party is the sender or the intended receiver of a message.
type party struct{ Kind, Name string }

// record is one discarded message.
type record struct {
	Subject, Detail string
	Messages        int64
	From, To        party
}

// ledger is the record of an account's dropped messages, as /dropz reports it.
type ledger struct {
	Account string `json:"acc"`
	Dropped map[string]int64
	Last    map[string][]record
	LeftOut struct{ Skipped int64 } `json:"left_out"`
}

// dropz reads the ledger of an account; it is empty if there is none.
func dropz(t *testing.T, srv harness.Server, account string) ledger {
	t.Helper()
	var page struct{ Accounts []ledger }
	harness.GetJSON(t, srv, "/dropz?acc="+account, &page)
	if len(page.Accounts) == 0 {
		return ledger{}
	}
	return page.Accounts[0]
}

// expectDrops waits until an account has dropped n messages for the given reason, or any number if n is 0. It checks
// that none was dropped for another reason, and returns the latest record.
func expectDrops(t *testing.T, srv harness.Server, account, reason string, n int64) record {
	t.Helper()
	var l ledger
	harness.WaitUntil(t, "a drop is counted and recorded: "+reason, func() bool {
		l = dropz(t, srv, account)
		return l.Dropped[reason] >= max(n, 1) && len(l.Last[reason]) > 0 // the count and the record appear in either order
	})
	if n == 0 {
		n = l.Dropped[reason]
	}
	if want := map[string]int64{reason: n}; !maps.Equal(l.Dropped, want) {
		t.Errorf("account %s has lost %v, want %v", account, l.Dropped, want)
	}
	last := l.Last[reason]
	return last[len(last)-1]
}

// connectAs connects as the given user. The user name is also the password and the connection's name.
func connectAs(t *testing.T, srv harness.Server, user string, options ...nats.Option) *nats.Conn {
	t.Helper()
	return harness.Connect(t, srv, append(options, nats.UserInfo(user, user), nats.Name(user))...)
}

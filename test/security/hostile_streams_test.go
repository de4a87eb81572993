package security_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// streamAccounts are two accounts with streams and the system account. Passwords equal user names.
const streamAccounts = `
	accounts { A { jetstream: enabled, users: [{user: a, password: a}] }, B { jetstream: enabled }, SYS { users: [{user: sys, password: sys}] } }
	system_account: SYS
`

// startStreamServers starts a server with JetStream, or a cluster, and waits until it serves.
func startStreamServers(t *testing.T, size int) []harness.Server {
	t.Helper()
	servers := harness.StartJetStreamCluster(t, harness.JetStreamOptions{
		Size: size, JetStream: "sync_interval: 1m, max_file: 1GB, max_mem: 256MB", Config: streamAccounts,
	}).Servers
	for _, srv := range servers {
		// Each other server has three pooled routes, and one for the system account.
		harness.WaitUntil(t, "all routes are connected", func() bool { return len(linkIDs(t, srv)) >= 4*(size-1) })
	}
	a := newAsker(t, servers[0], "a")
	a.retryUntilSuccess("$JS.API.STREAM.CREATE.READY", object{"name": "READY", "num_replicas": size})
	return servers
}

// linkIDs returns the connection ids of a server's routes, gateways and leafnodes. A link that reconnects gets a new
// id.
func linkIDs(t *testing.T, srv harness.Server) (ids []int) {
	t.Helper()
	type gateway struct{ Connection struct{ CID int } }
	var page struct {
		Routes   []struct{ RID int }
		Leafs    []struct{ ID int }
		Outbound map[string]gateway   `json:"outbound_gateways"`
		Inbound  map[string][]gateway `json:"inbound_gateways"`
	}
	for _, path := range []string{"/routez", "/leafz", "/gatewayz"} {
		harness.GetJSON(t, srv, path, &page)
	}
	for _, r := range page.Routes {
		ids = append(ids, r.RID)
	}
	for _, l := range page.Leafs {
		ids = append(ids, l.ID)
	}
	for name, g := range page.Outbound {
		for _, g := range append(page.Inbound[name], g) {
			ids = append(ids, g.Connection.CID)
		}
	}
	slices.Sort(ids)
	return ids
}

// asker sends requests whose reply subjects are all in one inbox, so that the API serves them in order. It discards
// responses that nobody waits for.
type asker struct {
	t         *testing.T
	nc        *nats.Conn
	inbox     string
	responses chan *nats.Msg
	last      int
	about     string // what is being tried, for failures
}

func newAsker(t *testing.T, srv harness.Server, user string) *asker {
	t.Helper()
	return askerOf(t, harness.Connect(t, srv, nats.UserInfo(user, user)))
}

func askerOf(t *testing.T, nc *nats.Conn) *asker {
	t.Helper()
	a := &asker{t: t, nc: nc, inbox: nats.NewInbox() + ".", responses: make(chan *nats.Msg, 1024)}
	_, err := a.nc.Subscribe(a.inbox+"*", func(m *nats.Msg) {
		if strings.HasPrefix(m.Subject, a.inbox+"ask") {
			select {
			case a.responses <- m:
			default:
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// send sends a request whose responses are discarded.
func (a *asker) send(subject string, body any) {
	a.t.Helper()
	if err := a.nc.PublishRequest(subject, a.inbox+"sink", asJSON(body)); err != nil {
		a.t.Fatalf("%s, after %s: %v", subject, a.about, err)
	}
}

// try returns the error in the response to a request, "" for none.
func (a *asker) try(subject string, body any, timeout time.Duration) (failure string, responded bool) {
	a.t.Helper()
	a.last++
	reply := fmt.Sprint(a.inbox, "ask", a.last)
	if err := a.nc.PublishRequest(subject, reply, asJSON(body)); err != nil {
		a.t.Fatalf("%s, after %s: %v", subject, a.about, err)
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			return "", false
		case m := <-a.responses:
			if m.Subject != reply {
				continue
			}
			var r api.Response
			if json.Unmarshal(m.Data, &r) == nil && r.Error != nil {
				return r.Error.Description, true
			}
			return m.Header.Get("Status"), true
		}
	}
}

// ask is like try for a request that must get a response.
func (a *asker) ask(subject string, body any) (failure string) {
	a.t.Helper()
	failure, responded := a.try(subject, body, linkTimeout)
	if !responded {
		a.t.Fatalf("%s gets no response, after %s", subject, a.about)
	}
	if strings.Contains(failure, "internal error") {
		a.t.Fatalf("%s: %s, after %s", subject, failure, a.about)
	}
	return failure
}

// await repeats a request until it gets a response: one may be lost while a leader changes.
func (a *asker) await(subject string, body any) {
	a.t.Helper()
	harness.WaitUntil(a.t, "a response to "+subject+", after "+a.about, func() bool {
		_, responded := a.try(subject, body, 2*time.Second)
		return responded
	})
}

// retryUntilSuccess repeats a request until it succeeds.
func (a *asker) retryUntilSuccess(subject string, body any) {
	a.t.Helper()
	harness.WaitUntil(a.t, "the success of "+subject+", after "+a.about, func() bool {
		failure, responded := a.try(subject, body, 5*time.Second)
		return responded && failure == ""
	})
}

package gateway_test

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/nats-io/nats.go"
)

// Requests cross gateways in both directions between hubs, their leafnodes, and a leafnode of a leafnode. Each request
// is served once, by one member of a queue group. [G-30] [gateway.md 8.3] [leafnode.md 7.1]
func TestRequestsThroughLeafnodes(t *testing.T) {
	withLeafs := func(o *server.Options) {
		o.LeafNode = conf.LeafNodeOpts{Host: "127.0.0.1", Port: -1}
		o.Accounts, o.SystemAccount = []*conf.Account{{Name: "SYS"}}, "SYS"
	}
	a := start(t, "A", "GA", withLeafs)
	b := start(t, "B", "GB", withLeafs, a)
	la, lb := startLeafnode(t, "LA", a), startLeafnode(t, "LB", b)
	servers := map[string]*server.Server{"a": a, "b": b, "la": la, "lb": lb, "lla": startLeafnode(t, "LLA", la)}
	clients := make(map[string]*nats.Conn)
	for name, s := range servers {
		clients[name] = harness.ConnectTo(t, s.ClientURL())
	}
	for name, nc := range clients {
		for range 2 { // two members of a group, one response
			if _, err := nc.QueueSubscribe("ask."+name, "q", func(m *nats.Msg) {
				if err := m.Respond([]byte(name)); err != nil {
					t.Error(err)
				}
			}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for from, nc := range clients {
		for to := range clients {
			harness.WaitUntil(t, from+" asks "+to, func() bool {
				m, err := nc.Request("ask."+to, nil, 200*time.Millisecond)
				return err == nil && string(m.Data) == to
			})
			// Now that the interest is known everywhere: one response, no more.
			inbox := nats.NewInbox()
			sub, err := nc.QueueSubscribeSync(inbox, "responses")
			if err != nil {
				t.Fatal(err)
			}
			if err := nc.PublishRequest("ask."+to, inbox, nil); err != nil {
				t.Fatal(err)
			}
			if _, err := sub.NextMsg(10 * time.Second); err != nil {
				t.Errorf("%s asks %s: %v", from, to, err)
			}
			if _, err := nc.Request("ask."+to, nil, 10*time.Second); err != nil {
				t.Errorf("%s asks %s again: %v", from, to, err)
			}
			if n, _, err := sub.Pending(); n != 0 || err != nil {
				t.Errorf("%s got %d more responses of %s; %v", from, n, to, err)
			}
		}
	}
}

// startLeafnode starts a server that connects to hub as a leafnode. It logs in as user, if one is given.
func startLeafnode(t *testing.T, name string, hub *server.Server, user ...*url.Userinfo) *server.Server {
	t.Helper()
	_, addr, _ := strings.Cut(hub.PortsInfo(time.Minute).LeafNodes[0], "://")
	at := &url.URL{Scheme: "nats", Host: addr}
	if len(user) > 0 {
		at.User = user[0]
	}
	return harness.StartWithOptions(t, &server.Options{
		ServerName: name, Host: "127.0.0.1", Port: -1,
		LeafNode: conf.LeafNodeOpts{Host: "127.0.0.1", Port: -1, Remotes: []*conf.RemoteLeafOpts{{URLs: []*url.URL{at}}}},
	})
}

// A reply subject from another cluster has a routing prefix that users never see. The publish permissions of a
// leafnode's user are checked against the subject without that prefix. [gateway.md 8.3] [L-14]
func TestRestrictedLeafnodesRespond(t *testing.T) {
	for name, p := range map[string]*conf.Permissions{
		"inboxes":   {Publish: &conf.SubjectPermission{Allow: []string{"_INBOX.>"}}},
		"responses": {Response: &conf.ResponsePermission{MaxMsgs: 1, Expires: time.Minute}},
	} {
		t.Run(name, func(t *testing.T) {
			p.Subscribe = &conf.SubjectPermission{Allow: []string{"svc.>"}}
			users := func(o *server.Options) {
				acc := &conf.Account{Name: "A"}
				o.Accounts, o.SystemAccount = []*conf.Account{{Name: "SYS"}, acc}, "SYS"
				o.Users = []*conf.User{{Username: "c", Password: "pw", Account: acc}, {Username: "leaf", Password: "pw", Account: acc, Permissions: p}}
				o.LeafNode = conf.LeafNodeOpts{Host: "127.0.0.1", Port: -1}
			}
			hub := start(t, "H", "GH", users)
			far := start(t, "F", "GF", users, hub)
			spoke := startLeafnode(t, "L", hub, url.UserPassword("leaf", "pw"))
			asker, service := harness.ConnectTo(t, far.ClientURL(), nats.UserInfo("c", "pw")), harness.ConnectTo(t, spoke.ClientURL())
			harness.Respond(t, service, "svc.a", func(*nats.Msg) []byte { return []byte("response") })
			harness.WaitUntil(t, "a response", func() bool {
				inbox := nats.NewInbox() // no other server knows this inbox when the request is sent
				sub, err := asker.SubscribeSync(inbox)
				if err != nil {
					t.Fatal(err)
				}
				if err := asker.PublishRequest("svc.a", inbox, nil); err != nil {
					t.Fatal(err)
				}
				m, err := sub.NextMsg(200 * time.Millisecond)
				return err == nil && string(m.Data) == "response"
			})
		})
	}
}

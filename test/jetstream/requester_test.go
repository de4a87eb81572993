package jetstream_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// requesterAccounts has the stream in APP. ONCE imports its API and deliveries, and TWICE imports the API from ONCE.
const requesterAccounts = `
	accounts {
		APP {
			%s users: [{user: app, password: x}]
			exports: [{service: "$JS.hub.API.>", response_type: stream}, {stream: "deliver.>"}]
		}
		ONCE {
			users: [{user: once, password: x}]
			imports: [{service: {account: APP, subject: "$JS.hub.API.>"}, to: "once.>"}, {stream: {account: APP, subject: "deliver.>"}}]
			exports: [{service: "once.>", response_type: stream}]
		}
		TWICE {users: [{user: twice, password: x}], imports: [{service: {account: ONCE, subject: "once.>"}, to: "twice.>"}]}
		SYS {}
	}
	system_account: SYS
`

// requesterWay is a way from a client to the server "home".
type requesterWay struct{ name, server, user, prefix string }

var requesterWays = []requesterWay{
	{"import", "home", "once", "once"},
	{"route", "near", "app", "$JS.hub.API"},
	{"gateway", "far", "app", "$JS.hub.API"},
	{"leafnode", "leaf", "app", "$JS.hub.API"},
	{"import and import", "home", "twice", "twice"},
	{"import and route", "near", "once", "once"},
	{"two imports and route", "near", "twice", "twice"},
	{"import and gateway", "far", "once", "once"},
	{"import and leafnode", "leaf", "once", "once"},
	{"leafnode and import", "importing leaf", "", "once"},
	{"route and gateway", "farther", "app", "$JS.hub.API"},
	{"leafnode and route", "near leaf", "app", "$JS.hub.API"},
	{"leafnode and gateway", "far leaf", "app", "$JS.hub.API"},
	{"leafnode and leafnode", "second leaf", "app", "$JS.hub.API"},
}

// startRequesterSystem starts the servers of requesterWays, by name.
func startRequesterSystem(t *testing.T, start harness.Starter) map[string]harness.Server {
	leafAddrs := make(map[string]string)
	listenForLeafnodes := func(name string) string {
		leafAddrs[name] = harness.FreeAddr(t)
		return fmt.Sprintf("listen: %q, no_advertise: true", leafAddrs[name])
	}
	gateways := map[string][]string{"A": {harness.FreeAddr(t), harness.FreeAddr(t)}, "B": {harness.FreeAddr(t), harness.FreeAddr(t)}}
	all := make(map[string]harness.Server)
	for _, c := range []struct {
		own, other string
		names      []string
	}{{"A", "B", []string{"home", "near"}}, {"B", "A", []string{"far", "farther"}}} {
		servers := harness.Cluster{Name: c.own, ListsAll: true}.Start(t, start, 2, func(i int) string {
			return fmt.Sprintf("server_name: %[1]s\nserver_tags: [%[1]s]\njetstream {store_dir: %q, domain: hub}\n", c.names[i], t.TempDir()) +
				fmt.Sprintf("gateway {name: %s, listen: %q, gateways: [{name: %s, urls: [%q, %q]}]}\n",
					c.own, gateways[c.own][i], c.other, "nats://"+gateways[c.other][0], "nats://"+gateways[c.other][1]) +
				"leafnodes {" + listenForLeafnodes(c.names[i]) + "}" + fmt.Sprintf(requesterAccounts, "jetstream: enabled,")
		})
		all[c.names[0]], all[c.names[1]] = servers[0], servers[1]
	}
	for _, leaf := range [][2]string{{"leaf", "home"}, {"near leaf", "near"}, {"far leaf", "far"}, {"second leaf", "leaf"}} {
		remotes := fmt.Sprintf(`leafnodes {%s, remotes: [{account: APP, url: "nats://app:x@%s"}]}`, listenForLeafnodes(leaf[0]), leafAddrs[leaf[1]])
		all[leaf[0]] = start(t, remotes+fmt.Sprintf(requesterAccounts, ""))
	}
	all["importing leaf"] = start(t, fmt.Sprintf(`leafnodes {remotes: [{url: "nats://once:x@%s"}]}`, leafAddrs["near"]))
	return all
}

// requesterInfo has the fields of a response that the table looks at.
type requesterInfo struct {
	Error      *struct{ Description string }
	NumWaiting int  `json:"num_waiting"`
	PushBound  bool `json:"push_bound"`
	Delivered  struct {
		ConsumerSeq int `json:"consumer_seq"`
	}
}

func askAsRequester(nc *nats.Conn, subject, body string) (info requesterInfo, err error) {
	m, err := nc.Request(subject, []byte(body), time.Second)
	if err == nil {
		err = json.Unmarshal(m.Data, &info)
	}
	if err == nil && info.Error != nil {
		err = fmt.Errorf("%s: %s", subject, info.Error.Description)
	}
	return info, err
}

// checkRequesters lets a client leave by each way, as a worker that pulls, as the subscriber of a push consumer and as
// a watcher. It returns the cases in which the consumer goes on serving it.
func checkRequesters(t *testing.T, start harness.Starter) (outliving []string) {
	all := startRequesterSystem(t, start)
	owner := harness.Connect(t, all["home"], nats.UserInfo("app", "x"))
	awaitSuccess := func(nc *nats.Conn, subject, body string) {
		harness.WaitUpTo(t, time.Minute, subject, func() bool { _, err := askAsRequester(nc, subject, body); return err == nil })
	}
	awaitSuccess(owner, "$JS.API.STREAM.CREATE.S", `{"name":"S","placement":{"cluster":"A","tags":["home"]}}`)
	for i, way := range requesterWays {
		for _, kind := range []string{"pull", "push", "watcher"} {
			if kind != "pull" && way.user == "twice" {
				continue // stream imports form no chains
			}
			name := fmt.Sprint(kind, i)
			config := map[string]string{
				"pull":    `"durable_name":"` + name + `","max_deliver":1`,
				"push":    `"durable_name":"` + name + `","deliver_subject":"deliver.` + name + `"`,
				"watcher": `"name":"` + name + `","deliver_subject":"deliver.` + name + `","inactive_threshold":2000000000`,
			}[kind]
			client := harness.Connect(t, all[way.server], nats.UserInfo(way.user, "x"))
			awaitSuccess(client, way.prefix+".STREAM.INFO.S", "")
			inbox := harness.Subscribe(t, client, map[bool]string{true: nats.NewInbox(), false: "deliver." + name}[kind == "pull"])
			awaitSuccess(client, way.prefix+".CONSUMER.CREATE.S."+name,
				`{"stream_name":"S","config":{"ack_policy":"explicit","deliver_policy":"new",`+config+`}}`)
			describe := func() (requesterInfo, error) { return askAsRequester(owner, "$JS.API.CONSUMER.INFO.S."+name, "") }
			isServed := func() bool { info, _ := describe(); return info.NumWaiting > 0 || info.PushBound }
			if kind == "pull" {
				harness.WaitUntil(t, "the consumer is known", func() bool {
					m, err := client.Request(way.prefix+".CONSUMER.MSG.NEXT.S."+name, []byte(`{"no_wait":true}`), time.Second)
					return err == nil && m.Header.Get("Status") == "404"
				})
				harness.PublishMsg(t, client, &nats.Msg{Subject: way.prefix + ".CONSUMER.MSG.NEXT.S." + name, Reply: inbox.Subject, Data: []byte("100")})
			}
			harness.WaitUntil(t, way.name+": the "+kind+" arrives", isServed)
			awaitSuccess(owner, "S", "before")
			harness.Next(t, inbox)
			client.Close()
			if !becomesFalse(isServed) {
				outliving = append(outliving, kind+" through "+way.name)
				continue
			}
			awaitSuccess(owner, "S", "after")
			if info, err := describe(); err == nil && info.Delivered.ConsumerSeq != 1 {
				t.Errorf("%s: the %s has made %d deliveries", way.name, kind, info.Delivered.ConsumerSeq)
			}
		}
	}
	return outliving
}

// becomesFalse polls a condition for longer than the interest of a closed client takes to go.
func becomesFalse(condition func() bool) bool {
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for deadline := time.Now().Add(4 * time.Second); time.Now().Before(deadline); <-ticker.C {
		if !condition() {
			return true
		}
	}
	return false
}

// [J-40]
func TestConsumerNoticesThatItsClientHasLeft(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		if outliving := checkRequesters(t, harness.StartEmbedded); len(outliving) > 0 {
			t.Errorf("these outlive their clients:\n%s", strings.Join(outliving, "\n"))
		}
	})
}

// nats-server differs only where a pull comes through an import on another server.
func TestNATSServerNoticesThatItsClientHasLeft(t *testing.T) {
	harness.NATSServerBinary(t, harness.CurrentNATS)
	t.Parallel()
	outliving := checkRequesters(t, func(t testing.TB, config string) harness.Server {
		return harness.StartNATSServer(t, harness.CurrentNATS, config)
	})
	t.Logf("these outlive their clients:\n%s", strings.Join(outliving, "\n"))
	if slices.ContainsFunc(outliving, func(name string) bool { return !strings.HasPrefix(name, "pull") || !strings.Contains(name, "import") }) {
		t.Error("want only pulls through imports")
	}
}

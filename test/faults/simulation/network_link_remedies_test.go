package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// The servers of settingCases. A case puts its setting in the place of one of the words in capitals after "@".
const (
	hubTemplate = `jetstream: enabled, default_js_domain {APP: ""}, leafnodes {listen: "@IP:7422"}
		@HUB
		accounts {
			APP {
				jetstream: enabled, exports: [{service: "$JS.API.>", response_type: stream}, {service: "$JS.ACK.>"}]
				users: [{user: app, password: x}, {user: link, password: x, @LINK}, {user: worker, password: x, @WORKER}]
				@ACCOUNT
			}
			GUEST {users: [{user: guest, password: x}], imports: [{service: {account: APP, subject: "$JS.API.>"}}, @IMPORT]}
		}`
	leafTemplate = `default_js_domain {APP: ""}, accounts {APP {users: [{user: app, password: x}]}}
		@LEAF
		leafnodes {remotes: [{account: APP, url: "nats://link:x@10.0.0.1:7422", @REMOTE}]}`
)

func fillTemplate(template, place, setting string) string {
	template = strings.Replace(template, place, setting, 1)
	return strings.NewReplacer("@HUB", "", ", @LINK", "", ", @WORKER", "", "@ACCOUNT", "", ", @IMPORT", "", "@LEAF", "", ", @REMOTE", "").Replace(template)
}

func denying(action, subject string) string {
	return "permissions: {" + action + `: {deny: "` + subject + `"}}`
}

var pushing = object{"deliver_subject": "to"}

// In each case a setting of a server stops the consumer, and the remedy is to change it.
var settingCases = map[string]struct {
	place, faulty, corrected string
	user                     string // of a worker on the hub; "" for one on the leafnode
	consumer                 object
	prepare                  func(s *scene)
	cause                    api.Cause
	remedy                   string
	silence                  time.Duration // before the cause holds
	drop                     drops.Reason  // that the hub records, if dropRemedy is set
	dropRemedy               string
}{
	"ack, user": {
		place: "@WORKER", faulty: denying("publish", "$JS.ACK.>"), corrected: denying("publish", "other"), user: "worker",
		cause: api.CauseAckDenied, remedy: "Allow $JS.ACK.S.c.> in the publish permissions of the client's user. If a deny entry covers it, narrow that entry.",
		drop: drops.PublishDenied, dropRemedy: "to publish to the $JS.ACK subjects of the consumer",
	},
	"pull, user": {
		place: "@WORKER", faulty: denying("publish", "$JS.API.CONSUMER.MSG.>"), corrected: denying("publish", "other"), user: "worker",
		cause: api.CausePullRefused, remedy: "Allow $JS.API.CONSUMER.MSG.NEXT.S.c in the publish permissions of the client's user",
	},
	"inbox, user": {
		place: "@WORKER", faulty: denying("subscribe", "inbox.>"), corrected: denying("subscribe", "other"), user: "worker",
		cause:  api.CauseDeliveryLost,
		remedy: "Allow its inbox in the subscribe permissions of the client's user. If a deny entry covers it, narrow that entry. Then restart the client",
	},
	"deliver subject, user": {
		place: "@WORKER", faulty: denying("subscribe", "to"), corrected: denying("subscribe", "other"), user: "worker", consumer: pushing,
		cause: api.CauseNoClient,
		remedy: "Allow the deliver subject in the subscribe permissions of the client's user. If a deny entry covers it, " +
			"narrow that entry. Then restart the client",
	},
	"ack, deny_exports": {
		place: "@REMOTE", faulty: `deny_exports: "$JS.ACK.>"`, corrected: `deny_exports: "other"`, cause: api.CauseAckDenied,
		remedy: "cross the link: see deny_exports and deny_imports of the leafnode remote",
	},
	"ack, user of the link": {
		place: "@LINK", faulty: denying("publish", "$JS.ACK.>"), corrected: denying("publish", "other"),
		cause: api.CauseAckDenied, remedy: "permissions of its user",
	},
	"ack, import": {
		place: "@IMPORT", faulty: `{service: {account: APP, subject: "$JS.ACK.OTHER.>"}}`, corrected: `{service: {account: APP, subject: "$JS.ACK.S.c.>"}}`,
		user: "guest", cause: api.CauseAckDenied, remedy: "Export $JS.ACK.S.c.> as a service and import it",
		drop: drops.NoInterest, dropRemedy: "that imports and links carry the subject to its stream",
	},
	"pull, user of the link": {
		place: "@LINK", faulty: denying("publish", "$JS.API.CONSUMER.MSG.>"), corrected: denying("publish", "other"),
		cause: api.CauseNoClient, remedy: "links allow that", silence: time.Minute,
	},
	"pull, deny_exports": {
		place: "@REMOTE", faulty: `deny_exports: "$JS.API.CONSUMER.MSG.>"`, corrected: `deny_exports: "other"`,
		cause: api.CauseNoClient, remedy: "links allow that", silence: time.Minute,
	},
	"inbox, deny_imports": {
		place: "@REMOTE", faulty: `deny_imports: "inbox.>"`, corrected: `deny_imports: "other"`, cause: api.CauseDeliveryLost, remedy: "let the inbox cross",
	},
	"deliver subject, deny_imports": {
		place: "@REMOTE", faulty: `deny_imports: "to"`, corrected: `deny_imports: "other"`, consumer: pushing, cause: api.CauseNoClient, silence: time.Minute,
		remedy: "that permissions, imports and links allow that",
	},
	"denied delivery": {
		place: "@WORKER", faulty: denying("subscribe", "s.>"), corrected: denying("subscribe", "other"), user: "worker", consumer: pushing,
		prepare: func(s *scene) { s.subscribe(">", ""); testutil.Must(s.nc.SubscribeSync("to")) },
		cause:   api.CauseDeliveryLost, remedy: "and the subjects of the messages",
	},
	"large delivery": {
		place: "@LEAF", faulty: "max_payload: 2048", corrected: "max_payload: 65536", prepare: func(s *scene) { s.jobBytes = 10_000 },
		cause: api.CauseDeliveryLost, remedy: "Raise max_payload on the servers between the stream and the client, and restart",
	},
	"subscriptions, push": {
		place: "@ACCOUNT", faulty: "limits: {max_subscriptions: 50}", corrected: "limits: {max_subscriptions: 99}",
		user: "worker", consumer: pushing, prepare: useUpSubscriptions,
		cause: api.CauseNoClient, remedy: "Raise the limit on subscriptions or use fewer, and restart the client",
	},
	"subscriptions, pull": {
		place: "@ACCOUNT", faulty: "limits: {max_subscriptions: 50}", corrected: "limits: {max_subscriptions: 99}",
		user: "worker", prepare: useUpSubscriptions,
		cause: api.CauseDeliveryLost, remedy: "use fewer, and restart the client",
	},
}

func useUpSubscriptions(s *scene) {
	for range 50 {
		testutil.Must(s.nc.SubscribeSync("other"))
	}
}

// reload gives a server that runs another configuration.
func (n *node) reload(config string) {
	n.t.Helper()
	n.config = config
	o := testutil.Must(n.options())
	n.completeOptions(o)
	if err := n.server.ReloadOptions(o); err != nil {
		n.t.Fatal(err)
	}
}

// startWorker replaces the worker's connection by one to the given server.
func (s *scene) startWorker(on *node, user string, prepare func(*scene)) {
	s.nc.Close()
	s.nc = testutil.Must(nats.Connect("", nats.InProcessServer(on.server), nats.UserInfo(user, "x"), nats.NoReconnect(), nats.Name("worker"),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})))
	s.t.Cleanup(s.nc.Close)
	s.subscription = nil
	if prepare != nil {
		prepare(s)
	}
	if to, isPush := s.config["deliver_subject"].(string); isPush && s.subscription == nil {
		s.subscribe(to, "")
	}
	time.Sleep(time.Second)
}

// The messages flow once the setting that a remedy names is corrected. [I-17]
func TestRemediesForSettingsWork(t *testing.T) {
	for name, c := range settingCases {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				templates := []string{hubTemplate, leafTemplate}
				sys := newSystem(t, fillTemplate(hubTemplate, c.place, c.faulty), fillTemplate(leafTemplate, c.place, c.faulty))
				hub := sys.nodes[0]
				on := sys.nodes[0]
				user := c.user
				if user == "" {
					on, user = sys.nodes[1], "app"
				}
				time.Sleep(5 * time.Second)
				s := newScene(hub, hub, nil, c.consumer)
				s.startWorker(on, user, c.prepare)
				s.publish(3)
				s.run(3*time.Second + c.silence)
				s.expect(c.cause, c.remedy)
				if c.dropRemedy != "" {
					hub.expectDrop(c.drop, c.dropRemedy)
				}
				for i, n := range sys.nodes {
					if !strings.Contains(templates[i], c.place) {
						continue
					}
					n.reload(fillTemplate(templates[i], c.place, c.corrected))
					if strings.Contains(c.remedy, "max_payload") {
						n.stop()
						n.start()
					}
				}
				time.Sleep(5 * time.Second)
				if strings.Contains(c.remedy, "restart") {
					s.startWorker(on, user, c.prepare)
				}
				s.expectFlow()
			})
		})
	}
}

// The messages flow once the reason is removed for which the server has closed the last client. [I-17]
func TestRemediesForDeparturesWork(t *testing.T) {
	for name, c := range map[string]struct {
		place, faulty, corrected, remedy string
		provoke                          func(s *scene)
	}{
		"user removed": {"{user: worker, password: x, @WORKER}", "{user: unused, password: x}", "{user: worker, password: x}", "Restore its user", nil},
		"connections":  {"@ACCOUNT", "limits: {max_connections: 1}", "limits: {max_connections: 9}", "raise its max_connections", nil},
		"max_payload": {"@HUB", "max_payload: 4096", "max_payload: 65536", "Make its messages smaller or raise the limit", func(s *scene) {
			_ = s.nc.Publish("result", make([]byte, 10_000)) // the server closes the connection
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				hub := newSystem(t, fillTemplate(hubTemplate, "@HUB", "")).nodes[0]
				s := newScene(hub, hub, nil, nil)
				s.startWorker(hub, "worker", nil)
				s.expectFlow()
				hub.reload(fillTemplate(hubTemplate, c.place, c.faulty))
				if c.provoke != nil {
					c.provoke(s)
				}
				s.publish(1)
				time.Sleep(2 * time.Second)
				s.expect(api.CauseNoClient, c.remedy)
				hub.reload(fillTemplate(hubTemplate, c.place, c.corrected))
				s.startWorker(hub, "worker", c.provoke)
				s.expectFlow()
			})
		})
	}
}

// A client that asks for less at a time is no slow consumer. [I-17]
func TestRemediesForSlowConsumersWork(t *testing.T) {
	for name, c := range map[string]struct {
		maxPending string
		cause      api.Cause
		remedy     string
	}{
		"with whole deliveries unsent": {"2MB", api.CauseDeliveryLost, "Ask for less at a time (batch"},
		"in the last delivery":         {"128KB", api.CauseNoClient, "ask for fewer messages at once"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				hub := newSystem(t, fillTemplate(hubTemplate, "@HUB", "max_payload: 64KB, max_pending: "+c.maxPending)).nodes[0]
				s := newScene(hub, hub, object{"storage": "memory"}, nil)
				s.jobBytes = 32 << 10
				s.publish(20)
				conn := testutil.Must(hub.server.InProcessConn()) // which is never read
				defer conn.Close()
				testutil.Must(conn.Write([]byte(`CONNECT {"user":"worker","pass":"x"}` + "\r\nSUB in 1\r\nPUB $JS.API.CONSUMER.MSG.NEXT.S.c in 2\r\n20\r\n")))
				time.Sleep(15 * time.Second)
				s.expect(c.cause, "slow consumer", c.remedy)
				s.request = `{"batch":2,"no_wait":true}`
				s.expectFlow()
			})
		})
	}
}

// A delivery is on its way to a leafnode when the worker there ends. [I-17]
func TestRemedyForDeliveryToNobodyWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := newSystem(t, fillTemplate(hubTemplate, "@HUB", ""), fillTemplate(leafTemplate, "@LEAF", "")).nodes
		hub, leaf := nodes[0], nodes[1]
		time.Sleep(5 * time.Second)
		s := newScene(hub, hub, nil, pushing)
		s.startWorker(leaf, "app", nil)
		leaf.limitLinks(1<<20, 200*time.Millisecond)
		s.publish(1)
		s.nc.Close()
		time.Sleep(time.Second)
		leaf.expectDrop(drops.NoInterest, "Check that the consumer's client runs")
		s.startWorker(leaf, "app", nil)
		s.expectFlow()
	})
}

// The stream is on a leafnode, which does not tell its hub that it wants acknowledgements. [I-17]
func TestRemedyForAckWithoutWayBackWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const config = `jetstream {domain: edge}, accounts {APP {jetstream: enabled, users: [{user: app, password: x}]}}
			leafnodes {remotes: [{account: APP, url: "nats://link:x@10.0.0.1:7422", deny_imports: "«$JS.ACK.>→other»"}]}`
		nodes := newSystem(t, fillTemplate(hubTemplate, "@HUB", ""), beforeRemedy(config)).nodes
		hub, leaf := nodes[0], nodes[1]
		time.Sleep(5 * time.Second)
		s := newScene(leaf, leaf, nil, pushing)
		s.startWorker(hub, "app", nil)
		s.publish(3)
		s.run(3 * time.Second)
		s.expect(api.CauseAckDenied, "cross the links to the stream: see deny_imports")
		leaf.reload(afterRemedy(config))
		s.expectFlow()
	})
}

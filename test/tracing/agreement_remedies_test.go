package tracing_test

// This file applies each remedy that an explanation gives, and checks that the message then arrives. [I-1]

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/trace/judge/explain"
)

// remedyCase is a system in which the message of user A1 on "news" is lost.
type remedyCase struct {
	remedy string // a part of the remedy

	// The parts of the hub's configuration. The subscriber is user A2, and a leafnode connects as Aleaf.
	server, account, other, publisher, subscriber, leafUser string
	// The limits of JetStream in the account and in the server, for a case with a stream.
	accountLimits, serverLimits string
	// With a remote, there is a leafnode, with these options in its remote and in its file. The publisher is there if
	// goesUp is set, and otherwise the subscriber.
	remote, leaf string
	goesUp       bool

	subject, subscription string // "news" by default
	subscriberUser        string // A2 by default
	size                  int
	stream                string // the settings of a stream on the subject, which takes the place of the subscriber
	// With breaksByReload, the servers start with the files as they are after the remedy, and a reload brings the
	// fault.
	breaksByReload bool
	// With restarts, the receiver's server gets its changed file by a restart.
	restarts bool

	prepare func(*remedyRun) // runs before the subscriber subscribes
	spoil   func(*remedyRun) // runs after that
	apply   func(*remedyRun) // what the remedy asks for, besides the changes to the files
}

// remedyRun is the running system of a case.
type remedyRun struct {
	*runningWorld
	*remedyCase
	from, to *host
	receiver *client
}

func (r *remedyRun) subscribeAgain() {
	r.receiver = connectInProcess(r.t, r.to.srv, cmp.Or(r.subscriberUser, "A2"), "sub")
	r.receiver.Send("SUB %s 1", cmp.Or(r.subscription, "news"))
}

func (r *remedyRun) subscribeTwice() {
	r.receiver = connectInProcess(r.t, r.to.srv, "A2", "sub")
	r.receiver.Send("SUB first 1\r\nSUB news 2")
}

func (r *remedyRun) callAPI(subject, body string) {
	var response struct{ Error any }
	r.request(r.to, "A", "$JS.API."+subject, body, &response)
	if response.Error != nil {
		r.t.Fatalf("%s: %v", subject, response.Error)
	}
}

func (r *remedyRun) configureStream(verb, version string) {
	r.callAPI("STREAM."+verb+".S", `{"name":"S","subjects":["news"],"storage":"memory",`+change.ReplaceAllString(r.stream, version)+"}")
}

// arrives publishes the message from a new connection, because the last one may have been closed for it.
func (r *remedyRun) arrives() bool {
	text := strings.Repeat("m", cmp.Or(r.size, 8))
	var before, after struct {
		State struct {
			Messages int
			LastSeq  int `json:"last_seq"`
		}
	}
	if r.stream != "" {
		r.request(r.to, "A", "$JS.API.STREAM.INFO.S", "", &before)
	}
	connectInProcess(r.t, r.from.srv, "A1", "pub").Publish(r.subject, "", text)
	synctest.Wait()
	if r.stream == "" {
		return slices.Contains(r.receiver.take(), text)
	}
	r.request(r.to, "A", "$JS.API.STREAM.INFO.S", "", &after)
	return after.State.LastSeq > before.State.LastSeq && after.State.Messages > 0
}

func (r *remedyRun) ask() *explain.Answer {
	question, err := json.Marshal(explain.Question{Subject: r.subject, User: "A1", Size: int64(cmp.Or(r.size, 8))})
	if err != nil {
		r.t.Fatal(err)
	}
	var response struct{ Data *explain.Answer }
	r.request(r.from, "SYS", "$SYS.REQ.SERVER."+r.from.srv.ID()+".EXPLAIN", string(question), &response)
	return response.Data
}

// describeNodes returns the servers before the remedy if version is "$1", and after it if version is "$2".
func (c *remedyCase) describeNodes(version string) []*node {
	const accounts = `accounts { SYS { users: [ { user: SYS, password: x } ] }
		A { JETSTREAM, users: [ { user: A, password: x }, { user: A1, password: x, %s }, { user: A2, password: x, %s }, { user: Aleaf, password: x, %s } ]
			%s }
		B { users: [ { user: B, password: x } ]
			%s } }
		%s
		`
	w := new(world)
	hub := w.add("hub", fmt.Sprintf(accounts, c.publisher, c.subscriber, c.leafUser, c.account, c.other, c.server))
	if c.stream != "" {
		hub.domain, hub.storageLimits = "hub", change.ReplaceAllString(c.serverLimits, version)
	}
	if c.accountLimits != "" {
		hub.accounts = strings.Replace(hub.accounts, "JETSTREAM", "jetstream { "+c.accountLimits+" }", 1)
	}
	if c.remote != "" {
		w.add("leaf", fmt.Sprintf(accounts, "", "", "", "", "", c.leaf)).dial(hub, c.remote)
	}
	for _, n := range w.nodes {
		n.accounts = strings.ReplaceAll(change.ReplaceAllString(n.accounts, version), "JETSTREAM,", "JETSTREAM\n")
		n.remotes = change.ReplaceAllString(n.remotes, version)
	}
	return w.nodes
}

func (c *remedyCase) check(t *testing.T) {
	c.subject = cmp.Or(c.subject, "news")
	r := &remedyRun{runningWorld: newSystem(t), remedyCase: c}
	r.nodes = c.describeNodes("$1")
	if c.breaksByReload {
		r.nodes = c.describeNodes("$2")
	}
	r.startAll()
	r.from, r.to = r.hosts[0], r.hosts[len(r.hosts)-1]
	if c.goesUp {
		r.from, r.to = r.to, r.from
	}
	if c.stream != "" {
		r.configureStream("CREATE", "$1")
	} else if c.prepare != nil {
		c.prepare(r)
	} else {
		r.subscribeAgain()
	}
	synctest.Wait()
	if c.breaksByReload {
		r.reload(c.describeNodes("$1"))
	}
	if c.spoil != nil {
		c.spoil(r)
	}
	awaitIdle()
	if a := r.ask(); a.Verdict != explain.NotDelivered || !strings.Contains(a.Remedy, c.remedy) || r.arrives() {
		t.Fatalf("want a lost message and the remedy %q, got %+v, because %v", c.remedy, a, a.Because)
	}

	nodes := c.describeNodes("$2")
	if c.restarts {
		r.to.node = nodes[slices.Index(r.hosts, r.to)]
		r.restart(r.to)
	}
	r.reload(nodes)
	if change.MatchString(c.stream) {
		r.configureStream("UPDATE", "$2")
	}
	if c.apply != nil {
		c.apply(r)
	}
	awaitIdle()
	if a := r.ask(); a.Verdict != explain.Delivered || !r.arrives() {
		t.Errorf("after the remedy, the message is still lost: %+v, because %v", a, a.Because)
	}
}

func TestRemediesOfExplainWork(t *testing.T) {
	const plain, crossLink = "compression: off", "If the message is meant to cross the link"
	useSubject := func(subject string) func(*remedyRun) { return func(r *remedyRun) { r.subject = subject } }
	fill := func(r *remedyRun) { r.arrives() }
	subscribeTwice := (*remedyRun).subscribeTwice
	chain, exports := "", "{ service: s1 }"
	for i := 1; i < 8; i++ {
		chain += fmt.Sprintf("{ service: { account: B, subject: s%d }, to: s%d }\n", i+1, i)
		exports += fmt.Sprintf(", { service: s%d }", i+1)
	}
	for name, c := range map[string]*remedyCase{
		"typo":               {remedy: "Check the spelling", subject: "nwes", apply: useSubject("news")},
		"reserved":           {remedy: "Publish to another subject", subject: "$NRG.x", apply: useSubject("news")},
		"departed":           {remedy: "Start that client again", spoil: func(r *remedyRun) { r.receiver.Close() }, apply: (*remedyRun).subscribeAgain},
		"publish allow list": {remedy: `user A1, add "news" to the allow list.`, publisher: `permissions: { publish: [other«→, news»] }`},
		"deny overrides allow": {
			remedy: `user A1, remove or narrow "*", "news" in the deny list.`, publisher: `permissions: { publish: { allow: news«, deny: ["*", news]→» } }`,
		},
		"deny and allow lists": {
			remedy:    `remove or narrow "news" in the deny list, and add "news" to the allow list.`,
			publisher: `permissions: { publish: { «allow: other, deny: news→allow: [other, news]» } }`,
		},
		"allow_responses overrides the default": {
			remedy:    `remove or narrow "news" in the deny list, and add "news" to the allow list.`,
			publisher: `permissions: { allow_responses: true, publish: { «deny→allow»: news } }`,
		},
		"permission after a mapping": {
			remedy: `add "news" to the allow list.`, subject: "old", account: `mappings: { old: news }`, publisher: `permissions: { publish: [old«→, news»] }`,
		},
		"withheld from a wildcard": {
			remedy: `subscribe permissions of user A2, remove or narrow "news" in`, subscription: "*",
			subscriber: `permissions: { subscribe: { deny: «news→other» } }`,
		},
		"refused subscription": {
			remedy: "subscribe permissions of that user, and restart the client", subscriber: `permissions: { subscribe: [other«→, news»] }`,
			apply: func(r *remedyRun) {
				if a := r.ask(); !strings.Contains(a.Remedy, "Restart that client, or make it reconnect") || r.arrives() {
					r.t.Errorf("after the reload alone: %+v", a)
				}
				r.subscribeAgain()
			},
		},
		"limit on subscriptions": {
			remedy: "Raise max_subscriptions in the account's limits", account: `limits: { max_subscriptions: «1→2» }`,
			prepare: subscribeTwice, apply: subscribeTwice,
		},
		"server's limit on subscriptions": {
			remedy: "server's configuration, restart the server", server: "max_subscriptions: «1→2»",
			prepare: subscribeTwice, restarts: true, apply: subscribeTwice,
		},
		"two limits on subscriptions": {
			remedy: "The lowest of the user's, the account's and the server's limits applies.", prepare: subscribeTwice, restarts: true, apply: subscribeTwice,
			account: `limits: { max_subscriptions: «1→2» }`, server: "max_subscriptions: «1→2»",
		},
		"import chain": {
			remedy: "shorten the chain", subscriberUser: "B", subscription: "s8",
			account: `imports: [ { service: { account: B, subject: «s1→s2» }, to: news } ]`,
			other:   "exports: [" + exports + "], imports: [" + chain + "]",
		},
		"export used twice": {
			remedy: "an export of its own", subscriberUser: "B", subscription: "s3", account: `imports: [ { service: { account: B, subject: s1 }, to: news } ]`,
			other: `exports: [ { service: "*" }«→, { service: s3 }» ]
				imports: [ { service: { account: B, subject: s2 }, to: s1 }, { service: { account: B, subject: s3 }, to: s2 } ]`,
		},
		"max_payload of the account": {remedy: "max_payload of the account to at least 200.", size: 200, account: `limits: { max_payload: «100→200» }`},
		"two max_payloads": {
			remedy: "of the account and of the server to at least 9000.", size: 9000, account: `limits: { max_payload: «100→9000» }`,
			server: "max_payload: «8000→9000»",
		},
		"mapping": {remedy: "make the weights of the mapping add up to 100 %", account: `mappings: { news: [ { destination: news, weight: «0→100»% } ] }`},
		"import": {
			remedy: "Import the service", subscriberUser: "B", other: `exports: [ { service: news } ]`,
			account: `«→imports: [ { service: { account: B, subject: news } } ]»`,
		},
		"forgotten stream import": {
			remedy: `If that subscriber is meant to get it, give account B a stream import of "news" from account A.`, subscriberUser: "B",
			account: `exports: [ { stream: "*" } ]`, other: `«→imports: [ { stream: { account: A, subject: news } } ]»`,
		},
		"private export": {
			remedy: "If the export lists accounts, add that one", subscriberUser: "B", other: `exports: [ { service: news, accounts: [SYS«→, A»] } ]`,
			account: `«→imports: [ { service: { account: B, subject: news } } ]»`,
		},
		"deny_imports":          {remedy: crossLink, remote: `deny_imports: [«news→other»]`},
		"deny_exports":          {remedy: crossLink, remote: `deny_exports: [«news→other»]`, goesUp: true},
		"leafnode may not get":  {remedy: crossLink, remote: plain, leafUser: `permissions: { subscribe: [other«→, news»] }`},
		"leafnode may not send": {remedy: crossLink, remote: plain, leafUser: `permissions: { publish: { deny: «news→other» } }`, goesUp: true},
		"too large for a leafnode": {
			remedy: "restart those that change: a link keeps the limits", remote: plain, size: 9000,
			server: "max_payload: 10000", leaf: "max_payload: «8000→10000»",
			restarts: true, apply: (*remedyRun).subscribeAgain,
		},
		"full stream":            {remedy: "Raise the limit of the stream", stream: `"discard":"new","max_msgs":«1→2»`, spoil: fill},
		"too large for a stream": {remedy: "Raise the stream's max_msg_size or make the message smaller", stream: `"max_msg_size":«4→8»`},
		"stream without consumer": {
			remedy: "create the consumer before publishing", stream: `"retention":"interest"`,
			apply: func(r *remedyRun) {
				r.callAPI("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`)
			},
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, c.check) })
	}
}

// checkRemedy checks the remedy for a message on "news" that sub0 misses, and that the message arrives after apply.
func (s *runningWorld) checkRemedy(from *node, remedy string, apply func()) {
	s.t.Helper()
	arrives := func() bool {
		s.hostOf(from).clients["A"].Publish("news", "", payload)
		synctest.Wait()
		return len(s.subscribers[0].take()) > 0
	}
	if a := s.explain(s.hostOf(from), "news"); !strings.Contains(a.Remedy, remedy) || arrives() {
		s.t.Fatalf("want a lost message and the remedy %q, got %+v", remedy, a)
	}
	apply()
	s.reload(s.nodes)
	if !arrives() {
		s.t.Errorf("the message is still lost after %q: %+v", remedy, s.explain(s.hostOf(from), "news"))
	}
}

func TestRemediesForTopologyWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		hub := s.addServer("hub", "", "")
		isolated := s.addServer("L1", "", "")
		other := s.addServer("L2", "", "")
		isolated.dial(hub, "request_isolation: true")
		other.dial(hub, "")
		s.startAll()
		s.subscribe(other, "news")
		s.checkRemedy(isolated, "Turn that option off", func() { isolated.dial(hub, "") })
	})
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		hub := s.addServer("hub", "", "")
		first := s.addServer("L1", "", "")
		second := s.addServer("L2", "", "")
		joinCluster("L", first, second)
		first.dial(hub, "")
		s.startAll()
		s.subscribe(hub, "news")
		s.checkRemedy(second, "a leafnode remote of its own", func() { second.dial(hub, "") })
	})
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		first, second := s.addServer("C1", "", ""), s.addServer("C2", "", "")
		joinCluster("C", first, second)
		first.permissions = `permissions { export: { deny: news } }`
		s.startAll()
		s.subscribe(second, "news")
		s.checkRemedy(first, "remove or narrow the entry", func() { first.permissions = `permissions { export: { deny: other } }` })
	})
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		hub, leaf := s.addServer("hub", "", ""), s.addServer("leaf", "", "")
		leaf.dial(hub, "")
		leaf.remotes = strings.Replace(leaf.remotes, "Aleaf:x", "Aleaf:wrong", 1)
		s.startAll()
		s.subscribe(hub, "news")
		s.checkRemedy(leaf, "If the subscriber is behind that link, give the dialing server credentials", func() { leaf.dial(hub, "") })
	})
}

// A forgotten stream import is noted beside a delivery. It is not the likely cause if a better one is known, or if the
// export leaves the account out. [I-1]
func TestForgottenStreamImportIsNamedOnlyIfItFits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		s.add("hub", `accounts { SYS { users: [ { user: SYS, password: x } ] }
			A { users: [ { user: A, password: x } ], exports: [ { stream: "public.*" }, { stream: "private.*", accounts: [SYS] } ] }
			B { users: [ { user: B, password: x } ], imports: [ { stream: { account: A, subject: public.imported } } ] } }`+"\n")
		s.startAll()
		h := s.hosts[0]
		h.clients["B"].Send("SUB public.* 2\r\nSUB private.* 3\r\nSUB unexported 4")
		s.subscribe(h.node, "public.delivered")
		for subject, want := range map[string]struct {
			isNoted bool
			remedy  string
		}{
			"public.x":         {true, "a stream import of"},
			"public.delivered": {true, ""},
			"public.delivreed": {true, "Check the spelling"},
			"public.imported":  {false, ""},
			"private.x":        {false, "Check that the subscriber runs"},
			"unexported":       {false, "Check that the subscriber runs"},
		} {
			a := s.explain(h, subject)
			isNoted := strings.Contains(fmt.Sprint(a.Notes), `in account B, which does not import it from the stream export "public.*"`)
			if isNoted != want.isNoted || !strings.Contains(a.Remedy, want.remedy) || (a.Remedy == "") != (want.remedy == "") {
				t.Errorf("%s: want %+v, got %+v", subject, want, a)
			}
		}
	})
}

func TestRemedyForWrongBindingWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		hub, leaf := s.addServer("hub", "", ""), s.addServer("leaf", "", "")
		leaf.dial(hub, "")
		hub.edit, leaf.edit = strings.NewReplacer("B { ", "B { users: [ { user: Bleaf, password: x } ], "), strings.NewReplacer("Aleaf:x", "Bleaf:x")
		s.startAll()
		s.subscribe(hub, "news")
		s.checkRemedy(leaf, "Check that the subscriber runs", func() {
			const advice = `give the remote a user of that account. To look for the subscriber, run midge explain for "news" with --account B`
			if a := s.explain(s.hostOf(leaf), "news"); !strings.Contains(fmt.Sprint(a.Notes), advice) {
				t.Errorf("got %+v", a)
			}
			leaf.edit = nil
		})
	})
}

func TestRemedyForDomainWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		hub, leaf := s.addServer("hub", "JETSTREAM", ""), s.addServer("leaf", "", "")
		hub.domain = "central"
		leaf.dial(hub, "")
		s.startAll()
		if a := s.explain(s.hostOf(leaf), "$JS.API.INFO"); !strings.Contains(a.Remedy, "Give the client the JetStream domain") {
			t.Errorf("%+v", a)
		}
		var info struct{ Domain string }
		s.request(s.hostOf(leaf), "A", "$JS.central.API.INFO", "", &info)
		if info.Domain != "central" {
			t.Errorf("the response is from domain %q", info.Domain)
		}
	})
}

// No rule of a leafnode that cannot be asked takes the blame for a typo, or for a service that has stopped. Only an
// entry that was written for the subject is offered as a likely cause, if nothing else is.
func TestHidingRuleIsNotBlamed(t *testing.T) {
	for rule, namesSubject := range map[string]bool{`allow: "sensors.>"`: false, `deny: ">"`: false, `deny: "prices.>"`: true} {
		synctest.Test(t, func(t *testing.T) {
			s := newSystem(t)
			hub, leaf := s.addServer("hub", "", "subscribe: { "+rule+" }"), s.addServer("leaf", "", "")
			leaf.hub, leaf.remotes = hub, fmt.Sprintf(`{ url: "nats-leaf://Aleaf:x@%s:7422", account: A }`, hub.ip)
			s.startAll()
			check := func(subject, remedy string) {
				a, traces := s.explain(s.hostOf(hub), subject), s.traceOnly(s.hostOf(hub), "A", subject, "")
				a.AgreeWith(traces.Root())
				if a.Rule != explain.ByInterest || !strings.Contains(a.Remedy, remedy) || !strings.Contains(fmt.Sprint(a.Unknown), "subscribe permission") {
					t.Errorf("%s, %s: want the remedy %q, got %+v", rule, subject, remedy, a)
				}
			}
			if namesSubject {
				check("prices.get", "If the message is meant to cross the link")
			} else {
				check("prices.get", "Check that the subscriber runs")
			}
			s.subscribe(hub, "prices.get")
			check("prices.gte", "Check the spelling")
			s.subscribers[0].Close()
			awaitIdle()
			check("prices.get", "Start that client again")
		})
	}
}

package simulation

// This file applies the remedies for mirrors and sources that get nothing from their origin. [I-11] [I-17]

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// copyScene is the stream O on a hub, and its copy S.
type copyScene struct {
	*originCase
	hub, leaf, origin, copy *node
	name                    string // of the copy in use
}

// originCase has parts of configurations, with the changes that its remedy asks for.
type originCase struct {
	remedy               string
	domain, link, remote string // of the hub, its leafnode's user, and the leafnode
	// With relayed, the hub and the leafnode both connect to a third server, and this is a part of the hub's user
	// there.
	relayed string
	// With imports, O is in another account and S on the hub. Otherwise S is on the leafnode, unless it has no
	// external.
	exports, imports string
	// With lacksJetStream, the account of O has none until the remedy.
	lacksJetStream        bool
	stream                string // members of S's configuration
	jobBytes              int
	prepare, spoil, apply func(*copyScene)
}

func (s *copyScene) createOrigin() {
	s.origin.callAPI("STREAM.CREATE.O", object{"name": "O", "subjects": []string{"o"}, "storage": "memory"})
}

func (s *copyScene) configureCopy(verb, members string) {
	testutil.Must(s.copy.request("$JS.API.STREAM."+verb+"."+s.name, []byte(`{"name":"`+s.name+`","storage":"memory",`+members+"}"), requestTimeout))
}

func (s *copyScene) createSecondCopy() {
	s.name = "SECOND"
	s.configureCopy("CREATE", afterRemedy(s.stream))
}

func (s *copyScene) updateCopy() { s.configureCopy("UPDATE", afterRemedy(s.stream)) }

func (s *copyScene) deleteOrigin() { s.origin.callAPI("STREAM.DELETE.O", nil) }

func (s *copyScene) ask() api.SourceSummary {
	var page api.StreamExplainResponse
	s.copy.explain(s.name, &page)
	return page.Sources[0]
}

func originCases() map[string]*originCase {
	const (
		local      = `"mirror":{"name":"O"}`
		onHub      = `"mirror":{"name":"O","external":{"api":"$JS.hub.API"}}`
		inAccount  = `"sources":[{"name":"O","external":{"api":"HQ.API","deliver":"copies"}}]`
		exportsAll = `{service: "$JS.API.CONSUMER.>"}, {stream: "copies.>"}, {service: "$JS.FC.>"}`
		requests   = `{service: {account: HQ, subject: "$JS.API.CONSUMER.>"}, to: "HQ.API.CONSUMER.>"}`
		deliveries = `{stream: {account: HQ, subject: "copies.>"}}`
	)
	createSecond, update := (*copyScene).createSecondCopy, (*copyScene).updateCopy
	return map[string]*originCase{
		"misspelled": {remedy: "Correct the origin's name", stream: `"sources":[{"name":"«0→O»"}]`, apply: update},
		"no external": {
			remedy: "name its API in external", stream: `"sources":[{"name":"O"«→,"external":{"api":"$JS.hub.API"}»}]`, apply: update,
		},
		"deleted": {remedy: "start over. Create a second mirror", stream: local, spoil: (*copyScene).deleteOrigin, apply: func(s *copyScene) {
			s.createOrigin()
			s.createSecondCopy()
		}},
		"deleted source": {
			remedy: "restore it or create it again", stream: `"sources":[{"name":"O"}]`, spoil: (*copyScene).deleteOrigin, apply: (*copyScene).createOrigin,
		},
		"created again": {remedy: "This one skips the new messages", stream: local, apply: createSecond, spoil: func(s *copyScene) {
			s.deleteOrigin()
			s.createOrigin()
		}},
		"other domain": {
			remedy: "create a second mirror with another external.api ($JS.hub.API)",
			stream: strings.Replace(onHub, "hub", "«central→hub»", 1), apply: createSecond,
		},
		"source in another domain": {
			remedy: "update the source with another external.api ($JS.hub.API)",
			stream: `"sources":[{"name":"O","external":{"api":"$JS.«central→hub».API"}}]`, apply: update,
		},
		"hub without domain": {
			remedy: "Check that the origin's servers have the JetStream domain hub", domain: `«""→hub»`, stream: onHub, apply: (*copyScene).restartHub,
		},
		"account without JetStream": {
			remedy: "Remove the reason for that error at the origin", lacksJetStream: true, stream: onHub, apply: (*copyScene).restartHub,
		},
		"named consumer": {
			remedy: "Create the consumer that the configuration names", stream: `"sources":[{"name":"O","consumer":{"name":"C","deliver_subject":"copies"}}]`,
			apply: func(s *copyScene) {
				s.origin.callAPI("CONSUMER.CREATE.O.C",
					object{"stream_name": "O", "config": object{"durable_name": "C", "deliver_subject": "copies", "ack_policy": "flow_control"}})
			},
		},
		"sealed copy": {
			remedy: "Copy the origin to another stream", stream: `"sources":[{"name":"O"}]`, apply: createSecond,
			prepare: func(s *copyScene) {
				s.configureCopy("CREATE", s.stream)
				s.copy.callAPI("CONSUMER.CREATE.S.c", object{"stream_name": "S", "config": object{"durable_name": "c"}})
			},
			spoil: func(s *copyScene) {
				s.configureCopy("UPDATE", s.stream+`,"sealed":true`)
				s.origin.publish("o", 1, 0)
			},
		},
		"renamed domain": {remedy: "name that domain hub", domain: "«central→hub»", stream: onHub, apply: (*copyScene).restartHub},
		"hub stopped": {
			remedy: "Bring up the leafnode connection", stream: `"sources":[{"name":"O","external":{"api":"$JS.hub.API"}}]`,
			spoil: func(s *copyScene) { s.hub.stop() }, apply: (*copyScene).restartHub,
		},
		"requests denied": {remedy: "Let $JS.hub.API.CONSUMER.> cross the link", remote: `deny_exports: "«$JS.hub.API.CONSUMER.>→other»"`, stream: onHub},
		"link's user":     {remedy: "the permissions of its user", link: denying("publish", "«$JS.hub.API.CONSUMER.>→other»"), stream: onHub},
		"responses denied": {
			remedy: "that imports and permissions carry $JS.hub.API.CONSUMER.> and the responses on $JSC.R.> back",
			remote: `deny_imports: "«$JSC.>→other»"`, stream: onHub,
		},
		"deliveries denied": {remedy: "Let $JS.M.> come from the origin", remote: `deny_imports: "«$JS.M.>→other»"`, stream: onHub},
		"denied further away": {
			remedy: "Allow $JS.hub.API.CONSUMER.> in the permissions of the links on the way", stream: onHub,
			relayed: denying("subscribe", "«$JS.hub.API.CONSUMER.>→other»"),
		},
		"no service import": {
			remedy: "Export $JS.API.CONSUMER.> as a service in the origin's account and import it as HQ.API.CONSUMER.>", stream: inAccount,
			exports: exportsAll, imports: deliveries + "«→, " + requests + "»",
		},
		"wrong import": {
			remedy: "Check the subject of the import", stream: inAccount,
			exports: exportsAll + `, {service: "other.>"}`, imports: deliveries + ", " +
				strings.Replace(requests, "$JS.API.CONSUMER", "«other→$JS.API.CONSUMER»", 1),
		},
		"no stream import": {remedy: "Export copies.> as a stream", stream: inAccount, exports: exportsAll, imports: requests + "«→, " + deliveries + "»"},
		"flow control": {
			remedy: "Let $JS.FC.> reach the origin", stream: inAccount, jobBytes: 900 << 10,
			exports: exportsAll, imports: requests + ", " + deliveries + `«→, {service: {account: HQ, subject: "$JS.FC.>"}}»`,
			spoil: func(s *copyScene) { s.origin.publish("o", 8, s.jobBytes) },
		},
		"full copy":     {remedy: "Raise that limit", stream: local + `,"discard":"new","max_msgs":«1→100»`, apply: update},
		"large message": {remedy: "Raise the stream's max_msg_size", stream: local + `,"max_msg_size":«100→10000»`, jobBytes: 1000, apply: update},
	}
}

func (s *copyScene) restartHub() {
	s.hub.stop()
	s.hub.config = afterRemedy(s.configureHub())
	s.hub.start()
	s.createOrigin()
}

func (c *originCase) configureHub() string {
	jetStream := "enabled"
	if c.lacksJetStream {
		jetStream = "«disabled→enabled»"
	}
	return fmt.Sprintf(`jetstream {domain: %s}, leafnodes {listen: "@IP:7422"}
		accounts {
			APP {jetstream: %s, users: [{user: app, password: x}, {user: link, password: x, %s}], imports: [%s]}
			HQ {jetstream: enabled, users: [{user: hq, password: x}], exports: [%s]}
		}`, cmp.Or(c.domain, "hub"), jetStream, c.link, c.imports, c.exports)
}

func (c *originCase) check(t *testing.T) {
	leafConfig := fmt.Sprintf(`jetstream {domain: leaf}, accounts {APP {jetstream: enabled, users: [{user: app, password: x}]}}
		leafnodes {remotes: [{account: APP, url: "nats://link:x@10.0.0.1:7422", %s}]}`, c.remote)
	configs := []string{c.configureHub(), leafConfig}
	if c.relayed != "" {
		configs = []string{
			strings.Replace(configs[0], `listen: "@IP:7422"`, `remotes: [{account: APP, url: "nats://hub:x@10.0.0.3:7422"}]`, 1),
			strings.Replace(configs[1], "10.0.0.1", "10.0.0.3", 1),
			`leafnodes {listen: "@IP:7422"}
			accounts {APP {users: [{user: app, password: x}, {user: link, password: x}, {user: hub, password: x, ` + c.relayed + `}]}}`,
		}
	}
	var broken []string
	for _, config := range configs {
		broken = append(broken, beforeRemedy(config))
	}
	nodes := newSystem(t, broken...).nodes
	s := &copyScene{originCase: c, name: "S", hub: nodes[0], leaf: nodes[1], origin: nodes[0], copy: nodes[0]}
	if c.imports != "" {
		s.origin = s.hub.asUser("hq")
	} else if strings.Contains(c.stream, "external") {
		s.copy = s.leaf
	}
	time.Sleep(5 * time.Second)
	if !c.lacksJetStream {
		s.createOrigin()
		s.origin.publish("o", 3, c.jobBytes)
	}
	if c.prepare != nil {
		c.prepare(s)
	}
	s.configureCopy("CREATE", beforeRemedy(c.stream))
	time.Sleep(5 * time.Second)
	if c.spoil != nil {
		c.spoil(s)
	}
	time.Sleep(time.Minute)
	x := s.ask()
	kind := api.NoteStalled
	if x.Cause == api.CauseHealthy {
		kind = api.NoteBlocked
	}
	if x.IsWell() || !strings.Contains(fmt.Sprint(x.Remedy, x.Notes), c.remedy) {
		t.Fatalf("want the remedy %q, got %+v", c.remedy, x)
	}
	reader := &scene{node: s.copy, config: object{"durable_name": "c"}}
	reader.update(nil)
	reader.expectNote(kind, c.remedy)

	if c.apply != nil {
		c.apply(s)
	} else {
		for i, n := range nodes {
			n.reload(afterRemedy(configs[i]))
		}
	}
	time.Sleep(3 * time.Minute)
	copied := s.copy.callAPI("STREAM.INFO."+s.name, nil).State.Messages
	s.origin.publish("o", 1, c.jobBytes)
	time.Sleep(5 * time.Second)
	if x := s.ask(); !x.IsWell() || x.Lag > 0 || s.copy.callAPI("STREAM.INFO."+s.name, nil).State.Messages != copied+1 {
		t.Errorf("the remedy has not helped: %+v", x)
	}
}

func TestRemediesForOriginsWork(t *testing.T) {
	for name, c := range originCases() {
		t.Run(name, func(t *testing.T) { inBubble(t, c.check) })
	}
}

func TestRemedyForLeaderlessOriginWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := newCluster(t).nodes
		s := &copyScene{name: "S", origin: nodes[0], copy: nodes[2]}
		s.origin.callAPI("STREAM.CREATE.O", object{"name": "O", "subjects": []string{"o"}, "placement": object{"tags": []string{s.origin.name}}})
		s.configureCopy("CREATE", `"mirror":{"name":"O"},"placement":{"tags":["n3"]}`)
		time.Sleep(5 * time.Second)
		s.origin.kill()
		time.Sleep(time.Minute)
		var origin api.StreamExplainResponse
		s.copy.explain("O", &origin)
		if origin.NoLeader == nil || s.ask().Cause != api.CauseNoLeader || s.ask().Remedy != "Check that the origin has a leader: midge explain --stream O" {
			t.Fatalf("got %+v, and for the origin %+v", s.ask(), origin)
		}
		s.origin.start()
		time.Sleep(2 * time.Minute)
		s.origin.publish("o", 1, 0)
		time.Sleep(5 * time.Second)
		if x := s.ask(); !x.IsWell() || s.copy.callAPI("STREAM.INFO."+s.name, nil).State.Messages != 1 {
			t.Errorf("the remedy has not helped: %+v", x)
		}
	})
}

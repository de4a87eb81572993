package simulation

// This file applies the remedies for pull requests that a link denies, or that do not fit their consumer. [I-17]

import (
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// A hub does not tell a leafnode the rules of a user with allow_responses, so the pull requests get as far as the hub.
func TestRemedyForPullsDeniedAtLinkWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		config := fillTemplate(hubTemplate, "@LINK", `permissions: {publish: {allow: ">", deny: "«$JS.API.CONSUMER.MSG.>→other»"}, allow_responses: true}`)
		nodes := newSystem(t, beforeRemedy(config), fillTemplate(leafTemplate, "@LEAF", "")).nodes
		hub, leaf := nodes[0], nodes[1]
		time.Sleep(5 * time.Second)
		s := newScene(hub, hub, nil, nil)
		s.startWorker(leaf, "app", nil)
		s.publish(3)
		s.run(3 * time.Second)
		s.expect(api.CausePullRefused, "Allow that subject in the permissions of the link")
		hub.reload(afterRemedy(config))
		time.Sleep(5 * time.Second)
		s.expectFlow()
	})
}

func TestRemediesForUnfitPullsWork(t *testing.T) {
	const inGroup = `{"group":"a","batch":10,"expires":900000000}`
	for name, c := range map[string]struct {
		consumer        object
		request, remedy string
		apply           func(*scene)
	}{
		"old pin id": {
			object{"priority_groups": []string{"a"}, "priority_policy": "pinned_client", "priority_timeout": 5 * time.Second},
			`{"group":"a","id":"old"}`, "without the old pin id",
			func(s *scene) { s.request = inGroup },
		},
		"push consumer": {pushing, "1", "Subscribe to the consumer's deliver subject", func(s *scene) {
			s.request = ""
			s.subscribe("to", "")
		}},
		"malformed": {nil, `{"batch":`, "Correct the client's pull requests", func(s *scene) { s.request = "1" }},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := newSystem(t, singleServer).nodes[0]
				s := newScene(n, n, nil, c.consumer)
				if c.consumer["priority_groups"] != nil { // another request has the pin
					s.request = inGroup
					s.publish(1)
					s.run(time.Second)
				}
				s.request = c.request
				s.run(time.Second)
				s.publish(3)
				s.run(2 * time.Second)
				s.expect(api.CausePullRefused, c.remedy)
				c.apply(s)
				s.expectFlow()
			})
		})
	}
}

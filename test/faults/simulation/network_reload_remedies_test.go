package simulation

// This file checks what is said between the reload that lifts a denial and the client's next step. [I-17]

import (
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// denyWorker starts a scene with three jobs, whose worker has the given permissions. The function gives it others.
func denyWorker(t *testing.T, permissions string, consumer object, prepare func(*scene)) (*scene, func(permissions string)) {
	hub := newSystem(t, fillTemplate(hubTemplate, "@WORKER", permissions)).nodes[0]
	s := newScene(hub, hub, nil, consumer)
	s.startWorker(hub, "worker", prepare)
	s.publish(3)
	s.run(3 * time.Second)
	return s, func(permissions string) { hub.reload(fillTemplate(hubTemplate, "@WORKER", permissions)) }
}

func TestRefusedSubscriptionNeedsRestart(t *testing.T) {
	for name, c := range map[string]struct {
		denied   string
		consumer object
		prepare  func(*scene)
		cause    api.Cause
	}{
		"inbox":           {"inbox.>", nil, nil, api.CauseDeliveryLost},
		"deliver subject": {"to", pushing, nil, api.CauseNoClient},
		"queue group":     {"to q", object{"deliver_subject": "to", "deliver_group": "q"}, func(s *scene) { s.subscribe("to", "q") }, api.CauseNoClient},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s, permit := denyWorker(t, denying("subscribe", c.denied), c.consumer, c.prepare)
				permit(`permissions: {subscribe: {deny: ["other", "` + c.denied + `"]}}`)
				s.expect(c.cause, "may not subscribe", "make it reconnect, so that it subscribes again")
				permit(denying("subscribe", "other"))
				s.run(2 * time.Minute)
				x := s.expect(c.cause, "was refused that subscription earlier", "Restart the client, or make it reconnect")
				if s.numAcked > 0 || strings.Contains(x.Text, "may not") {
					t.Errorf("%d jobs are done: %s", s.numAcked, x.Text)
				}
				s.startWorker(s.node, "worker", c.prepare)
				s.expectFlow()
			})
		})
	}
}

// The leader knows of no refusal on another server.
func TestSubscriptionRefusedByALeafnodeNeedsRestart(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		leaf := fillTemplate(leafTemplate, "@LEAF", "")
		denied := strings.Replace(leaf, "password: x", "password: x, "+denying("subscribe", "inbox.>"), 1)
		nodes := newSystem(t, fillTemplate(hubTemplate, "@HUB", ""), denied).nodes
		time.Sleep(5 * time.Second)
		s := newScene(nodes[0], nodes[0], nil, nil)
		s.startWorker(nodes[1], "app", nil)
		s.publish(3)
		s.run(3 * time.Second)
		s.expect(api.CauseDeliveryLost, "If its subscription was refused, restart the client afterwards")
		nodes[1].reload(leaf)
		s.startWorker(nodes[1], "app", nil)
		s.expectFlow()
	})
}

func TestRemovedSubscriptionNeedsRestart(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, permit := denyWorker(t, denying("subscribe", "other"), nil, nil)
		permit(denying("subscribe", "inbox.>"))
		s.publish(1)
		permit(denying("subscribe", "other"))
		s.run(3 * time.Second)
		s.expect(api.CauseDeliveryLost, "was refused that subscription earlier", "Restart the client")
		s.startWorker(s.node, "worker", nil)
		s.expectFlow()
	})
}

func TestInboxPrefixNeedsPermit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := denyWorker(t, denying("subscribe", "inbox.>"), nil, nil)
		if x := s.ask(); strings.Contains(x.Text, "inbox.") || !x.Redacted {
			t.Errorf("without a permit: %+v", x.ConsumerSummary)
		}
		var page api.StreamExplainResponse
		s.explainWithPermit("S", &page)
		if !strings.Contains(page.Consumers[0].Text, "reply subject (inbox.>)") {
			t.Errorf("with a permit: %+v", page.Consumers[0])
		}
	})
}

func TestLiftedPublishDenialIsInThePast(t *testing.T) {
	for denied, cause := range map[string]api.Cause{"$JS.ACK.>": api.CauseAckDenied, "$JS.API.CONSUMER.MSG.>": api.CausePullRefused} {
		t.Run(string(cause), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s, permit := denyWorker(t, denying("publish", denied), nil, nil)
				permit(`permissions: {publish: {deny: ["other", "` + denied + `"]}}`)
				s.expect(cause, "may not publish")
				permit(denying("publish", "other"))
				s.expect(cause, "was not allowed to publish", "allow that now", "Wait for the client's next attempt")
				s.expectFlow()
			})
		})
	}
}

func TestUncheckedDenialHasItsAge(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := newSystem(t, fillTemplate(hubTemplate, "@HUB", ""), fillTemplate(leafTemplate, "@REMOTE", `deny_exports: "$JS.ACK.>"`)).nodes
		time.Sleep(5 * time.Second)
		s := newScene(nodes[0], nodes[0], nil, nil)
		s.startWorker(nodes[1], "app", nil)
		s.publish(3)
		s.run(10 * time.Second)
		s.expect(api.CauseAckDenied, "a change since then shows only")
	})
}

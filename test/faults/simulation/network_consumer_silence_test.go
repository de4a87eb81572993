package simulation

// This file tests the one measure of silence: how long the oldest message has waited. [I-16]

import (
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// withDefaultAge is the configuration of a scene's consumer that does not set how long a message may wait.
func withDefaultAge(config object) object {
	config["metadata"] = object{}
	return config
}

// runOnce lets a client connect, do the waiting jobs and leave, as a cron job does.
func (s *scene) runOnce() {
	s.nc, s.subscription = s.connectAs("cron"), nil
	s.run(time.Second)
	s.nc.Close()
}

func TestSilenceIsTheSameAfterARestart(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, leader, clients *node) {
		s := newScene(leader, clients, object{}, withDefaultAge(object{}))
		s.publish(1)
		s.runOnce()
		time.Sleep(time.Hour)
		s.publish(17)
		time.Sleep(38 * time.Second)
		if x := s.expect(api.CauseHealthy, "; 17 messages wait, the oldest for 38s.", "closed its connection"); !strings.HasPrefix(x.Text, "no client for 1h") {
			t.Errorf("the facts do not come first: %s", x.Text)
		}
		time.Sleep(4 * time.Minute)
		s.expect(api.CauseHealthy)
		time.Sleep(30 * time.Second)
		s.expect(api.CauseNoClient)
		s.replaceLeader()
		s.expect(api.CauseNoClient, "no client since the last restart", "17 messages wait, the oldest for 5m")
		s.update(object{"metadata": stuckAfter("26h")})
		s.expect(api.CauseUnknown)
		time.Sleep(time.Minute)
		s.expect(api.CauseHealthy)
		s.update(withDefaultAge(object{"ack_wait": 10 * time.Minute}))
		s.expect(api.CauseHealthy)
	})
}

// Each case has three messages that are an hour old, and does something after which they count as waiting again only
// from then on.
func TestOldMessagesDoNotMakeAConsumerStuck(t *testing.T) {
	for name, act := range map[string]func(s *scene){
		"created":    func(s *scene) { s.createAgain(nil) },
		"refiltered": func(s *scene) { s.update(object{"filter_subject": "s.new"}) },
		"reset":      func(s *scene) { s.callAPI("CONSUMER.RESET.S.c", nil) },
		"resumed": func(s *scene) {
			s.callAPI("CONSUMER.PAUSE.S.c", object{"pause_until": time.Now().Add(time.Hour)})
			s.callAPI("CONSUMER.PAUSE.S.c", nil)
		},
		"pause has ended": func(s *scene) {
			s.callAPI("CONSUMER.PAUSE.S.c", object{"pause_until": time.Now().Add(10 * time.Minute)})
			time.Sleep(10 * time.Minute)
		},
		"backlog is worked on": func(s *scene) {
			s.request = "1"
			s.runOnce()
		},
		"delay has ended": func(s *scene) {
			s.update(object{"ack_wait": 4 * time.Minute})
			s.alwaysReply("-NAK 10m")
			s.runOnce()
			time.Sleep(9 * time.Minute)
			s.expect(api.CauseHealthy)
			time.Sleep(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := newSystem(t, singleServer).nodes[0]
				s := newScene(n, n, nil, withDefaultAge(object{}))
				s.publish(3)
				time.Sleep(time.Hour)
				s.expect(api.CauseNoClient)
				act(s)
				time.Sleep(4 * time.Minute)
				s.expect(api.CauseHealthy)
				s.replaceLeader()
				s.expect(api.CauseUnknown)
				time.Sleep(70 * time.Second)
				s.expect(api.CauseNoClient)
			})
		})
	}
}

func TestAbandonedJobWaitsSinceItsDelivery(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, singleServer).nodes[0]
		s := newScene(n, n, nil, withDefaultAge(object{"ack_wait": 10 * time.Minute}))
		s.publish(1)
		s.hold()
		s.replaceLeader()
		time.Sleep(9 * time.Minute)
		s.expect(api.CauseUnknown) // its acknowledgement may have been denied
		time.Sleep(70 * time.Second)
		s.expect(api.CauseNoClient, "1 message waits, for 10m")
	})
}

func TestBadAgeIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, singleServer).nodes[0]
		newScene(n, n, nil, nil)
		for _, age := range []string{"1d", "", "0s", "-5m", "300"} {
			body := `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","metadata":{"midge.stuck_after":"` + age + `"}}}`
			m := testutil.Must(n.client.Request("$JS.API.CONSUMER.CREATE.S.c", []byte(body), requestTimeout))
			if !strings.Contains(string(m.Data), "midge.stuck_after must be a positive duration") {
				t.Errorf("%q gets %s", age, m.Data)
			}
		}
	})
}

// Neither explain, nor the metrics, nor the live page objects to what a configuration asks for. [I-14] [I-15]
func TestWhatIsAskedForIsNoProblem(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, singleServer).nodes[0]
		s := newScene(n, n, object{"max_msgs_per_subject": 1}, nil)
		s.callAPI("CONSUMER.CREATE.S.tab",
			object{"stream_name": "S", "config": object{"name": "tab", "ack_policy": "explicit", "inactive_threshold": time.Hour}})
		s.publish(1)
		s.runOnce()
		time.Sleep(10 * time.Minute)
		s.node.publish("s.other", 4, 1)
		s.expectNote(api.NoteRemoved, "max_msgs_per_subject")
		causes := testutil.Must(n.server.MonitorSnapshot()).Jsz.Causes
		if a := causes.Accounts[0]; a.Counts[api.CauseHealthy] != 2 || a.NumProblems > 0 {
			t.Errorf("the metrics have %+v", causes)
		}
		if findings := n.newLivePage().listFindings(); len(findings) > 0 {
			t.Errorf("the page needs attention for %+v", findings)
		}
	})
}

// A full stream is a problem for the metrics too, until it has room again. [I-14] [I-17]
func TestRaisedLimitEndsTheProblem(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, singleServer).nodes[0]
		s := newScene(n, n, object{"max_msgs": 1, "discard": "new"}, nil)
		s.publish(1)
		testutil.Must(s.nc.Request(s.subject, nil, requestTimeout))
		countProblems := func() int { return testutil.Must(n.server.MonitorSnapshot()).Jsz.Causes.Accounts[0].NumProblems }
		if got := countProblems(); got != 1 {
			t.Errorf("a full stream has %d problems", got)
		}
		s.updateStream("max_msgs", 9)
		if s.expectNote(api.NoteRefused, "has room again").Problem || countProblems() > 0 {
			t.Error("the problem outlasts its remedy")
		}
	})
}

// [I-18]
func TestReconnectedClientIsNotCalledGone(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := newCluster(t).nodes
		s := newScene(nodes[0], nodes[0], nil, nil)
		s.startWorker(nodes[1], "app", nil)
		s.expectFlow()
		nodes[1].server.LameDuckShutdown()
		nodes[1].stop()
		s.startWorker(nodes[0], "app", nil)
		s.publish(1)
		time.Sleep(2 * time.Minute)
		s.expect(api.CauseNoClient, "no pull request for", "A client of that name and user is connected now", "a pull or subscription that has ended")
	})
}

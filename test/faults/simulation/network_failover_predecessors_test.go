package simulation

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
)

// replayScene is a stream with three messages, and a consumer that takes one acknowledgement for all earlier messages.
type replayScene struct {
	*node  // has the clients, and keeps running
	leader *node
}

func (s *replayScene) createStream() {
	s.leader.createStream("S", object{"subjects": []string{"s.*"}})
}

func (s *replayScene) createConsumer(filter string) {
	config := object{"durable_name": "C", "ack_policy": "all", "filter_subject": filter}
	s.callAPI("CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": config})
}

func (s *replayScene) fill() {
	s.newInbox().send("s.b", "1").send("s.a", "2").send("s.a", "3")
	time.Sleep(100 * time.Millisecond)
}

// fetch returns the messages that the consumer has for a worker, and the last delivery.
func (s *replayScene) fetch() (got []string, last *nats.Msg) {
	pull := s.newInbox().send(pullSubject, `{"batch":10,"no_wait":true}`)
	time.Sleep(300 * time.Millisecond) // also for the followers to learn of the deliveries
	for range len(pull.msgs) {
		m := <-pull.msgs
		if m.Reply != "" {
			got, last = append(got, string(m.Data)), m
		}
	}
	return got, last
}

func (s *replayScene) expectAll() {
	s.t.Helper()
	got, _ := s.fetch()
	if !slices.Equal(got, []string{"1", "2", "3"}) {
		s.t.Fatalf("the new worker gets %q", got)
	}
}

// Each replay makes the consumer C begin again with three messages.
var replays = map[string]func(s *replayScene){
	"reset": func(s *replayScene) { s.callAPI("CONSUMER.RESET.S.C", object{"seq": 1}) },
	"purge": func(s *replayScene) {
		s.callAPI("STREAM.PURGE.S", nil)
		s.fill()
	},
	"new consumer": func(s *replayScene) {
		s.callAPI("CONSUMER.DELETE.S.C", nil)
		s.createConsumer("")
	},
	"new consumer under the next leader": func(s *replayScene) {
		s.callAPI("CONSUMER.DELETE.S.C", nil)
		s.leader = s.nodes[2]
		s.leader.takeLead("S")
		s.createConsumer("")
	},
	"new stream": func(s *replayScene) {
		s.callAPI("STREAM.DELETE.S", nil)
		s.createStream()
		s.createConsumer("")
		s.fill()
	},
}

var leaderChanges = map[string]func(s *replayScene){
	"step-down": func(s *replayScene) { s.takeLead("S") },
	"stop":      func(s *replayScene) { s.leader.stop() },
	"kill":      func(s *replayScene) { s.leader.kill() },
}

// What a leader adopts, recovers or is handed belongs to the consumer as it is now. [JC-152]
func TestOldAcknowledgementSkipsNoReplay(t *testing.T) {
	cases := map[string]func(s *replayScene, old *nats.Msg, replay, changeLeader func()){
		"adopted": func(s *replayScene, old *nats.Msg, replay, changeLeader func()) {
			replay()
			changeLeader()
			s.newInbox().send(old.Reply, "+ACK")
			time.Sleep(killLimit)
			s.expectAll()
		},
		"held or repeated": func(s *replayScene, old *nats.Msg, replay, changeLeader func()) {
			replay()
			end := s.stall(s.leader)
			s.newInbox().send(old.Reply, "+ACK")
			time.AfterFunc(200*time.Millisecond, end)
			changeLeader()
			time.Sleep(killLimit)
			s.expectAll()
		},
		"recovered": func(s *replayScene, old *nats.Msg, replay, changeLeader func()) {
			old.Respond(nil)
			synctest.Wait()
			replay()
			old.Respond(nil) // before the new delivery, so it has no effect
			s.expectAll()
			changeLeader()
			time.Sleep(time.Minute) // the new worker acknowledges nothing
			s.expectAll()
		},
		"handed over": func(s *replayScene, old *nats.Msg, replay, changeLeader func()) {
			s.newInbox().send(old.Reply, "-NAK").expect("", time.Second)
			replay()
			changeLeader()
			time.Sleep(killLimit)
			s.expectAll()
		},
	}
	for name, run := range cases {
		for replayName, replay := range replays {
			for changeName, change := range leaderChanges {
				t.Run(name+"/"+replayName+"/"+changeName, func(t *testing.T) {
					inBubble(t, func(t *testing.T) {
						c := newCluster(t)
						s := &replayScene{node: c.nodes[1], leader: c.nodes[0]}
						s.createStream()
						s.createConsumer("")
						s.fill()
						_, old := s.fetch()
						run(s, old, func() { replay(s) }, func() { change(s) })
					})
				})
			}
		}
	}
}

// A lost delivery does not stand for the messages before it that only a later filter matches. [JC-152]
func TestLostDeliveryUnderAnotherFilter(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		s := &replayScene{node: c.nodes[1], leader: c.nodes[0]}
		s.createStream()
		s.createConsumer("s.a")
		s.fill()
		old := s.newInbox().send(pullSubject, "1").expect("2", time.Second)
		s.leader.kill()
		time.Sleep(killLimit)
		s.createConsumer("s.*")
		s.newInbox().send(old.Reply, "+ACK").expect("503", time.Second)
		s.expectAll()
	})
}

// A consumer without a predecessor adopts the deliveries of messages that are older than itself, and one that was reset
// those of later messages. [JC-148] [JC-152]
func TestLostDeliveryThatNoPredecessorCanHaveMade(t *testing.T) {
	for name, prepare := range map[string]func(s *replayScene){
		"backlog": func(s *replayScene) {
			s.fill()
			s.createConsumer("")
		},
		"after a reset": func(s *replayScene) {
			s.createConsumer("")
			s.fill()
			s.callAPI("CONSUMER.RESET.S.C", object{"seq": 4})
			s.fill()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				s := &replayScene{node: c.nodes[1], leader: c.nodes[0]}
				s.createStream()
				prepare(s)
				time.Sleep(time.Second)
				confirmation := s.newInbox()
				delivery := s.newInbox().send(pullSubject, "1").expect("1", time.Second)
				s.leader.kill()
				confirmation.send(delivery.Reply, "+ACK").expect("", killLimit)
			})
		})
	}
}

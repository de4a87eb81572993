package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// strandings are the ways in which the consumer c moves past the jobs 1 to 3, on s.print, without finishing them.
var strandings = map[string]func(s *scene){
	"wider filter": func(s *scene) {
		s.expectFlow()
		s.update(object{"filter_subject": "s.*"})
	},
	"reset ahead": func(s *scene) {
		s.update(object{"filter_subject": "s.*"})
		s.callAPI("CONSUMER.RESET.S.c", object{"seq": 4})
	},
	"reset after max_deliver": func(s *scene) {
		s.update(object{"filter_subject": "s.*", "max_deliver": 1})
		s.alwaysReply("-NAK")
		s.run(2 * time.Second)
		s.answer = s.ack
		s.expectFlow()
		s.callAPI("CONSUMER.RESET.S.c", object{"seq": 5})
	},
}

func (s *scene) expectStored(when string, want int) {
	s.t.Helper()
	if got := s.callAPI("STREAM.INFO.S", nil).State.Messages; got != want {
		s.t.Fatalf("%s, the stream has %d messages, want %d", when, got, want)
	}
}

// Nothing that happens to a consumer removes a job that nobody has finished. [J-27]
func TestWorkQueueKeepsUnfinishedJobs(t *testing.T) {
	for name, strand := range strandings {
		for _, hasSource := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", source ", hasSource), func(t *testing.T) {
				onOneAndThree(t, func(t *testing.T, leader, clients *node) {
					s := newScene(leader, clients, object{"retention": "workqueue"}, object{"filter_subject": "s.new"})
					s.node.publish("s.print", 3, 1)
					strand(s)
					if hasSource {
						s.callAPI("CONSUMER.CREATE.S.away", object{"stream_name": "S", "config": object{
							"durable_name": "away", "ack_policy": "flow_control", "deliver_subject": "nobody", "sourcing": true,
						}})
						s.publish(1)
						s.run(time.Second)
						s.expectStored("with a finished job that the source lacks", 4)
					}
					s.replaceLeader()
					if hasSource {
						s.callAPI("CONSUMER.DELETE.S.away", nil)
					}
					s.expectStored("with a new leader", 3)
					for _, filter := range []string{"s.>", "s.print", "s.new", ""} {
						s.update(object{"filter_subject": filter})
						s.expectStored("with the filter "+filter, 3)
					}
					s.expectNote(api.NoteStranded, "3 messages")
					s.createAgain(nil)
					s.expectStored("with a new consumer", 3)
					s.expectFlow()
					s.expectStored("in the end", 0)
				})
			})
		}
	}
}

// An interest stream keeps a message for one consumer while another moves past it and changes its filter. [J-27]
func TestInterestOutlastsChangesOfAnotherConsumer(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, leader, clients *node) {
		s := newScene(leader, clients, object{"retention": "interest"}, object{"filter_subject": "s.new"})
		s.callAPI("CONSUMER.CREATE.S.d",
			object{"stream_name": "S", "config": object{"durable_name": "d", "ack_policy": "explicit", "filter_subject": "s.print"}})
		s.node.publish("s.print", 3, 1)
		strandings["wider filter"](s)
		s.update(object{"filter_subject": "s.>"})
		s.callAPI("CONSUMER.RESET.S.c", object{"seq": 5})
		s.expectStored("while d needs them", 3)
		s.callAPI("CONSUMER.DELETE.S.d", nil)
		s.expectStored("without d", 0)
	})
}

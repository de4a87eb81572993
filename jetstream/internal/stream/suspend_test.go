package stream

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// A stream that resumes late stores what has waited for it, except publishes whose clients have given up. [JC-124]
func TestLateResumeStoresPlainPublishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRemovalBench(t, api.StreamConfig{})
		s := b.stream
		u := &Suspension{streamID: s.ID, entrance: s.entrance, waiting: newInbox(10, 1<<10), stream: s}
		s.Succeed(u)
		publish := func(subject, reply string) {
			u.waiting.pushForSuccessor(inboxItem{kind: itemPublish, subject: []byte(subject), reply: []byte(reply)})
		}
		publish("s.plain", "")
		publish("s.late", "_INBOX.1")
		<-time.After(time.Minute)
		publish("s.recent", "_INBOX.2")
		b.run(s.resumeSuspension)
		for subject, want := range map[string]uint64{"s.plain": 1, "s.late": 0, "s.recent": 2} {
			if got := s.Messages.SubjectState(subject).Last; got != want {
				t.Errorf("%s has the sequence %d, want %d", subject, got, want)
			}
		}
	})
}

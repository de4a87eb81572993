package replica

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A partitioned leader does not learn at once that a new leader has stored more messages. It must not serve a read, or
// reject a publish, based on its stale data. [JC-80] [JC-81]
func TestDeposedLeaderDoesNotRespond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startTrio(t)
		x.publish("first")
		<-time.After(10 * time.Second) // all replicas have joined, and the group has quiesced
		former := x.brokers[0]
		var last uint64
		read := func() error {
			return former.stream.RunLinearizableRead(func() { last = former.stream.Messages.State().LastSeq })
		}
		publishBehind := func(b *broker, seq string) {
			header := api.HeaderVersion + "\r\nNats-Expected-Last-Sequence: " + seq + "\r\n\r\n"
			b.client.PublishToUserSubject(b.account, []byte("s.x"), []byte("_INBOX.p"), nil, []byte(header), nil)
			b.client.EndBatch()
		}
		if err := read(); err != nil || last != 1 {
			t.Fatalf("the leader reads %d: %v", last, err)
		}
		<-time.After(10 * time.Second)

		x.setDropFilter(func(to string) bool { return to == "N0" })
		x.node(1).MarkUnreachable("N0")
		x.node(2).MarkUnreachable("N0")
		<-time.After(500 * time.Millisecond)
		publishBehind(x.brokers[1], "1")
		publishBehind(x.brokers[2], "1")
		if response := <-x.responses; response != `{"stream":"S","seq":2}` || !x.replicas[0].Leadership().Leads {
			t.Fatalf("the next leader responds with %s, and the first has %+v", response, x.replicas[0].Leadership())
		}

		publishBehind(former, "2")
		if err := read(); !errors.Is(err, stream.ErrNotLeader) {
			t.Errorf("the deposed leader reads %d: %v", last, err)
		}
		synctest.Wait()
		if len(x.responses) > 0 {
			t.Errorf("the deposed leader responds %s", <-x.responses)
		}
		for i := range x.nodes {
			x.stop(i)
		}
	})
}

package jetstream_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// ackTimeout is how long a publisher waits for an acknowledgement.
const ackTimeout = 10 * time.Second

// publishers publish to the stream S with plain requests, and never repeat one.
type publishers struct {
	*jsCluster
	acked   atomic.Uint64
	ended   atomic.Bool
	workers sync.WaitGroup
}

// startPublishers creates the stream S with three replicas, and returns its publishers.
func startPublishers(s *jsCluster) *publishers {
	s.t.Helper()
	cfg := jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, Replicas: 3, MaxMsgs: 1000}
	s.await("the servers know of each other", func() error {
		_, err := s.clients[0].CreateStream(s.t.Context(), cfg)
		return err
	})
	p := &publishers{jsCluster: s}
	s.leaderOf("S", 3)
	for _, nc := range s.conns {
		s.await("each server knows the way to the stream", func() error {
			_, err := nc.Request("s.first", nil, ackTimeout)
			return err
		})
		p.acked.Add(1)
	}
	s.t.Cleanup(p.stopPublishing)
	return p
}

// publishOn starts a publisher on a server that has up to window messages in flight. Each has to be acknowledged once,
// and they have to be stored in their order.
func (p *publishers) publishOn(server, window int) {
	nc, inbox := p.conns[server], nats.NewInbox()+"."
	acks := must[*nats.Subscription](p.t)(nc.SubscribeSync(inbox + "*"))
	p.workers.Go(func() {
		var stored []uint64 // the sequence of each message
		for acked := 0; ; acked++ {
			for len(stored) < acked+window && !p.ended.Load() {
				_ = nc.PublishRequest("s.x", fmt.Sprint(inbox, len(stored)), nil) // a failure shows as a missing acknowledgement
				stored = append(stored, 0)
			}
			if acked == len(stored) {
				break
			}
			var ack struct{ Seq uint64 }
			m, err := acks.NextMsg(ackTimeout)
			if err != nil || json.Unmarshal(m.Data, &ack) != nil || ack.Seq == 0 {
				p.t.Errorf("a publisher on N%d gets the response %+v, %v", server+1, m, err)
				return
			}
			n, _ := strconv.Atoi(m.Subject[len(inbox):])
			if stored[n] != 0 {
				p.t.Errorf("a message from N%d is stored as %d and as %d", server+1, stored[n], ack.Seq)
			}
			stored[n] = ack.Seq
			p.acked.Add(1)
		}
		if !slices.IsSorted(slices.DeleteFunc(stored, func(seq uint64) bool { return seq == 0 })) {
			p.t.Errorf("the messages of a publisher on N%d are stored out of order", server+1)
		}
	})
}

func (p *publishers) stopPublishing() {
	p.ended.Store(true)
	p.workers.Wait()
}

// awaitInfo asks a server about the stream until it has a leader other than the one named.
func (p *publishers) awaitInfo(server int, not string) (info *jetstream.StreamInfo) {
	p.t.Helper()
	harness.WaitUntil(p.t, "another server leads", func() bool {
		ctx, cancel := context.WithTimeout(p.t.Context(), time.Second)
		defer cancel()
		st, err := p.clients[server].Stream(ctx, "S")
		if err == nil {
			info = st.CachedInfo()
		}
		return err == nil && info.Cluster.Leader != "" && info.Cluster.Leader != not
	})
	return info
}

// awaitMore waits until the publishers have made some progress.
func (p *publishers) awaitMore() {
	p.t.Helper()
	n := p.acked.Load()
	harness.WaitUntil(p.t, "more is acknowledged", func() bool { return p.acked.Load() > n+100 })
}

// checkStored stops the publishers. The stream must have exactly the acknowledged messages.
func (p *publishers) checkStored(server int) {
	p.t.Helper()
	p.stopPublishing()
	if last := p.awaitInfo(server, "").State.LastSeq; last != p.acked.Load() {
		p.t.Errorf("%d messages are acknowledged, and %d stored", p.acked.Load(), last)
	}
}

// The leader of a stream steps down repeatedly while clients publish on all servers, including one without a replica.
// In the "watched" case, plain subscribers make each message travel to every server, whichever one leads. No publish
// fails, no message is stored twice, and each client's messages keep their order. [JC-40]
func TestPublishesThroughStepDowns(t *testing.T) {
	for _, watched := range []bool{false, true} {
		t.Run(fmt.Sprint("watched=", watched), func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				p := startPublishers(startCluster(t, 4, 0))
				for i, nc := range p.conns {
					if watched {
						must[*nats.Subscription](t)(nc.Subscribe("s.x", func(*nats.Msg) {}))
					}
					p.publishOn(i, 1)
					p.publishOn(i, 16)
				}
				leader := p.awaitInfo(0, "").Cluster.Leader
				for range 10 {
					p.awaitMore()
					must[*nats.Msg](t)(p.conns[0].Request("$JS.API.STREAM.LEADER.STEPDOWN.S", nil, ackTimeout))
					leader = p.awaitInfo(0, leader).Cluster.Leader
				}
				p.checkStored(0)
			})
		})
	}
}

// The server that leads a stream is stopped, at once or in lame duck mode. The clients of the others notice nothing.
// [JC-92] [JC-93]
func TestPublishesThroughAShutdown(t *testing.T) {
	for name, end := range map[string]func(harness.Server, testing.TB){"stop": harness.Server.Stop, "lame duck": harness.Server.LameDuck} {
		t.Run(name, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				p := startPublishers(startCluster(t, 3, 0))
				leader := p.leaderOf("S", 3)
				other := (leader + 1) % 3
				for _, i := range []int{other, (leader + 2) % 3} {
					p.publishOn(i, 1)
					p.publishOn(i, 16)
				}
				p.awaitMore()
				end(p.servers[leader], t)
				p.awaitInfo(other, fmt.Sprint("N", leader+1))
				p.awaitMore()
				p.checkStored(other)
			})
		})
	}
}

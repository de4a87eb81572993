package jetstream_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/test/harness"
)

// mixedCluster is a cluster during its upgrade from the last release. Its account also reaches its own API as FAR.API.
type mixedCluster struct{ *oldCluster }

var mixedSettings = strings.NewReplacer(
	"max_file: 64MB", "max_file: 1GB",
	"max_file: 2MB, max_mem: 1MB },", `max_file: 1GB }, mappings { "FAR.API.>": "$JS.API.>" },`,
	"system_account: SYS", "system_account: SYS, max_control_line: 64KB",
)

// startMixedCluster starts three servers, of which the first numUpgraded run this version.
func startMixedCluster(t *testing.T, numUpgraded int) mixedCluster {
	s := mixedCluster{newUnstartedCluster(t)}
	for i := range s.servers {
		if i < numUpgraded {
			s.startUpgraded(i)
		} else {
			s.startOld(i)
		}
	}
	s.awaitAllHealthy()
	return s
}

func (s mixedCluster) startOld(i int) {
	s.servers[i] = nil
	s.attach(i, harness.StartMidgeRelease(s.t, harness.LastRelease, mixedSettings.Replace(s.config(i))))
}

func (s mixedCluster) startUpgraded(i int) {
	s.servers[i] = nil
	s.attach(i, harness.StartEmbedded(s.t, mixedSettings.Replace(s.config(i))))
}

func (s mixedCluster) createOnFirst(config jetstream.StreamConfig) {
	config.Replicas = 3
	retry(s.t, "the stream is created", func(ctx context.Context) error { return errOf(s.clients[0].CreateStream(ctx, config)) })
	s.moveLeaderTo(config.Name, 0)
}

// sendBatch sends an atomic batch of n messages to the subject "long", and waits for the response, whatever it says.
func (s mixedCluster) sendBatch(n int) {
	id := nats.NewInbox()
	newMessage := func(seq int) *nats.Msg {
		return &nats.Msg{Subject: "long", Header: nats.Header{"Nats-Batch-Id": {id}, "Nats-Batch-Sequence": {fmt.Sprint(seq)}}}
	}
	for seq := 1; seq < n; seq++ {
		check(s.t, s.conns[0].PublishMsg(newMessage(seq)))
	}
	last := newMessage(n)
	last.Header.Set("Nats-Batch-Commit", "1")
	must[*nats.Msg](s.t)(s.conns[0].RequestMsg(last, timeout))
}

// sendBatchUntilLogged sends a batch to N1 as the leader of S, which has one message, until N3 logs the failure. N2
// must be stopped. A batch that N1 has proposed then always reaches N3, because N1 has the longer log and wins every
// election. So the batch is sent again only if N1 has lost the lead before it proposed it.
func (s mixedCluster) sendBatchUntilLogged(n int, failure string) {
	for isLogged := false; !isLogged; {
		s.moveLeaderAmong("S", 2, 0)
		s.sendBatch(n)
		s.await("N3 fails, or the batch has had no effect", func() error {
			isLogged = strings.Contains(s.servers[2].Log(), failure)
			if isLogged {
				return nil
			}
			info, err := s.describe(s.clients[0], "S")
			if err == nil && (info.Cluster.Leader == "" || info.State.Msgs != 1) {
				return fmt.Errorf("S has %d messages and the leader %q", info.State.Msgs, info.Cluster.Leader)
			}
			return err
		})
	}
}

// The last release cannot read a proposal that is split. Its replicas stop, and equal the others once they are
// upgraded. [JC-190]
func TestSplitProposalBesideTheLastRelease(t *testing.T) {
	for numUpgraded := 1; numUpgraded <= 2; numUpgraded++ {
		t.Run(fmt.Sprint(numUpgraded, " upgraded"), func(t *testing.T) {
			const n = 900
			s := startMixedCluster(t, numUpgraded)
			s.createOnFirst(jetstream.StreamConfig{
				Name: "S", AllowAtomicPublish: true, Subjects: []string{"S", "long"},
				// The batch is small until it is transformed.
				SubjectTransform: &jetstream.SubjectTransformConfig{Source: "long", Destination: strings.Repeat("x", 40_000)},
			})
			s.publish(0, 1)
			// With all three running, the two followers could replace a leader that is busy writing the proposal.
			s.stop(1)
			s.sendBatchUntilLogged(n, "entry of the stream's log is malformed")
			if numUpgraded == 1 {
				s.startOld(1)
			} else {
				s.startUpgraded(1)
				s.leaderOf("S", 2)
				s.expectMessages("S", n+1)
			}
			for i := numUpgraded; i < 3; i++ {
				s.stop(i)
				s.startUpgraded(i)
			}
			s.awaitAllHealthy()
			last := eventually(t, "the stream takes messages", func() (*jetstream.PubAck, error) {
				return s.clients[0].Publish(t.Context(), "S", nil, jetstream.WithMsgID("last"))
			})
			mayBeUndone := numUpgraded == 1
			if last.Sequence != n+2 && (last.Sequence != 2 || !mayBeUndone) {
				t.Errorf("the next message has the sequence %d", last.Sequence)
			}
			for i := range s.servers {
				s.await("equal replicas", func() error {
					if got := s.readJsz(i).Messages; got != last.Sequence {
						return fmt.Errorf("N%d has %d messages, want %d", i+1, got, last.Sequence)
					}
					return nil
				})
			}
		})
	}
}

// A counter counts a new external source once, whichever version leads it. [J-99]
func TestCounterBesideTheLastRelease(t *testing.T) {
	s := startMixedCluster(t, 1)
	s.createOnFirst(jetstream.StreamConfig{Name: "HITS", Subjects: []string{"hits"}, AllowMsgCounter: true})
	from := &jetstream.StreamSource{Name: "HITS", External: &jetstream.ExternalStream{APIPrefix: "FAR.API"}}
	s.createOnFirst(jetstream.StreamConfig{Name: "SUM", Sources: []*jetstream.StreamSource{from}, AllowMsgCounter: true})
	sum := must[jetstream.Stream](t)(s.clients[0].Stream(t.Context(), "SUM"))
	for i, leader := range []int{0, 1, 0} {
		s.moveLeaderTo("SUM", leader)
		must[*jetstream.PubAck](t)(s.clients[0].PublishMsg(t.Context(), &nats.Msg{Subject: "hits", Header: nats.Header{"Nats-Incr": {"10"}}}))
		retry(t, "the increment is sourced", func(ctx context.Context) error {
			m, err := sum.GetMsg(ctx, uint64(i+1))
			if want := fmt.Sprintf(`{"val":"%d"}`, 10*(i+1)); err == nil && string(m.Data) != want {
				t.Fatalf("under N%d the counter is %s, want %s", leader+1, m.Data, want)
			}
			return err
		})
	}
}

package jetstream_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// createFailingConsumer creates the stream S, and the consumer C with one attempt for each message.
func (s *jsCluster) createFailingConsumer() {
	config := jetstream.StreamConfig{Name: "S", Replicas: len(s.servers)}
	retry(s.t, "S is created", func(ctx context.Context) error { return errOf(s.clients[0].CreateStream(ctx, config)) })
	retry(s.t, "C is created", func(ctx context.Context) error {
		return errOf(s.clients[0].CreateConsumer(ctx, "S", jetstream.ConsumerConfig{Durable: "C", MaxDeliver: 1, AckWait: time.Hour}))
	})
}

// answerNext answers the next delivery of C, which must have the given sequence.
func (s *jsCluster) answerNext(seq uint64, body string) {
	s.t.Helper()
	m := harness.Request(s.t, s.conns[0], "$JS.API.CONSUMER.MSG.NEXT.S.C", "1")
	if meta, err := m.Metadata(); err != nil || meta.Sequence.Stream != seq {
		s.t.Fatalf("got %s, want message %d: %v", m.Reply, seq, err)
	}
	harness.Request(s.t, s.conns[0], m.Reply, body)
}

// publishAndAnswer publishes a message for each answer, and returns the sequences of those that have failed.
func (s *jsCluster) publishAndAnswer(answers ...string) (failed []uint64) {
	s.t.Helper()
	for _, body := range answers {
		seq := must[*jetstream.PubAck](s.t)(s.clients[0].Publish(s.t.Context(), "S", nil)).Sequence
		s.answerNext(seq, body)
		if body != "+ACK" {
			failed = append(failed, seq)
		}
	}
	return failed
}

func (s *jsCluster) askAboutFailed(name, body string, into any) error {
	m, err := s.conns[0].Request(api.Prefix+name+"S.C", []byte(body), time.Second)
	if err != nil {
		return err
	}
	var r api.Response
	if err := json.Unmarshal(m.Data, &r); err != nil || r.Error == nil {
		return json.Unmarshal(m.Data, into)
	}
	return r.Error
}

// expectRepair checks the list of failed messages, and retries them.
func (s *jsCluster) expectRepair(want []uint64) {
	s.t.Helper()
	var list api.FailedResponse
	s.await("the list", func() error { return s.askAboutFailed(api.FailedPrefix, "", &list) })
	var got []uint64
	for _, m := range list.Failed {
		got = append(got, m.Seq)
	}
	if !slices.Equal(got, want) || list.UnknownUpTo != 0 {
		s.t.Fatalf("the list has %v, and is unknown up to %d; want %v", got, list.UnknownUpTo, want)
	}
	s.await("the retry", func() error { return s.askAboutFailed(api.RetryPrefix, `{"all":true}`, new(api.RetryResponse)) })
	for _, seq := range want {
		s.answerNext(seq, "+ACK")
	}
	var rest api.FailedResponse
	if err := s.askAboutFailed(api.FailedPrefix, "", &rest); err != nil || rest.Total != 0 {
		s.t.Errorf("%d messages are left: %v", rest.Total, err)
	}
}

// The consumers of the last release begin with the failed messages that it has known. In a cluster, the list also gets
// those that fail during the upgrade, under leaders of both releases, and a retry waits for its end. [J-183] [JC-115]
func TestUpgradeKeepsFailedMessages(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			t.Parallel()
			s := releaseCluster(t, t.TempDir(), size)
			s.startAllWith(harness.StartLastRelease)
			s.createFailingConsumer()
			failed := s.publishAndAnswer("-NAK", "+ACK", "+TERM", "+ACK")
			for i := range s.servers {
				s.stop(i)
				s.start(i)
				s.awaitAllHealthy()
				for j := 0; j < size && size > 1; j++ {
					s.moveLeaderTo("S", j)
					failed = append(failed, s.publishAndAnswer("+TERM", "+ACK", "-NAK")...)
					if j <= i && i < size-1 && s.askAboutFailed(api.RetryPrefix, `{"all":true}`, new(api.RetryResponse)) == nil {
						t.Fatal("a retry is accepted beside a server of the last release")
					}
				}
			}
			s.expectRepair(failed)
		})
	}
}

// A backup has the failed messages, and nats-server restores it too. [J-183]
func TestBackupKeepsFailedMessages(t *testing.T) {
	t.Parallel()
	s := releaseCluster(t, t.TempDir(), 1)
	s.start(0)
	s.createFailingConsumer()
	failed := s.publishAndAnswer("-NAK", "+ACK", "+TERM", "+ACK")
	about, chunks := backup(t, s.conns[0], "S")
	check(t, s.clients[0].DeleteStream(t.Context(), "S"))
	restore(t, s.conns[0], "S", about, chunks)
	s.expectRepair(failed)

	ctx, js := open(t, harness.StartNATSServer(t, harness.CurrentNATS, withStreams(t)))
	restore(t, js.Conn(), "S", about, chunks)
	if info := must[jetstream.Consumer](t)(js.Consumer(ctx, "S", "C")).CachedInfo(); info.Delivered.Stream != 4 || info.NumAckPending != 0 {
		t.Errorf("the restored consumer is %+v", info)
	}
}

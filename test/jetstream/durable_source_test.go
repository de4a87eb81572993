package jetstream_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Mirrors and sources with a durable consumer acknowledge what they have stored. An origin with interest or work queue
// retention removes messages only then, so none is missed while they are away. [J-93] [J-106]
func TestSourcingByDurableConsumers(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	origin := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{
		Name: "ORIGIN", Subjects: []string{"o.>"}, Retention: jetstream.InterestPolicy,
	}))
	consumer := func(name string) *jetstream.StreamSource {
		cfg := jetstream.ConsumerConfig{
			Durable: name, DeliverSubject: "deliver." + name, AckPolicy: jetstream.AckFlowControlPolicy, IdleHeartbeat: time.Second,
		}
		if _, err := origin.CreateOrUpdatePushConsumer(ctx, cfg); err != nil {
			t.Fatal(err)
		}
		return &jetstream.StreamSource{
			Name: "ORIGIN", Consumer: &jetstream.StreamConsumerSource{Name: name, DeliverSubject: "deliver." + name},
		}
	}
	sourcing, mirroring := consumer("S"), consumer("M")
	sent := 0
	publishes := func(n int) {
		for range n {
			must[jetstream.PubAckFuture](t)(js.PublishAsync(fmt.Sprintf("o.%d", sent), fmt.Append(nil, sent)))
			sent++
		}
		<-js.PublishAsyncComplete()
	}
	publishes(10)
	mirror := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "MIRROR", Mirror: mirroring}))
	config := jetstream.StreamConfig{Name: "COPY", Sources: []*jetstream.StreamSource{sourcing}}
	sourced := must[jetstream.Stream](t)(js.CreateStream(ctx, config))
	publishes(2500) // more than max_ack_pending
	awaitSourced(ctx, t, mirror, "o", sent)
	awaitSourced(ctx, t, sourced, "o", sent)
	empty := func() bool { return must[*jetstream.StreamInfo](t)(origin.Info(ctx)).State.Msgs == 0 }
	harness.WaitUntil(t, "the origin removes what is sourced", empty)

	config.Sources = nil
	config.Subjects = []string{"elsewhere"}
	must[jetstream.Stream](t)(js.UpdateStream(ctx, config))
	publishes(20)
	awaitSourced(ctx, t, mirror, "o", sent)
	if n := must[*jetstream.StreamInfo](t)(origin.Info(ctx)).State.Msgs; n != 20 {
		t.Errorf("%d messages are kept for the sourcing stream that is away, want 20", n)
	}
	config.Sources = []*jetstream.StreamSource{sourcing}
	must[jetstream.Stream](t)(js.UpdateStream(ctx, config))
	awaitSourced(ctx, t, sourced, "o", sent)
	harness.WaitUntil(t, "the origin lets go of the rest", empty)
}

// Stream info reports a consumer that is unsuitable for sourcing. [J-106]
func TestSourceReportsUnsuitableConsumer(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORIGIN"}))
	must[jetstream.PushConsumer](t)(js.CreatePushConsumer(ctx, "ORIGIN", jetstream.ConsumerConfig{
		Durable: "C", DeliverSubject: "deliver", AckPolicy: jetstream.AckExplicitPolicy,
	}))
	archive := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "COPY", Sources: []*jetstream.StreamSource{
		{Name: "ORIGIN", Consumer: &jetstream.StreamConsumerSource{Name: "C", DeliverSubject: "deliver"}},
	}}))
	harness.WaitUntil(t, "the info says why nothing is sourced", func() bool {
		err := must[*jetstream.StreamInfo](t)(archive.Info(ctx)).Sources[0].Error
		return err != nil && err.ErrorCode == 10217
	})
}

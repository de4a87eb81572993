package jetstream_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Acknowledgements have two forms, of which the longer one names the domain and
// the account. A server uses the one that it is configured for, and understands
// both. [J-36] [J-110]
func TestAckForms(t *testing.T) {
	const hashOfG = "szMpdrwD" // as in nats-server
	for _, form := range []struct{ config, domain, prefix, other string }{
		{"", "", "$JS.ACK.S.c.", "$JS.ACK._." + hashOfG + ".S.c."},
		{"", "hub", "$JS.ACK.S.c.", "$JS.ACK.hub." + hashOfG + ".S.c."},
		{"feature_flags { js_ack_fc_v2: true }", "", "$JS.ACK._." + hashOfG + ".S.c.", "$JS.ACK.S.c."},
		{"feature_flags { js_ack_fc_v2: true }", "hub", "$JS.ACK.hub." + hashOfG + ".S.c.", "$JS.ACK.S.c."},
	} {
		srv := harness.StartEmbedded(t, fmt.Sprintf("%s\njetstream { store_dir: %q, domain: %q }", form.config, t.TempDir(), form.domain))
		ctx, js := open(t, srv)
		s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}))
		c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c", AckPolicy: jetstream.AckExplicitPolicy}))
		for range 2 {
			must[*jetstream.PubAck](t)(js.Publish(ctx, "s", nil))
		}
		list := fetch(t, c, 2)
		numbers, ok := strings.CutPrefix(list[0].Reply(), form.prefix)
		if !ok || !strings.HasPrefix(numbers, "1.1.1.") {
			t.Errorf("%+v: the message is to be acknowledged on %s", form, list[0].Reply())
		}
		must[*nats.Msg](t)(js.Conn().Request(form.other+numbers, nil, timeout))
		check(t, list[1].DoubleAck(ctx))
		if i := must[*jetstream.ConsumerInfo](t)(c.Info(ctx)); i.AckFloor.Stream != 2 || i.NumAckPending != 0 {
			t.Errorf("%+v: after both were acknowledged: %+v", form, i)
		}
		triggerFlowControl(t, js.Conn(), strings.Replace(strings.TrimSuffix(form.prefix, "c."), "ACK", "FC", 1))
	}
}

// With ack all, terminating a message also terminates the earlier ones, and an interest stream removes them. [J-43]
// [J-44]
func TestTermEndsAll(t *testing.T) {
	ctx, js := open(t, harness.StartEmbedded(t, withStreams(t)))
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Retention: jetstream.InterestPolicy}))
	c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c", AckPolicy: jetstream.AckAllPolicy}))
	for range 4 {
		must[*jetstream.PubAck](t)(js.Publish(ctx, "s", nil))
	}
	third := fetch(t, c, 4)[2]
	must[*nats.Msg](t)(js.Conn().Request(third.Reply(), []byte("+TERM"), timeout))
	if i := must[*jetstream.ConsumerInfo](t)(c.Info(ctx)); i.AckFloor.Stream != 3 || i.NumAckPending != 1 {
		t.Errorf("the consumer is at %+v", i)
	}
	if i := must[*jetstream.StreamInfo](t)(s.Info(ctx)); i.State.Msgs != 1 || i.State.FirstSeq != 4 {
		t.Errorf("the stream has %+v", i.State)
	}
}

// triggerFlowControl makes a push consumer send a flow control request.
func triggerFlowControl(t *testing.T, nc *nats.Conn, prefix string) {
	t.Helper()
	js := must[nats.JetStreamContext](t)(nc.JetStream())
	sub := harness.Subscribe(t, nc, "deliver")
	must[*nats.ConsumerInfo](t)(js.AddConsumer("S", &nats.ConsumerConfig{
		Name: "f", DeliverSubject: "deliver", FlowControl: true, Heartbeat: timeout, AckPolicy: nats.AckNonePolicy,
	}))
	for range 3 {
		must[*nats.PubAck](t)(js.Publish("s", make([]byte, 700<<10)))
	}
	for {
		m := harness.Next(t, sub)
		if m.Header.Get("Status") != "100" {
			continue
		}
		if !strings.HasPrefix(m.Reply, prefix+"f.") {
			t.Errorf("flow control asks on %s, want %s", m.Reply, prefix)
		}
		return
	}
}

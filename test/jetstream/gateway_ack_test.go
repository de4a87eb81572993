package jetstream_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// While a consumer is new, another cluster responds to its deliveries through a mapped reply. An
// acknowledgement from an importing account still finds the import. [G-35]
func TestImportedAckCrossesAGateway(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const config = `server_name: %[1]s, %[2]s, system_account: SYS
		gateway { name: %[1]s, listen: "127.0.0.1:%[3]d", gateways: [{name: NEAR, url: "nats://127.0.0.1:%[4]d"}] }
		accounts {
			A { %[5]s users: [{user: a, password: p}], exports: [{service: "$JS.API.>", response_type: stream}, {service: "$JS.ACK.>"}] }
			B { users: [{user: b, password: p}], imports: [{service: {account: A, subject: "$JS.API.>"}, to: "A.API.>"}, {service: {account: A, subject: "$JS.ACK.>"}}] }
			SYS {}
		}`
		port := harness.FreePort(t)
		near := harness.StartEmbedded(t,
			fmt.Sprintf(config, "NEAR", fmt.Sprintf("jetstream { store_dir: %q, cluster_size: 1 }", t.TempDir()), port, port, "jetstream: enabled,"))
		far := harness.StartEmbedded(t, fmt.Sprintf(config, "FAR", "jetstream: disabled", -1, port, ""))
		owner, reader := harness.Connect(t, near, nats.UserInfo("a", "p")), harness.Connect(t, far, nats.UserInfo("b", "p"))
		js := must[nats.JetStreamContext](t)(owner.JetStream())
		eventually(t, "a stream", func() (*nats.StreamInfo, error) { return js.AddStream(&nats.StreamConfig{Name: "S"}) })
		must[*nats.PubAck](t)(js.Publish("S", nil))
		harness.AwaitDelivery(t, owner, harness.Connect(t, far, nats.UserInfo("a", "p")), "linked")

		must[*nats.ConsumerInfo](t)(js.AddConsumer("S", &nats.ConsumerConfig{Durable: "C", AckPolicy: nats.AckExplicitPolicy}))
		m := eventually(t, "a delivery", func() (*nats.Msg, error) { return reader.Request("A.API.CONSUMER.MSG.NEXT.S.C", nil, timeout/10) })
		harness.Request(t, reader, m.Reply, "+ACK")
		if n := must[*nats.ConsumerInfo](t)(js.ConsumerInfo("S", "C")).NumAckPending; n != 0 {
			t.Errorf("%d messages await their acknowledgement", n)
		}
	})
}

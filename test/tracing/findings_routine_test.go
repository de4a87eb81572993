package tracing_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// These applications are well, although they look odd. [I-57]
func TestRoutineHasNoFinding(t *testing.T) {
	runDrills(t, map[string]drill{
		"events that nobody has ever read": {start: func(a *drillApp) { a.announce("scheduler", "lifecycle.changed") }},
		"delayed NAKs": {start: func(a *drillApp) {
			a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
			a.work("invoicer", func(m jetstream.Msg, meta *jetstream.MsgMetadata) {
				if meta.NumDelivered == 1 {
					m.NakWithDelay(3 * time.Second)
				} else {
					m.Ack()
				}
			})
		}},
		"usual 404s": {start: func(a *drillApp) {
			for range 2 {
				a.serve(a.connect("discounts"), "coupons", func(m *nats.Msg) { failIf(m.Data[0] == 0, m, "404") })
			}
			a.call("storefront", "coupons")
		}},
		"a bidder that leaves most requests to others": {start: func(a *drillApp) {
			for name, regions := range map[string]byte{"road": 10, "alpine": 1} {
				testutil.Must(a.connect(name).Subscribe("quotes", func(m *nats.Msg) {
					if m.Data[0] < regions {
						succeed(m)
					}
				}))
			}
			a.call("shipping", "quotes")
		}},
		"a job that runs now and then": {length: 20 * time.Minute, start: func(a *drillApp) {
			a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
			a.every(7*time.Minute, func(int) {
				js := a.jetStream("accounting")
				defer js.Conn().Close()
				for m := range testutil.Must(testutil.Must(js.Consumer(a.ctx, "SALES", "billing")).FetchNoWait(900)).Messages() {
					m.Ack()
				}
				js.Conn().Flush()
			})
		}},
		"a job that catches up and stays for a while": {length: 20 * time.Minute, start: func(a *drillApp) {
			a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
			a.every(90*time.Second, func(int) {
				defer a.work("accounting", acknowledge).Close()
				a.pause(25 * time.Second)
			})
		}},
		"a worker that deletes its consumer when it is done": {start: func(a *drillApp) {
			a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
			js := testutil.Must(jetstream.New(a.work("invoicer", acknowledge)))
			a.onBreak = func() { check(a.t, js.DeleteConsumer(a.ctx, "SALES", "billing")) }
		}},
		"a command of midge that gets no answer": {start: func(a *drillApp) {
			a.call("midge explain --stream", "$JS.hub.API.STREAM.EXPLAIN.S")
		}},
		"a sender that works in bursts": {length: 5 * time.Minute, start: func(a *drillApp) {
			a.listen(a.connect("index"), "export")
			nc := a.connect("exporter")
			a.every(drillPace, func(n int) {
				if n%130 < 40 {
					nc.Publish("export", nil)
				}
			})
		}},
		"races for a key": {start: func(a *drillApp) {
			kv := testutil.Must(a.jetStream("cart").CreateKeyValue(a.ctx, jetstream.KeyValueConfig{Bucket: "stock"}))
			a.every(time.Second, func(n int) {
				kv.Get(a.ctx, fmt.Sprint("item.", n))
				kv.Create(a.ctx, "lock", nil)
			})
		}},
		"a limit that removes what is done": {start: func(a *drillApp) {
			a.shop(jetstream.StreamConfig{MaxMsgs: 30}, jetstream.ConsumerConfig{})
			a.work("invoicer", acknowledge)
		}},
		"retried publishes": {start: func(a *drillApp) {
			js := a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
			a.work("invoicer", acknowledge)
			a.every(drillPace, func(n int) { js.Publish(a.ctx, "orders.paid", nil, jetstream.WithMsgID(fmt.Sprint(n*9/10))) })
		}},
		"one mistyped request": {start: func(a *drillApp) {
			a.onBreak = func() { a.connect("cli").Request("prcies", nil, time.Second) }
		}},
		"a sender that moves to another server": {start: func(a *drillApp) {
			a.listen(a.connect("mailer"), "invoices")
			before, after := a.connect("backoffice-1"), a.connect("backoffice-2")
			a.every(drillPace, func(n int) { map[bool]*nats.Conn{true: before, false: after}[n < 200].Publish("invoices", nil) })
		}},
	})
}

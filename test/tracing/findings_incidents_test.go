package tracing_test

// Each incident has one finding, which names its cause. [I-57]

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// restartable has a client that leaves for the time of the incident.
func (a *drillApp) restartable(start func() *nats.Conn) {
	nc := start()
	a.onBreak, a.onMend = nc.Close, func() { start() }
}

// pricing has three instances of a service, of which the last is the bad one, and a caller.
func (a *drillApp) pricing(handle func(m *nats.Msg, isBad bool)) {
	for _, pod := range []string{"b4k7m", "h9q2t", "x2w8z"} {
		a.serve(a.connect("pricing-7d9f8b6c5d-"+pod), "prices", func(m *nats.Msg) { handle(m, pod == "x2w8z") })
	}
	a.call("storefront", "prices")
}

func TestIncidentsOfServices(t *testing.T) {
	runDrills(t, map[string]drill{
		"one instance fails": {
			start: func(a *drillApp) {
				a.pricing(func(m *nats.Msg, isBad bool) { failIf(isBad && a.isTroubled.Load(), m, "500") })
			},
			want: `A errors: pricing-7d9f8b6c5d-x2w8z \(cid \d+ on N\d\) answered \d+ of \d+ requests on prices with error 500; the others, 0 of \d+\.`,
		},
		"one instance hangs": {
			start: func(a *drillApp) {
				a.pricing(func(m *nats.Msg, isBad bool) {
					if !isBad || !a.isTroubled.Load() {
						succeed(m)
					}
				})
			},
			want: `A no_response: pricing-7d9f8b6c5d-x2w8z .* did not respond to .*; the others, 0 of \d+\.`,
		},
		"404s surge, and do not become usual": {
			start: func(a *drillApp) {
				a.pricing(func(m *nats.Msg, _ bool) { failIf((m.Data[0] == 0) != a.isTroubled.Load(), m, "404") })
			},
			want:   `A rejected: pricing-\* answered \d+ of \d+ requests on prices with error 404, and [\d.]+% before\.`,
			length: 20 * time.Minute,
		},
		"all instances are slow": {
			start: func(a *drillApp) {
				a.pricing(func(m *nats.Msg, _ bool) {
					if a.isTroubled.Load() {
						a.pause(400 * time.Millisecond)
					}
					succeed(m)
				})
			},
			want: `A slow: pricing-\* takes 4\d\dms on prices, and .* before \(median\)\.`,
		},
		"a service stops, and the one that calls it fails": {
			start: func(a *drillApp) {
				a.restartable(func() *nats.Conn { return a.serve(a.connect("geocoder"), "address", succeed) })
				nc := a.connect("shipping")
				a.serve(nc, "rates", func(m *nats.Msg) {
					_, err := nc.Request("address", nil, time.Second)
					failIf(err != nil, m, "502")
				})
				a.call("storefront", "rates")
			},
			want: `A no_response: \d+ of \d+ requests from shipping on address got no responders, since geocoder has left\.`,
		},
		"responses are denied": {
			start: func(a *drillApp) {
				a.serve(a.connectAs("limited", "scorer"), "fraud", succeed)
				a.call("storefront", "fraud")
			},
			permissions: `publish: {allow: fraud}`,
			want:        `A denied: The permissions of scorer \(user limited\) have denied [\d,]+ of its responses\.`,
		},
		"an imported service fails": {
			start: func(a *drillApp) {
				a.serve(a.connectAs("b", "assessor"), "tax", func(m *nats.Msg) { failIf(a.isTroubled.Load(), m, "500") })
				a.call("storefront", "tax")
			},
			want: `A errors: .* from storefront on tax got error 500\.\nB errors: assessor answered .*`,
		},
	})
}

func TestIncidentsOfEvents(t *testing.T) {
	runDrills(t, map[string]drill{
		"a subject is misspelled": {
			start: func(a *drillApp) {
				a.listen(a.connect("mailer"), "invoice.created")
				nc := a.connect("backoffice")
				a.every(drillPace, func(int) { nc.Publish(a.choose("invoice.created", "invoice.crated"), nil) })
			},
			want:   `A stopped: backoffice now sends on invoice.crated, which nobody reads, and no longer on invoice.created\.`,
			length: 5 * time.Minute,
		},
		"the reader of many tenants leaves": {
			start: func(a *drillApp) {
				a.restartable(func() *nats.Conn { return a.listen(a.connect("counter"), "views.*") })
				nc := a.connect("storefront")
				a.every(drillPace/2, func(n int) { nc.Publish("views."+tenant(n%12), nil) })
			},
			want:   `A unread: .* from storefront on views.\S+ reached nobody, since counter has left; likewise on .*`,
			length: 5 * time.Minute,
		},
		"a sender stops, and so does the next": {
			start: func(a *drillApp) {
				source, relay := a.connect("scanner"), a.connect("relay")
				testutil.Must(relay.Subscribe("scans", func(*nats.Msg) { relay.Publish("stock", nil) }))
				a.listen(a.connect("shelf"), "stock")
				a.every(drillPace, func(int) {
					if !a.isTroubled.Load() {
						source.Publish("scans", nil)
					}
				})
			},
			want: `A stopped: scanner has stopped sending on scans for .*, and is still connected\.`,
		},
		"a reload removes a subscription": {
			start: func(a *drillApp) {
				nc := a.listen(a.connectAs("limited", "indexer"), "catalog")
				a.announce("backoffice", "catalog")
				a.onMend = func() { a.listen(nc, "catalog") }
			},
			permissions: `subscribe: {allow: catalogue}`,
			want:        `A denied: The permissions of indexer \(user limited\) have denied it a subscription to catalog\.`,
			length:      2 * time.Minute,
		},
		"a publish is denied": {
			start: func(a *drillApp) {
				a.listen(a.connect("indexer"), "catalog")
				nc := a.connectAs("limited", "backoffice")
				a.every(drillPace, func(int) { nc.Publish("catalog", nil) })
			},
			permissions: `publish: {deny: catalog}`,
			want:        `A denied: The permissions of backoffice \(user limited\) have denied \d+ messages on catalog\.`,
		},
	})
}

func TestIncidentsOfConsumers(t *testing.T) {
	slowly := func(a *drillApp) func(jetstream.Msg, *jetstream.MsgMetadata) {
		return func(m jetstream.Msg, _ *jetstream.MsgMetadata) {
			if a.isTroubled.Load() {
				a.pause(2 * time.Second)
			}
			m.Ack()
		}
	}
	runDrills(t, map[string]drill{
		"the workers hang": {
			start: func(a *drillApp) {
				a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{AckWait: 10 * time.Second})
				a.work("invoicer", func(m jetstream.Msg, _ *jetstream.MsgMetadata) {
					for a.isTroubled.Load() && a.pause(drillPace) {
					}
					m.Ack()
				})
			},
			want: `A stuck: SALES > billing has stopped with \d+ messages to do: invoicer is connected, but has acknowledged nothing for .*`,
		},
		"delayed NAKs fill max_ack_pending": {
			start: func(a *drillApp) {
				a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{MaxAckPending: 10})
				a.work("invoicer", func(m jetstream.Msg, _ *jetstream.MsgMetadata) {
					if a.isTroubled.Load() {
						m.NakWithDelay(flows.Step)
					} else {
						m.Ack()
					}
				})
			},
			want: `A stuck: SALES > billing has stopped with \d+ messages to do: invoicer refuses what it gets with NAK\.`,
		},
		"the worker has gone": {
			start: func(a *drillApp) {
				a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{AckWait: 5 * time.Second})
				a.restartable(func() *nats.Conn { return a.work("invoicer", acknowledge) })
			},
			want:   `A stuck: SALES > billing has stopped with [\d,]+ messages to do: invoicer has left, .*`,
			length: 10 * time.Minute,
		},
		"the consumer is deleted, and the library stops pulling": {
			start: func(a *drillApp) {
				js := a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
				a.work("invoicer", acknowledge)
				a.onBreak = func() { check(a.t, js.DeleteConsumer(a.ctx, "SALES", "billing")) }
				a.onMend = func() {
					testutil.Must(js.CreateConsumer(a.ctx, "SALES", jetstream.ConsumerConfig{Durable: "billing", DeliverPolicy: jetstream.DeliverNewPolicy}))
					a.work("invoicer", acknowledge)
				}
			},
			want:   `A no_consumer: SALES > billing was deleted while invoicer was working on it\.`,
			length: 5 * time.Minute,
		},
		"the worker is slow": {
			start: func(a *drillApp) {
				a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
				a.work("invoicer", slowly(a))
			},
			want: `A slow: invoicer takes .* on SALES > billing, and .* before \(median\)\.`,
		},
		"the consumer is deleted": {
			start: func(a *drillApp) {
				js := a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
				consumer := testutil.Must(a.jetStream("invoicer").Consumer(a.ctx, "SALES", "billing"))
				a.every(time.Second, func(int) {
					if batch, err := consumer.FetchNoWait(500); err == nil {
						for m := range batch.Messages() {
							m.Ack()
						}
					}
				})
				a.onBreak = func() { js.DeleteConsumer(a.ctx, "SALES", "billing") }
				a.onMend = func() { js.CreateConsumer(a.ctx, "SALES", jetstream.ConsumerConfig{Durable: "billing"}) }
			},
			want: `A no_consumer: invoicer \(user a\) pulls from SALES > billing, which does not exist\.`,
		},
		"messages are given up": {
			start: func(a *drillApp) {
				a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{MaxDeliver: 3})
				a.work("invoicer", func(m jetstream.Msg, meta *jetstream.MsgMetadata) {
					if a.isTroubled.Load() && meta.Sequence.Stream%5 == 0 {
						m.Nak()
					} else {
						m.Ack()
					}
				})
			},
			want:      `A given_up: SALES > billing has given up 2\d messages at max_deliver\.`,
			losesWork: true,
		},
		"ack_wait is too short": {
			start: func(a *drillApp) {
				js := a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
				a.work("invoicer", func(m jetstream.Msg, _ *jetstream.MsgMetadata) {
					a.loops.Go(func() {
						a.pause(1800 * time.Millisecond)
						m.Ack()
					})
				})
				setAckWait := func(d time.Duration) func() {
					return func() { js.UpdateConsumer(a.ctx, "SALES", jetstream.ConsumerConfig{Durable: "billing", AckWait: d}) }
				}
				a.onBreak, a.onMend = setAckWait(time.Second), setAckWait(time.Minute)
			},
			want: `A retries: invoicer acknowledges SALES > billing too late: .* but ack_wait is 1s, .*`,
		},
		"a limit removes what is unread": {
			start: func(a *drillApp) {
				a.shop(jetstream.StreamConfig{MaxMsgs: 12}, jetstream.ConsumerConfig{})
				a.work("invoicer", slowly(a))
			},
			want:      `A removed: The limit max_msgs of SALES has removed \d+ messages that the consumer billing had not had\.`,
			losesWork: true,
		},
	})
}

func TestIncidentsOfLimits(t *testing.T) {
	runDrills(t, map[string]drill{
		"a stream is full": {
			start: func(a *drillApp) {
				js := a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
				a.work("invoicer", acknowledge)
				limit := func(n int64) func() {
					config := jetstream.StreamConfig{Name: "SALES", Subjects: []string{"orders.>"}, MaxMsgs: n, Discard: jetstream.DiscardNew}
					return func() { testutil.Must(js.UpdateStream(a.ctx, config)) }
				}
				a.onBreak, a.onMend = limit(100), limit(-1)
			},
			want: `A limit: SALES is at a limit, and has refused \d+ messages from checkout: .* max_msgs is 100, .*`,
		},
		"a stream has too many consumers": {
			start: func(a *drillApp) {
				js := a.jetStream("dashboard")
				testutil.Must(js.CreateStream(a.ctx, jetstream.StreamConfig{Name: "HISTORY", MaxConsumers: 2}))
				a.every(2*time.Second, func(n int) {
					if a.isTroubled.Load() {
						js.CreateConsumer(a.ctx, "HISTORY", jetstream.ConsumerConfig{Durable: fmt.Sprint("view", n)})
					}
				})
			},
			want: `A limit: A limit has refused \d+ requests from dashboard \(user a\) for HISTORY: maximum consumers limit reached\.`,
		},
		"all messages have one id": {
			start: func(a *drillApp) {
				js := a.shop(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
				a.work("invoicer", acknowledge)
				a.every(drillPace/2, func(n int) { js.Publish(a.ctx, "orders.paid", nil, jetstream.WithMsgID(a.choose(fmt.Sprint(n), "o-"))) })
			},
			want: `A duplicates: \d+ of \d+ messages from checkout on orders.\S+ were discarded as duplicates, and none before\.`,
		},
		"an account has too many connections": {
			start: func(a *drillApp) {
				a.every(time.Second, func(int) {
					if a.isTroubled.Load() {
						if nc, err := harness.Dial(a.servers[0], nats.UserInfo("a", "a"), nats.Name("leaky")); err == nil {
							a.t.Cleanup(nc.Close)
						}
					}
				})
			},
			want: `A limit: The account is at its limit of connections, and has refused leaky \(user a\) \d+ times\.`,
		},
	})
}

func TestIncidentsOfConnections(t *testing.T) {
	// during repeats a step for the time of the incident.
	during := func(step func(a *drillApp)) func(*drillApp) {
		return func(a *drillApp) {
			a.every(2*time.Second, func(int) {
				if a.isTroubled.Load() {
					step(a)
				}
			})
		}
	}
	runDrills(t, map[string]drill{
		"a password is wrong": {
			start: during(func(a *drillApp) { harness.Dial(a.servers[1], nats.UserInfo("a", "outdated"), nats.Name("exporter")) }),
			want:  `login: \d+ logins of exporter \(user a\) were refused\.`,
		},
		"two devices have one id": {
			start: during(func(a *drillApp) {
				harness.ConnectMQTT(a.t, a.servers[1], harness.MQTTOptions{ID: "hall", User: "a", Password: "a"})
			}),
			want: `A client_id: MQTT devices with the same id hall have taken it from each other \d+ times\.`,
		},
		"a message is too large": {
			start: during(func(a *drillApp) {
				w := harness.OpenWire(a.t, a.servers[1])
				w.Send(a.t, `CONNECT {"name":"camera","user":"a","pass":"a"}`+"\r\nPUB frames 100000\r\n")
				w.ReadUntilClosed(a.t)
			}),
			want: `A max_payload: camera \(user a\) has sent a message larger than max_payload \d+ times, and was closed for it\.`,
		},
	})
}

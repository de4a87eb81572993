package main

// Workloads with parallel work in them: each client has a connection of its own.

import (
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// Numbers of clients.
const (
	parallelClients = 16
	parallelStreams = 50
	parallelDevices = 200
)

var parallelWorkloads = []workload{
	{"many-pairs", "16 publishers, each to its own subscriber", 8_000_000, oneServer, pubSubWorkload(parallelClients, 1, 128)},
	{"many-to-many", "16 publishers on 1,000 subjects, all to the same 16 subscribers", 16_000_000, oneServer, measureManyToMany},
	{"many-routed", "as many-pairs across a route", 6_000_000, route, pubSubWorkload(parallelClients, 1, 128)},
	{"many-to-nobody", "16 publishers on 1,000 subjects, nobody listens", 12_000_000, oneServer, measureManyToNobody},
	{"many-subs", "16 clients subscribe, get a message and unsubscribe", 400_000, oneServer, measureSubscriptionChurn},
	{"many-subs-routed", "as many-subs, and another server learns of each", 400_000, route, measureSubscriptionChurn},
	{"many-imports", "16 clients with 16 requests in flight each, through a service import", 320_000, oneServerWithImport, measureImportedRequests},
	{"many-devices", "200 MQTT devices with 10 messages of QoS 0 in flight each", 600_000, oneMQTTServer(syncPeriodically), manyDevicesWorkload(0, 10)},
	{"many-devices-qos1", "200 MQTT devices with a message of QoS 1 in flight each", 30_000, oneMQTTServer(syncPeriodically), manyDevicesWorkload(1, 1)},

	{"many-r1", "50 streams, one waiting publisher each", 80_000, oneJetStreamServer(syncPeriodically), waitingPublishers.measure},
	{"many-r1-consumed", "as many-r1, with a consumer for each", 40_000, oneJetStreamServer(syncPeriodically), consumedStreams.measure},
	{"many-r1-1k", "50 streams, 63 messages of 1 KiB in flight for each", 400_000, oneJetStreamServer(syncPeriodically), busyPublishers.measure},
	{"many-r1-durable", "as many-r1 with every ack on disk", 50_000, oneJetStreamServer(syncAlways), waitingPublishers.measure},
	{"many-r3", "as many-r1 with three replicas", 25_000, jetStreamCluster(syncPeriodically), waitingPublishers.measure},
	{"many-r3-consumed", "as many-r1-consumed with three replicas", 12_000, jetStreamCluster(syncPeriodically), consumedStreams.measure},
	{"many-r3-1k", "as many-r1-1k with three replicas", 80_000, jetStreamCluster(syncPeriodically), busyPublishers.measure},
	{"many-r3-durable", "as many-r1-durable with three replicas", 20_000, jetStreamCluster(syncAlways), waitingPublishers.measure},
}

// dialMany returns n connections to the publishers' server, each with the given subscription, if any.
func (e *benchEnv) dialMany(n int, subject ...string) ([]*conn, error) {
	conns := make([]*conn, n)
	return conns, repeat(n, func(i int) (err error) {
		conns[i], err = e.dial(e.entryServer, subject...)
		return err
	})
}

// cycleOfPublishes returns one publish to each of 1,000 subjects, or of n if that is less, and their number.
func cycleOfPublishes(n int) (operations string, count int) {
	var text strings.Builder
	count = min(max(n, 1), 1000)
	for i := range count {
		text.WriteString(pubLine(fmt.Sprintf("perf.%03d", i), len(payload)))
	}
	return text.String(), count
}

// measureManyToMany counts deliveries. All publishers compete for each subscriber's connection.
func measureManyToMany(e *benchEnv, n int) (metricValues, error) {
	const pairs = parallelClients * parallelClients
	subs, err := e.dialMany(parallelClients, "perf.*")
	if err != nil {
		return nil, err
	}
	pubs, err := e.dialMany(parallelClients)
	if err != nil {
		return nil, err
	}
	cycle, length := cycleOfPublishes(n / pairs)
	cycles := max(1, n/pairs/length)
	var tasks []func() error
	for i := range parallelClients {
		expected := newExpectedBytesCounter(cycle[:len(cycle)/length], parallelClients*cycles*length)
		tasks = append(tasks, func() error { return subs[i].discardBytes(expected) }, func() error { return pubs[i].writeRepeated(cycle, cycles) })
	}
	return e.measureTasks(pairs*cycles*length, tasks...)
}

func measureManyToNobody(e *benchEnv, n int) (metricValues, error) {
	pubs, err := e.dialMany(parallelClients)
	if err != nil {
		return nil, err
	}
	cycle, length := cycleOfPublishes(n / parallelClients)
	cycles := max(1, n/parallelClients/length)
	return e.measureTasks(parallelClients*cycles*length, newWorkerTasks(parallelClients, 1, func(client, _ int) error {
		if err := pubs[client].writeRepeated(cycle, cycles); err != nil {
			return err
		}
		return pubs[client].send("")
	})...)
}

// measureSubscriptionChurn counts subscriptions. Each has a new subject, as with clients that make an inbox for each
// request.
func measureSubscriptionChurn(e *benchEnv, n int) (metricValues, error) {
	const inFlight = 16
	clients, err := e.dialMany(parallelClients)
	if err != nil {
		return nil, err
	}
	if err := e.awaitInterestEverywhere(); err != nil {
		return nil, err
	}
	return e.measureOperationsOf(inFlight, parallelClients, max(1, n/parallelClients/inFlight), func(client, batch int) error {
		c := clients[client]
		for i := batch * inFlight; i < (batch+1)*inFlight; i++ {
			fmt.Fprintf(&c.queued, "SUB _INBOX.%[1]d.%[2]d %[2]d\r\nPUB _INBOX.%[1]d.%[2]d %[3]d\r\n%[4]s\r\nUNSUB %[2]d\r\n", client, i, len(payload), payload)
		}
		return c.skipMessages(inFlight)
	})
}

// oneServerWithImport has a service in the account of the user "service". Clients without a user import it.
func oneServerWithImport(e *benchEnv) error {
	return e.addSingleServer(`no_auth_user: client
		accounts {
			SERVICE { users: [{user: service, password: x}], exports: [{service: "svc.*"}] }
			CLIENTS { users: [{user: client, password: x}], imports: [{service: {account: SERVICE, subject: "svc.*"}}] }
		}`)
}

// measureImportedRequests gives each client a responder of its own, in another account.
func measureImportedRequests(e *benchEnv, n int) (metricValues, error) {
	const inFlight = 16
	clients := make([]*conn, parallelClients)
	for i := range clients {
		responder, err := dial(e.entryServer.addr, `CONNECT {"verbose":false,"user":"service","pass":"x"}`+"\r\n")
		if err != nil {
			return nil, err
		}
		e.closers = append(e.closers, func() { _ = responder.Close() }) // nothing is left to send
		if err := responder.send(fmt.Sprintf("SUB svc.%d 1\r\n", i)); err != nil {
			return nil, err
		}
		go respond(responder)
		clients[i], err = e.dial(e.entryServer, fmt.Sprintf("_INBOX.%d.*", i))
		if err != nil {
			return nil, err
		}
	}
	return e.measureOperationsOf(inFlight, parallelClients, max(1, n/parallelClients/inFlight), func(client, batch int) error {
		c := clients[client]
		for i := batch * inFlight; i < (batch+1)*inFlight; i++ {
			fmt.Fprintf(&c.queued, "PUB svc.%[1]d _INBOX.%[1]d.%d %d\r\n%s\r\n", client, i, len(payload), payload)
		}
		return repeat(inFlight, func(int) error {
			m, err := c.next()
			if err == nil && len(m.data) != len(payload) {
				return fmt.Errorf("unexpected response %q", m.data)
			}
			return err
		})
	})
}

// manyDevicesWorkload gives each device a persistent session and a topic, to which it both subscribes and publishes.
func manyDevicesWorkload(qos byte, inFlight int) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		count := min(parallelDevices, n)
		devices, publishes := make([]*device, count), make([][]byte, count)
		if err := repeat(count, func(i int) (err error) {
			topic := fmt.Sprint("devices/", i)
			publishes[i] = encodePublish(topic, qos, 0)
			devices[i], err = e.connectSubscriber(e.entryServer, fmt.Sprint("device-", i), persistentSession, topic, qos)
			return err
		}); err != nil {
			return nil, err
		}
		return e.measureOperationsOf(inFlight, count, max(1, n/count/inFlight), func(worker, batch int) error {
			d := devices[worker]
			for i := range inFlight {
				if qos > 0 {
					setPacketID(publishes[worker], batch*inFlight+i)
				}
				d.queued.Write(publishes[worker])
			}
			return repeat(inFlight*int(1+qos), func(int) error { // messages and their PUBACKs come in any order
				_, err := d.nextPacket()
				return err
			})
		})
	}
}

// streamsLoad is a load on parallelStreams streams. Their publishers and consumers are spread over the servers.
type streamsLoad struct {
	outstanding, size int // of each stream's publishes
	hasConsumers      bool
}

var (
	waitingPublishers = streamsLoad{outstanding: 1, size: 128}
	consumedStreams   = streamsLoad{outstanding: 1, size: 128, hasConsumers: true}
	busyPublishers    = streamsLoad{outstanding: 63, size: 1024}
)

func (l streamsLoad) measure(e *benchEnv, n int) (metricValues, error) {
	streams, err := e.createStreams(min(parallelStreams, n))
	if err != nil {
		return nil, err
	}
	each, data := n/len(streams), strings.Repeat("x", l.size)
	latencies := make([]time.Duration, each*len(streams))
	var tasks []func() error
	for i, s := range streams {
		at, inbox := e.servers[i%len(e.servers)], fmt.Sprint(ackInbox, ".", i)
		pub, err := e.dial(at, inbox)
		if err != nil {
			return nil, err
		}
		line := fmt.Sprintf("PUB %s %s %d\r\n%s\r\n", nameStream(i), inbox, l.size, data)
		tasks = append(tasks, func() error {
			return pub.publishWithAcks(each, l.outstanding, latencies[i*each:], func(int) { pub.queued.WriteString(line) })
		})
		if l.hasConsumers {
			sub, err := e.dialConsumer(at, s, fmt.Sprint("deliver.", i))
			if err != nil {
				return nil, err
			}
			tasks = append(tasks, func() error { return sub.acknowledgeMessages(each) })
		}
	}
	if err := e.awaitInterestEverywhere(); err != nil {
		return nil, err
	}
	f, err := e.measureTasks(len(latencies), tasks...)
	if err == nil {
		f.addLatencies(latencies)
	}
	return f, err
}

// dialConsumer creates a durable push consumer, and returns a connection that gets its messages.
func (e *benchEnv) dialConsumer(at *server, s jetstream.Stream, subject string) (*conn, error) {
	c, err := e.dial(at, subject)
	if err != nil {
		return nil, err
	}
	_, err = s.CreatePushConsumer(e.ctx, jetstream.ConsumerConfig{Durable: "D", DeliverSubject: subject})
	return c, err
}

// acknowledgeMessages reads and acknowledges n messages of a consumer.
func (c *conn) acknowledgeMessages(n int) error {
	return repeat(n, func(int) error {
		m, err := c.next()
		if err == nil {
			fmt.Fprintf(&c.queued, "PUB %s 0\r\n\r\n", m.reply)
		}
		return err
	})
}

// awaitInterestEverywhere waits until each server knows the subscriptions of all others.
func (e *benchEnv) awaitInterestEverywhere() error {
	for _, from := range e.servers {
		for _, to := range e.servers {
			if err := e.awaitInterest(from, to); err != nil {
				return err
			}
		}
	}
	return nil
}

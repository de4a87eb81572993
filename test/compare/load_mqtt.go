package main

// Workloads of MQTT 3.1.1. Those with one server run on Mosquitto too.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// mqttPrefix begins the names of the MQTT workloads, and clusterSuffix ends the names of those that need a cluster.
const (
	mqttPrefix    = "mqtt-"
	clusterSuffix = "-r3"
)

var mqttWorkloads = []workload{
	{"mqtt-qos0", "QoS 0 from one device to another, 5,000 in flight", 500_000, oneMQTTServer(syncPeriodically), mqttPublishWorkload(0, 5000, cleanSession)},
	{"mqtt-qos1-1", "QoS 1 to a clean session, one at a time", 5_000, oneMQTTServer(syncPeriodically), mqttPublishWorkload(1, 1, cleanSession)},
	{"mqtt-qos1-100", "QoS 1 to a clean session, 100 in flight", 50_000, oneMQTTServer(syncPeriodically), mqttPublishWorkload(1, 100, cleanSession)},
	{"mqtt-stored-1", "QoS 1 to a persistent session, one at a time", 5_000, oneMQTTServer(syncPeriodically), mqttPublishWorkload(1, 1, persistentSession)},
	{
		"mqtt-stored-100", "QoS 1 to a persistent session, 100 in flight", 50_000, oneMQTTServer(syncPeriodically),
		mqttPublishWorkload(1, 100, persistentSession),
	},
	{
		"mqtt-stored-100-r3", "as mqtt-stored-100 between two servers of three", 30_000, mqttCluster(syncPeriodically),
		mqttPublishWorkload(1, 100, persistentSession),
	},
	{
		"mqtt-idle", "memory per idle device with a clean session and a subscription of QoS 1", 1000,
		oneMQTTServer(syncPeriodically), idleDevicesWorkload(cleanSession),
	},
	{"mqtt-idle-stored", "as mqtt-idle with persistent sessions", 1000, oneMQTTServer(syncPeriodically), idleDevicesWorkload(persistentSession)},
	{"mqtt-sessions", "create 10,000 persistent sessions with a subscription of QoS 1, 200 at a time; each server's default sync",
		10_000, oneMQTTServer(syncDefault), measureSessionCreation},
	{"mqtt-sessions-r3", "as mqtt-sessions on three servers", 10_000, mqttCluster(syncDefault), measureSessionCreation},
	{"mqtt-disconnect", "end 1,000 clean sessions with a subscription of QoS 1 at once",
		1000, oneMQTTServer(syncPeriodically), withJetStream(measureSessionEnds)},
	{"mqtt-filters", "a persistent session subscribes to 2,000 filters of QoS 0, one at a time", 2000, oneMQTTServer(syncPeriodically), measureFilters},
	{"mqtt-retained", "subscribe by wildcard to one of 100,000 retained messages", 100_000, oneMQTTServer(syncPeriodically), measureRetainedLookup},
}

// midgeOnlyWorkloads do not run on nats-server. It runs a Raft group for each session's consumer, and 10,000 of them on
// each of three servers are too many for a small machine.
var midgeOnlyWorkloads = []string{"mqtt-sessions-r3"}

// jetStreamMQTTWorkloads do not run on Mosquitto, because they read the streams of MQTT.
var jetStreamMQTTWorkloads = []string{"mqtt-disconnect"}

func (w *workload) runsOnMosquitto() bool {
	return strings.HasPrefix(w.name, mqttPrefix) && !strings.HasSuffix(w.name, clusterSuffix) && !slices.Contains(jetStreamMQTTWorkloads, w.name)
}

// mqttPublishWorkload sends messages from one device to another. A message is in flight until the subscriber has it
// and, with QoS 1, until the publisher has its PUBACK. Its latency ends at the subscriber.
func mqttPublishWorkload(qos byte, inFlight int, subscriber sessionKind) workloadFunc {
	const topic = "perf/a"
	return func(e *benchEnv, n int) (metricValues, error) {
		sub, err := e.connectSubscriber(e.exitServer, "sub", subscriber, topic, qos)
		if err != nil {
			return nil, err
		}
		pub, err := e.connectDevice(e.entryServer, "pub", cleanSession)
		if err != nil {
			return nil, err
		}
		if err := e.awaitInterest(e.entryServer, e.exitServer); err != nil {
			return nil, err
		}
		// Messages are timed in groups, because the clock would cost more than a message of QoS 0.
		group := max(1, inFlight/20)
		sent, latencies := make(chan time.Time, inFlight/group-1), make([]time.Duration, 0, n/group+1)
		publish, acked := encodePublish(topic, qos, 0), 0
		send := func() error {
			for i := 0; i < n; {
				for end := min(n, i+group); i < end; i++ {
					if qos > 0 {
						setPacketID(publish, i)
					}
					pub.queued.Write(publish)
				}
				began := time.Now()
				if err := pub.flush(); err != nil {
					return err
				}
				select {
				case sent <- began:
				case <-e.ctx.Done():
					return e.ctx.Err()
				}
				for ; qos > 0 && (i-acked > inFlight-group || (i == n && acked < n)); acked++ {
					if err := pub.expect(mqttPuback); err != nil {
						return err
					}
				}
			}
			return nil
		}
		receive := func() error {
			for i := 0; i < n; i += group {
				if err := repeat(min(group, n-i), func(int) error { return sub.expect(mqttPublish) }); err != nil {
					return err
				}
				arrived := time.Now()
				select {
				case began := <-sent:
					latencies = append(latencies, arrived.Sub(began))
				case <-e.ctx.Done():
					return e.ctx.Err()
				}
			}
			return nil
		}
		f, err := e.measureTasks(n, send, receive)
		if err == nil {
			f.addLatencies(latencies)
		}
		return f, err
	}
}

// connectSubscriber connects a device and subscribes it to a filter.
func (e *benchEnv) connectSubscriber(s *server, id string, kind sessionKind, filter string, qos byte) (*device, error) {
	d, err := e.connectDevice(s, id, kind)
	if err != nil {
		return nil, err
	}
	return d, d.subscribe(filter, qos)
}

// addDevice connects device number i to one of the servers, and subscribes it to a topic of its own with QoS 1.
func (e *benchEnv) addDevice(i int, kind sessionKind) error {
	_, err := e.connectSubscriber(e.servers[i%len(e.servers)], fmt.Sprint("device-", i), kind, fmt.Sprint("devices/", i), 1)
	return err
}

// idleDevicesWorkload measures the memory that n idle devices take.
func idleDevicesWorkload(kind sessionKind) workloadFunc {
	const restEach = time.Millisecond // wait per device, for the server to free its buffers
	return func(e *benchEnv, n int) (metricValues, error) {
		before := e.usage()
		if err := repeat(n, func(i int) error { return e.addDevice(i, kind) }); err != nil {
			return nil, err
		}
		f, err := metricValues{}, e.idle(time.Duration(n)*restEach)
		e.recordMemoryPerItem(f, before, n)
		return f, err
	}
}

// measureSessionCreation creates n persistent sessions, whose devices stay connected.
func measureSessionCreation(e *benchEnv, n int) (metricValues, error) {
	return e.measureSessionStarts(n, persistentSession)
}

func (e *benchEnv) measureSessionStarts(n int, kind sessionKind) (metricValues, error) {
	workers := min(200, n)
	return e.measureOperations(workers, n/workers, func(worker, i int) error { return e.addDevice(i*workers+worker, kind) })
}

// measureSessionEnds closes the connections of n clean sessions, and waits until their consumers have been deleted.
func measureSessionEnds(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	const pollInterval = 10 * time.Millisecond
	if _, err := e.measureSessionStarts(n, cleanSession); err != nil {
		return nil, err
	}
	return e.measureTasks(n, func() error {
		e.closeDevices()
		return retry(e.ctx, pollInterval, func() error {
			s, err := js.Stream(e.ctx, "$MQTT_msgs")
			if err == nil && s.CachedInfo().State.Consumers > 1 { // one is that of awaitMQTT
				return fmt.Errorf("%d consumers are left", s.CachedInfo().State.Consumers)
			}
			return err
		})
	})
}

// measureFilters subscribes a persistent session to n filters, with one SUBSCRIBE for each.
func measureFilters(e *benchEnv, n int) (metricValues, error) {
	d, err := e.connectDevice(e.entryServer, "gateway", persistentSession)
	if err != nil {
		return nil, err
	}
	return e.measureOperations(1, n, func(_, i int) error { return d.subscribe(fmt.Sprint("sensor/", i), 0) })
}

// measureRetainedLookup stores n retained messages. It then subscribes to wildcards that match one each, and waits for
// the SUBACK and the message.
func measureRetainedLookup(e *benchEnv, n int) (metricValues, error) {
	const (
		inFlight         = 100
		filtersPerDevice = 20 // few, because measureFilters is the one that measures large sessions
	)
	d, err := e.connectDevice(e.entryServer, "device", cleanSession)
	if err != nil {
		return nil, err
	}
	for acked, sent := 0, 0; acked < n; acked++ {
		for ; sent < min(n, acked+inFlight); sent++ {
			publish := encodePublish(fmt.Sprintf("site/%d/state", sent), 1, mqttRetain)
			setPacketID(publish, sent)
			d.queued.Write(publish)
		}
		if err := d.expect(mqttPuback); err != nil {
			return nil, err
		}
	}
	lookups := min(maxLookups, n)
	devices := make([]*device, lookups/filtersPerDevice+1)
	for i := range devices {
		devices[i], err = e.connectDevice(e.entryServer, fmt.Sprint("reader-", i), cleanSession)
		if err != nil {
			return nil, err
		}
	}
	return e.measureOperations(1, lookups, func(_, i int) error {
		d := devices[i/filtersPerDevice]
		d.queueSubscribe(fmt.Sprintf("site/%d/+", i*n/lookups), 0)
		first, err := d.nextPacket()
		if err != nil {
			return err
		}
		if first == mqttPublish { // MQTT allows either order
			return d.expect(mqttSuback, 0)
		}
		return d.expect(mqttPublish)
	})
}

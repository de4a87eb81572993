package server_test

// This file tests persistent sessions with many filters.

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// changeFilters subscribes to f/N/# for N below count, one at a time, with QoS 1 for every tenth. It then changes some
// of them.
func changeFilters(d *harness.Device, count int) {
	for i := range count {
		qos := byte(0)
		if i%10 == 0 {
			qos = 1
		}
		d.Subscribe(fmt.Sprintf("f/%d/#", i), qos)
	}
	d.Unsubscribe("f/20/#")
	d.Subscribe("f/1/#", 1).Subscribe("f/20/#", 0).Subscribe("$share/g/s", 0)
	d.Unsubscribe("f/2/#")
	d.Unsubscribe("f/30/#")
}

// checkFilters resumes the session of changeFilters, which has no connection.
func checkFilters(t *testing.T, srv harness.Server, o options, count int) {
	t.Helper()
	pub := connect(t, srv, clean5("pub"))
	for _, topic := range []string{"f/0", "f/1/x", "f/2", "f/20", "f/30"} {
		pub.Publish(topic, "stored", 1)
	}
	d := connect(t, srv, o)
	check(t, "session present", d.Connack.Present, true)
	expectInAnyOrder(t, d, "f/0 stored q1", "f/1/x stored q1")
	d.Ping() // the subscriptions are restored
	for i := range count {
		topic := fmt.Sprint("f/", i)
		pub.Publish(topic, "x", 0)
		if i != 2 && i != 30 {
			d.ExpectMessages(topic + " x q0")
		}
	}
	pub.Publish("s", "x", 0)
	d.ExpectMessages("s x q0")
}

func intMember(document []byte, path string) int {
	return must(strconv.Atoi(fmt.Sprint(member(document, path))))
}

func loadRecord(nc *nats.Conn) []byte {
	return loadStored(nc, "$MQTT_sess", "$MQTT.sess.3C3akiUI").Data
}

func TestChangeOfAFilterWritesLittle(t *testing.T) {
	const count = 400
	srv := startMQTT(t, "", "")
	d, nc := connect(t, srv, persistent5("dev-1")), harness.Connect(t, srv)
	changeFilters(d, count)
	countParts := func() int { return intMember(callAPI(t, nc, "STREAM.INFO.$MQTT_qos2in", ""), "state.last_seq") }
	before := countParts()
	for i := range 40 {
		filter := fmt.Sprint("g/", i/2)
		if i%2 == 0 {
			d.Subscribe(filter, 0)
		} else {
			d.Unsubscribe(filter)
		}
		if size := len(loadRecord(nc)); size > 4000 {
			t.Fatalf("the record has %d bytes", size)
		}
	}
	if parts := countParts() - before; parts > 3 {
		t.Errorf("40 changes have written %d parts", parts)
	}

	// The record of a disconnected session has all filters, as other servers expect.
	d.Disconnect()
	awaitStreamState(t, nc, "$MQTT_qos2in", "messages", 0)
	check(t, "filters", len(member(loadRecord(nc), "subs").(map[string]any)), count-2)
	checkFilters(t, srv, persistent5("dev-1"), count)
}

func TestLogOfFiltersStaysShort(t *testing.T) {
	srv := startMQTT(t, "", "")
	d, nc := connect(t, srv, persistent5("dev-1")), harness.Connect(t, srv)
	changeFilters(d, 70)
	first := member(loadRecord(nc), "midge.log.name")
	for range 150 {
		d.Subscribe("g", 0).Unsubscribe("g")
	}
	record := loadRecord(nc)
	if member(record, "midge.log.name") == first {
		t.Fatalf("the log was not begun again: %s", record)
	}
	awaitStreamState(t, nc, "$MQTT_qos2in", "messages", intMember(record, "midge.log.parts"))
}

func TestLoggedFiltersSurviveAKill(t *testing.T) {
	t.Parallel()
	config := jetStreamBlock(t) + listener("")
	srv := harness.StartBinary(t, config)
	changeFilters(connect(t, srv, persistent5("dev-1")), 100)
	harness.Kill(t, srv)
	checkFilters(t, harness.StartBinary(t, config), persistent5("dev-1"), 100)
}

func TestSessionWithoutItsLogIsNotPresent(t *testing.T) {
	t.Parallel()
	config := jetStreamBlock(t) + listener("")
	srv := harness.StartBinary(t, config)
	changeFilters(connect(t, srv, persistent5("dev-1")), 100)
	callAPI(t, harness.Connect(t, srv), "STREAM.PURGE.$MQTT_qos2in", "")
	harness.Kill(t, srv)
	check(t, "session present", connect(t, harness.StartBinary(t, config), persistent5("dev-1")).Connack.Present, false)
}

// The stream refuses the record with all filters, after each of them has been acknowledged.
func TestLogThatOutgrowsTheRecord(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc := harness.Connect(t, srv)
	callAPI(t, nc, "STREAM.CREATE.$MQTT_sess", `{"name":"$MQTT_sess","subjects":["$MQTT.sess.>"],"max_msgs_per_subject":1,"max_msg_size":10000}`)
	d := connect(t, srv, persistent5("dev-1"))
	changeFilters(d, 300)
	d.Disconnect()
	checkFilters(t, srv, persistent5("dev-1"), 300)
	connect(t, srv, clean5("dev-1"))
	awaitStreamState(t, nc, "$MQTT_sess", "messages", 0)
	awaitStreamState(t, nc, "$MQTT_qos2in", "messages", 0)
	awaitStreamState(t, nc, "$MQTT_msgs", "consumer_count", 0)
}

// checkFiltersAfterFailover kills the first server of a cluster, and resumes its session on the second.
func checkFiltersAfterFailover(t *testing.T, starters ...harness.Starter) {
	t.Helper()
	servers := startProcesses(t, "", starters...)
	changeFilters(connect(t, servers[0], persistent5("dev-1")), 100)
	check(t, "the record names a log", member(loadRecord(harness.Connect(t, servers[1])), "midge.log") != nil, true)
	moveLeaders(t, servers[1], "s1", "$MQTT_msgs", "$MQTT_sess")
	harness.Kill(t, servers[0])
	checkFilters(t, servers[1], persistent5("dev-1"), 100)
}

func TestLoggedFiltersSurviveAFailover(t *testing.T) {
	t.Parallel()
	checkFiltersAfterFailover(t, harness.StartBinary)
}

func TestReleasedVersionResumesManyFilters(t *testing.T) {
	t.Parallel()
	checkFiltersAfterFailover(t, harness.StartBinary, harness.StartLastRelease)
}

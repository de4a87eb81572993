package server_test

// This file tests that a new subscription gets its retained messages before live ones.

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// expectRetained reads count messages with RETAIN on different topics, and returns their payloads by topic.
func expectRetained(t *testing.T, d *harness.Device, count int) map[string]string {
	t.Helper()
	payloads := make(map[string]string)
	for len(payloads) < count {
		p := d.Next()
		if _, isRepeated := payloads[p.Topic]; isRepeated || !p.Retain {
			t.Fatalf("got %.100q after %d of %d retained messages", p.Summary(), len(payloads), count)
		}
		payloads[p.Topic] = p.Payload
	}
	return payloads
}

// The device does not acknowledge until the live messages have been published, so that its replay is still running.
//
func TestRetainedMessagesComeFirst(t *testing.T) {
	srv := startMQTT(t, "max_payload: 2KB, max_pending: 512KB", "max_ack_pending: 20")
	const count = 1400
	for _, o := range []options{clean3("c"), persistent5("p")} {
		retainInTurn(t, srv, count, "old")
		pub, d := connect(t, srv, clean3("pub")), connect(t, srv, o).Subscribe("earlier", 1)
		noProperties := map[byte]string{5: "\x00"}[o.Version]
		must(io.WriteString(d, frame(0x82, "\x00\x09"+noProperties+"\x00\x06even/#\x01\x00\x05odd/+\x01")))
		d.Await(harness.MQTTSuback)
		pub.Publish("earlier", "1", 1)
		pub.Publish("odd/1397", "2", 1)
		pub.PublishRetained("even/0", "3", 1)
		pub.PublishRetained("even/1398", "4", 1)
		pub.PublishRetained("odd/1399", "5", 1)
		pub.PublishRetained("odd/1399", "6", 1)
		pub.Publish("even/x", "7", 0)
		got := expectRetained(t, d, count)
		check(t, "retained messages", []string{got["even/0"], got["odd/1397"], got["odd/1399"]}, []string{"old", "old", "5"})
		expectInAnyOrder(t, d, "earlier 1 q1", "odd/1397 2 q1", "even/0 3 q1", "even/1398 4 q1", "odd/1399 5 q1", "odd/1399 6 q1", "even/x 7 q0")
		d.ExpectNothing()
		d.Disconnect()
	}
}

// Subscribers that join while a topic is updated get each value once, and the first one as retained.
func TestSubscribeWhileRetainedMessageChanges(t *testing.T) {
	srv := startMQTT(t, "", "")
	pub := connect(t, srv, clean3("pub"))
	stop := make(chan struct{})
	stopped := make(chan error)
	pub.PublishRetained("meter", "0", 1)
	go func() {
		var err error
		for i := 1; err == nil; i++ {
			select {
			case <-stop:
				err = io.EOF
			default:
				err = pub.Exchange(packet{Type: harness.MQTTPublish, Topic: "meter", Payload: strconv.Itoa(i), QoS: 1, ID: 1, Retain: true}, harness.MQTTPuback)
			}
		}
		stopped <- err
	}()
	for range 20 {
		d := connect(t, srv, clean3("")).Subscribe("+", 0)
		first := d.Next()
		check(t, "RETAIN of the first message", first.Retain, true)
		value, next := must(strconv.Atoi(first.Payload)), d.Next()
		if next.Payload == first.Payload { // it was stored before SUBSCRIBE, and delivered after it
			next = d.Next()
		}
		check(t, "the second message", next.Summary(), fmt.Sprint("meter ", value+1, " q0"))
		d.CloseAbruptly()
	}
	close(stop)
	check(t, "the publisher", <-stopped, io.EOF)
}

// Live messages stop waiting before they would make the device a slow consumer, and are not followed by older ones.
//
func TestLiveMessagesOvertakeALongReplay(t *testing.T) {
	srv := startMQTT(t, "max_payload: 2KB, max_pending: 256KB", "max_ack_pending: 10")
	const count, live = 1400, 110
	retainInTurn(t, srv, count, "old")
	pub := connect(t, srv, clean3("pub"))
	d := connect(t, srv, clean3("d")).Subscribe("#", 1)
	payload := strings.Repeat("n", 1000)
	for range live {
		pub.Publish("odd/1399", payload, 0)
	}
	pub.Ping()
	numRetained, numLive := 0, 0
	for numRetained+numLive < count-1+live {
		if p := d.Next(); !p.Retain {
			numLive++
		} else {
			numRetained++
			if p.Topic == "odd/1399" {
				t.Fatal("the retained message has followed a newer one")
			}
		}
	}
	check(t, "live messages", numLive, live)
	d.ExpectNothing()
}

//
func TestUnsubscribeEndsTheWaitForRetainedMessages(t *testing.T) {
	srv := startMQTT(t, "max_payload: 2KB, max_pending: 256KB", "max_ack_pending: 10")
	retainInTurn(t, srv, 1400, "old")
	d := connect(t, srv, clean3("d")).Subscribe("live", 0).Subscribe("+/+", 1)
	d.Publish("live", "x", 0)
	d.Unsubscribe("+/+")
	p := d.Next()
	for p.Retain {
		p = d.Next()
	}
	check(t, "message", p.Summary(), "live x q0")
}

// Live messages do not wait for a stream that stalls, and are not followed by older ones when it responds again.
//
func TestLiveMessagesOvertakeAStalledReplay(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub"))
	cable := harness.NewFaultProxy(t, hub.LeafAddr())
	leaf := startLeaf(t, cable.Addr(), listener("js_domain: hub"))
	connect(t, leaf, persistent3("first")).Disconnect() // waits for the link and the streams
	pub, d := connect(t, leaf, clean3("pub")), connect(t, leaf, clean3("d"))
	pub.PublishRetained("r/a", "old", 1)
	pub.PublishRetained("r/b", "old", 1)

	cable.StallOnText("")
	d.Subscribe("r/+", 0)
	pub.Publish("r/a", "new", 0)
	d.ExpectMessages("r/a new q0")
	cable.EndStall()
	d.ExpectMessages("r/b old q0 retained")
	d.ExpectNothing()
}

//
func TestRetainedMessagesComeFirstInCluster(t *testing.T) {
	harness.Simulate(t, testRetainedMessagesComeFirstInCluster) // on a busy machine, the replay could seem to stall
}

func testRetainedMessagesComeFirstInCluster(t *testing.T) {
	const count = 3000
	servers := startThree(t)
	retainInTurn(t, servers[0], count, "old")
	pub := connect(t, servers[1], clean3("pub"))
	for _, srv := range servers {
		d := connect(t, srv, with(clean5(""), harness.ReceiveMaximum.EncodeInt(50))).Subscribe("odd/+", 1)
		awaitInterest(t, servers[1], srv)
		pub.Publish("odd/live", "x", 1)
		pub.PublishRetained("odd/2999", "new", 1)
		expectRetained(t, d, count/2)
		d.ExpectMessages("odd/live x q1", "odd/2999 new q1")
		d.Disconnect()
	}
}

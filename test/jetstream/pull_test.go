package jetstream_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The status of a no_wait pull depends on the pending messages and on earlier pulls. [J-38] [J-40]
func TestPullsThatDoNotWait(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	const next = "$JS.API.CONSUMER.MSG.NEXT.S.c"
	k := newPipelinedClient(t, srv)
	k.send(t, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"]}`)
	k.send(t, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","max_ack_pending":1}}`)
	k.expect(t, "to.1 stream_create", "to.2 consumer_create")
	k.send(t, next, `{"batch":1}`)
	k.send(t, next, `{"batch":1,"no_wait":true}`)
	k.expect(t, "to.2 404 No Messages") // even though another pull is waiting
	k.send(t, "s", "one")
	k.expect(t, "to.1 stored 1", "s one") // delivered to the waiting pull
	for _, m := range []string{"two", "three"} {
		k.send(t, "s", m)
	}
	k.expect(t, "to.1 stored 2", "to.2 stored 3")
	k.send(t, next, `{"batch":2}`) // waits: one message is not acknowledged
	k.send(t, next, `{"batch":1}`)
	k.send(t, next, `{"batch":1,"no_wait":true}`)
	k.send(t, next, `{"batch":"x"}`)
	k.expect(t, "to.3 408 Requests Pending",
		"to.4 400 Bad Request - json: cannot unmarshal string into Go struct field .batch of type int")

	// The requester is gone, so no pull is waiting.
	var info struct {
		Waiting int `json:"num_waiting"`
	}
	harness.RequestJSON(t, k.nc, "$JS.API.CONSUMER.INFO.S.c", "", &info)
	if info.Waiting != 2 {
		t.Errorf("%d pulls wait, want 2", info.Waiting)
	}
	check(t, k.sub.Unsubscribe())
	harness.RequestJSON(t, k.nc, "$JS.API.CONSUMER.INFO.S.c", "", &info)
	if info.Waiting != 0 {
		t.Errorf("%d pulls wait for nobody", info.Waiting)
	}
}

// A message that is acknowledged after max_deliver is done: a work queue removes it. [J-27]
func TestLateAcknowledgement(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	k := newPipelinedClient(t, srv)
	k.send(t, "$JS.API.STREAM.CREATE.Q", `{"name":"Q","subjects":["q.*"],"retention":"workqueue"}`)
	k.send(t, "$JS.API.CONSUMER.CREATE.Q.c",
		`{"stream_name":"Q","config":{"durable_name":"c","ack_policy":"explicit","ack_wait":50000000,"max_deliver":1,"filter_subject":"q.1"}}`)
	k.expect(t, "to.1 stream_create", "to.2 consumer_create")
	k.send(t, "q.0", "others'")
	k.send(t, "q.1", "slow")
	k.send(t, "$JS.API.CONSUMER.MSG.NEXT.Q.c", "1")
	k.expect(t, "to.1 stored 1", "to.2 stored 2", "q.1 slow")
	state := func() (messages, acks int) {
		var info struct {
			State struct{ Messages int }
			Acks  int `json:"num_ack_pending"`
		}
		harness.RequestJSON(t, k.nc, "$JS.API.STREAM.INFO.Q", "", &info)
		harness.RequestJSON(t, k.nc, "$JS.API.CONSUMER.INFO.Q.c", "", &info)
		return info.State.Messages, info.Acks
	}
	harness.WaitUntil(t, "the message is given up", func() bool { _, acks := state(); return acks == 0 })
	for _, ack := range []string{"$JS.ACK.Q.c.1.1.1.1.0", "$JS.ACK.Q.c.1.2.1.1.0"} { // message 1 does not belong to this consumer
		harness.Request(t, k.nc, ack, "")
	}
	if n, _ := state(); n != 1 {
		t.Errorf("%d messages are left, want the other one", n)
	}
}

// The delay of a nak survives a restart. [J-43]
func TestDelayedNakSurvivesRestart(t *testing.T) {
	t.Parallel()
	config := withStreams(t)
	srv := harness.Start(t, config)
	k := newPipelinedClient(t, srv)
	k.send(t, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`)
	k.send(t, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","ack_wait":100000000}}`)
	k.expect(t, "to.1 stream_create", "to.2 consumer_create")
	k.send(t, "S", "put off")
	k.send(t, "S", "forgotten")
	k.send(t, "$JS.API.CONSUMER.MSG.NEXT.S.c", "2")
	k.expect(t, "to.1 stored 1", "to.2 stored 2", "S put off", "S forgotten")
	k.send(t, "$JS.ACK.S.c.1.1.1.1.0", `-NAK {"delay":3600000000000}`)
	k.expect(t, "to.1 ")
	srv.Stop(t)
	k = newPipelinedClient(t, harness.Start(t, config))
	k.send(t, "$JS.API.CONSUMER.MSG.NEXT.S.c", "1")
	k.expect(t, "S forgotten") // without its delay, "put off" would have come first
	k.send(t, "$JS.ACK.S.c.2.2.3.1.0", "")
	k.expect(t, "to.1 ")
	k.send(t, "$JS.API.CONSUMER.MSG.NEXT.S.c", `{"no_wait":true}`)
	k.expect(t, "to.1 404 No Messages")
}

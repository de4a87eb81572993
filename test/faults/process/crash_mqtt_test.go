package process_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// Nothing that was acknowledged to a device is lost by kill -9, a change of leader or a takeover of its session, and no
// message of QoS 2 arrives twice. [Q-27]
func TestDevicesLoseNothing(t *testing.T) {
	t.Parallel()
	from, to := testutil.SeedRange(1)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runDevices(t, seed) })
	}
}

func runDevices(t *testing.T, seed uint64) {
	// With the small limit the consumers are always at it, as they otherwise are only behind a large backlog.
	maxAckPending := []int{4, 1024}[seed/2%2]
	x, r := startTrio(t, "always", fmt.Sprint("max_ack_pending: ", maxAckPending)), rand.New(rand.NewPCG(seed, 0))
	x.createStream(jetstream.StreamConfig{Name: "READY", Replicas: 3})
	sub := harness.MQTTOptions{ID: "subscriber", Resume: true}
	if seed%2 == 1 {
		sub.Version, sub.Properties = 5, []byte{0x11, 0, 0, 0xff, 0xff} // Session Expiry Interval
	}
	x.subscribeDevice(sub, "q/+", 2)
	l := harness.NewDeviceLedger()
	ctx, cancel := context.WithCancel(t.Context())
	var devices sync.WaitGroup
	defer devices.Wait()
	defer cancel()
	defer x.logDeviceStateIfFailed(l)
	for qos := range byte(3) {
		r := rand.New(rand.NewPCG(seed, uint64(qos)+1))
		if qos == 0 {
			devices.Go(func() { harness.RunDevice(ctx, t, r, x.mqttAddrs[:], sub, l.Subscriber(r)) })
		} else {
			devices.Go(func() {
				harness.RunDevice(ctx, t, r, x.mqttAddrs[:], harness.MQTTOptions{ID: fmt.Sprint("p", qos), Resume: true}, l.Publisher(r, qos))
			})
		}
	}
	await := func(what string, condition func() bool) {
		t.Helper()
		harness.WaitUpTo(t, time.Minute, what, func() (ok bool) {
			l.With(func() { ok = condition() })
			return ok
		})
	}
	goal := 0
	progress := func() {
		l.With(func() { goal = len(l.Received[2]) + 5 + r.IntN(10) })
		await("more messages arrive", func() bool { return len(l.Received[2]) >= goal })
	}
	for _, victims := range slices.Insert(slices.Collect(slices.Chunk(r.Perm(3), 1)), r.IntN(4), []int{0, 1, 2}) {
		progress()
		stream := []string{"sess", "msgs", "rmsgs", "qos2in", "out"}[r.IntN(5)]
		_, _ = x.js.Conn().Request("$JS.API.STREAM.LEADER.STEPDOWN.$MQTT_"+stream, nil, time.Second) // it may have no leader just now
		progress()
		for _, i := range victims {
			harness.Kill(t, x.Servers[i])
		}
		for _, i := range victims {
			x.Start(i)
		}
	}
	progress()
	l.With(func() { l.Finish = true })
	await("the publishers end", func() bool { return l.Finished == 2 })
	for qos := 1; qos <= 2; qos++ {
		await(fmt.Sprint("all messages of QoS ", qos, " arrive"), func() bool { return len(l.Received[qos]) == l.Acked[qos] })
		m, err := x.subscribeDevice(harness.MQTTOptions{}, fmt.Sprint("q/", qos), 0).Expect(harness.MQTTPublish)
		if err != nil || m.Payload != strconv.Itoa(l.Acked[qos]-1) {
			t.Errorf("retained: %+v, %v; want the last of %d", m, err, l.Acked[qos])
		}
	}
	harness.WaitUpTo(t, time.Minute, "nothing is left to redeliver", func() bool {
		return !slices.ContainsFunc([]string{"$MQTT_msgs", "$MQTT_qos2in", "$MQTT_out"}, func(name string) bool {
			s, err := x.js.Stream(t.Context(), name)
			return err != nil || s.CachedInfo().State.Msgs > 0
		})
	})
	l.With(func() {
		t.Logf("%d messages of QoS 1, %d of QoS 2", l.Acked[1], l.Acked[2])
		for n, times := range l.Received[2] {
			if times > 1 {
				t.Errorf("message %d of QoS 2 arrived %d times", n, times)
			}
		}
	})
}

// logDeviceStateIfFailed logs what tells a stalled publisher from a stalled subscriber, and where the messages wait.
func (x *trio) logDeviceStateIfFailed(l *harness.DeviceLedger) {
	if !x.t.Failed() {
		return
	}
	l.With(func() {
		x.t.Logf("QoS 1: %d acknowledged, %d received; QoS 2: %d acknowledged, %d received", l.Acked[1], len(l.Received[1]), l.Acked[2], len(l.Received[2]))
	})
	for _, name := range []string{"sess", "msgs", "rmsgs", "qos2in", "out"} {
		for _, endpoint := range []string{"STREAM.INFO", "CONSUMER.LIST"} {
			subject := "$JS.API." + endpoint + ".$MQTT_" + name
			if m, err := x.js.Conn().Request(subject, nil, time.Second); err != nil {
				x.t.Logf("%s: %v", subject, err)
			} else {
				x.t.Logf("%s: %s", subject, m.Data)
			}
		}
	}
}

// subscribeDevice connects a device and subscribes it, as soon as the streams allow that.
func (x *trio) subscribeDevice(o harness.MQTTOptions, filter string, qos byte) (c *harness.MQTTClient) {
	x.t.Helper()
	harness.WaitUpTo(x.t, time.Minute, "a device subscribes", func() bool {
		attempt, err := harness.DialMQTT(x.mqttAddrs[0], o)
		if err != nil {
			return false
		}
		x.t.Cleanup(func() { _ = attempt.Close() })
		c = attempt
		return c.Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: filter, QoS: qos}, harness.MQTTSuback) == nil
	})
	return c
}

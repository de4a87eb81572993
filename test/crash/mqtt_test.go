package crash_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/dev/testutil"
	"github.com/midge-nats/midge/test/harness"
)

// deviceLedger records what was acknowledged to publishing devices, and what a subscribing device got. Each topic is
// "q/" and its QoS, and its messages are numbered from 0.
type deviceLedger struct {
	mu       sync.Mutex
	acked    [3]int         // by QoS: the number of acknowledged messages
	received [3]map[int]int // by QoS: how often each message was passed to the application
	finish   bool           // publishers begin no new message
	finished int            // publishers that have ended
}

func (l *deviceLedger) with(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// errMove makes a device connect again while its old connection stays open, so that its session is taken over.
var errMove = errors.New("the device moves")

// runDevice connects to random servers until ctx is done, and calls serve for each connection until that returns nil.
func (x *trio) runDevice(ctx context.Context, r *rand.Rand, o harness.MQTTOptions, serve func(c *harness.MQTTClient) error) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for hadSession := false; ctx.Err() == nil; <-tick.C {
		c, err := harness.DialMQTT(x.mqttAddrs[r.IntN(3)], o)
		if err != nil {
			continue
		}
		context.AfterFunc(ctx, func() { _ = c.Close() })
		if c.Connack.Code != 0 {
			continue
		}
		if hadSession && !c.Connack.Present {
			x.t.Errorf("%s has lost its session", o.ID)
		}
		hadSession = true
		if err := serve(c); err == nil {
			return
		} else if !errors.Is(err, errMove) {
			_ = c.Close()
		}
	}
}

// publisher returns a device that publishes retained messages one by one, and repeats a packet that got no response.
func (l *deviceLedger) publisher(r *rand.Rand, qos byte) func(c *harness.MQTTClient) error {
	var open harness.MQTTPacket
	n := 0
	return func(c *harness.MQTTClient) error {
		for {
			if open.Type == 0 {
				finish := false
				if l.with(func() { finish = l.finish }); finish {
					l.with(func() { l.finished++ })
					return nil
				}
				open = harness.MQTTPacket{Type: harness.MQTTPublish, ID: uint16(n%3 + 1), Topic: fmt.Sprint("q/", qos), Payload: strconv.Itoa(n), QoS: qos, Retain: true}
			}
			response, p := harness.MQTTPublish+qos, open
			if open.Dup = true; p.Type == harness.MQTTPubrel {
				response = harness.MQTTPubcomp
			}
			if err := c.Send(p); err != nil || r.IntN(40) == 0 {
				return errMove
			}
			if _, err := c.Expect(response); err != nil {
				return err
			}
			if open.Type = harness.MQTTPubrel; response != harness.MQTTPubrec {
				open.Type, n = 0, n+1
				l.with(func() { l.acked[qos] = n })
			}
		}
	}
}

// subscriber returns a device that acknowledges messages, and recognizes a repeated one of QoS 2 by its identifier.
func (l *deviceLedger) subscriber(r *rand.Rand) func(c *harness.MQTTClient) error {
	unreleased := make(map[uint16]bool)
	return func(c *harness.MQTTClient) error {
		for {
			p, err := c.Receive()
			if err != nil {
				return err
			}
			response := harness.MQTTPacket{Type: harness.MQTTPubcomp, ID: p.ID}
			switch p.Type {
			case harness.MQTTPubrel:
				delete(unreleased, p.ID)
			case harness.MQTTPublish:
				if n, _ := strconv.Atoi(p.Payload); p.QoS == 1 || !unreleased[p.ID] {
					l.with(func() { l.received[p.QoS][n]++ })
				}
				if response.Type = harness.MQTTPublish + p.QoS; p.QoS == 2 {
					unreleased[p.ID] = true
				}
			default:
				return fmt.Errorf("got %+v", p)
			}
			if r.IntN(150) == 0 {
				return errMove
			}
			if err := c.Send(response); err != nil {
				return err
			}
		}
	}
}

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
	l := &deviceLedger{received: [3]map[int]int{{}, {}, {}}}
	ctx, cancel := context.WithCancel(t.Context())
	var devices sync.WaitGroup
	defer devices.Wait()
	defer cancel()
	defer x.logDeviceStateIfFailed(l)
	for qos := range byte(3) {
		r := rand.New(rand.NewPCG(seed, uint64(qos)+1))
		if qos == 0 {
			devices.Go(func() { x.runDevice(ctx, r, sub, l.subscriber(r)) })
		} else {
			devices.Go(func() {
				x.runDevice(ctx, r, harness.MQTTOptions{ID: fmt.Sprint("p", qos), Resume: true}, l.publisher(r, qos))
			})
		}
	}
	await := func(what string, condition func() bool) {
		t.Helper()
		harness.WaitUpTo(t, time.Minute, what, func() (ok bool) {
			l.with(func() { ok = condition() })
			return ok
		})
	}
	goal := 0
	progress := func() {
		l.with(func() { goal = len(l.received[2]) + 5 + r.IntN(10) })
		await("more messages arrive", func() bool { return len(l.received[2]) >= goal })
	}
	for _, victims := range slices.Insert(slices.Collect(slices.Chunk(r.Perm(3), 1)), r.IntN(4), []int{0, 1, 2}) {
		progress()
		stream := []string{"sess", "msgs", "rmsgs", "qos2in", "out"}[r.IntN(5)]
		_, _ = x.js.Conn().Request("$JS.API.STREAM.LEADER.STEPDOWN.$MQTT_"+stream, nil, time.Second) // it may have no leader just now
		progress()
		for _, i := range victims {
			harness.Kill(t, x.servers[i])
		}
		for _, i := range victims {
			x.servers[i] = harness.StartBinary(t, x.configs[i])
		}
	}
	progress()
	l.with(func() { l.finish = true })
	await("the publishers end", func() bool { return l.finished == 2 })
	for qos := 1; qos <= 2; qos++ {
		await(fmt.Sprint("all messages of QoS ", qos, " arrive"), func() bool { return len(l.received[qos]) == l.acked[qos] })
		m, err := x.subscribeDevice(harness.MQTTOptions{}, fmt.Sprint("q/", qos), 0).Expect(harness.MQTTPublish)
		if err != nil || m.Payload != strconv.Itoa(l.acked[qos]-1) {
			t.Errorf("retained: %+v, %v; want the last of %d", m, err, l.acked[qos])
		}
	}
	harness.WaitUpTo(t, time.Minute, "nothing is left to redeliver", func() bool {
		return !slices.ContainsFunc([]string{"$MQTT_msgs", "$MQTT_qos2in", "$MQTT_out"}, func(name string) bool {
			s, err := x.js.Stream(t.Context(), name)
			return err != nil || s.CachedInfo().State.Msgs > 0
		})
	})
	l.with(func() {
		t.Logf("%d messages of QoS 1, %d of QoS 2", l.acked[1], l.acked[2])
		for n, times := range l.received[2] {
			if times > 1 {
				t.Errorf("message %d of QoS 2 arrived %d times", n, times)
			}
		}
	})
}

// logDeviceStateIfFailed logs what tells a stalled publisher from a stalled subscriber, and where the messages wait.
func (x *trio) logDeviceStateIfFailed(l *deviceLedger) {
	if !x.t.Failed() {
		return
	}
	l.with(func() {
		x.t.Logf("QoS 1: %d acknowledged, %d received; QoS 2: %d acknowledged, %d received", l.acked[1], len(l.received[1]), l.acked[2], len(l.received[2]))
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

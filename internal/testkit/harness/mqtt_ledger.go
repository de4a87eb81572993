package harness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"
)

// DeviceLedger records what was acknowledged to publishing devices, and what a subscribing device got. Each topic is
// "q/" and its QoS, and its messages are numbered from 0.
type DeviceLedger struct {
	// StayConnected keeps the devices from moving to other servers by themselves.
	StayConnected bool

	mu       sync.Mutex     // guards the fields below; see With
	Acked    [3]int         // by QoS: the number of acknowledged messages
	Received [3]map[int]int // by QoS: how often each message was passed to the application
	Finish   bool           // publishers begin no new message
	Finished int            // publishers that have ended
}

// NewDeviceLedger returns an empty ledger.
func NewDeviceLedger() *DeviceLedger { return &DeviceLedger{Received: [3]map[int]int{{}, {}, {}}} }

// With calls f while no device changes the ledger.
func (l *DeviceLedger) With(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// errMove makes a device connect again while its old connection stays open, so that its session is taken over.
var errMove = errors.New("the device moves")

// moves reports whether a device moves now, which it does in one of n cases.
func (l *DeviceLedger) moves(r *rand.Rand, n int) bool { return !l.StayConnected && r.IntN(n) == 0 }

// RunDevice connects to random addresses until ctx is done, and calls serve for each connection until that returns nil.
func RunDevice(ctx context.Context, t testing.TB, r *rand.Rand, addrs []string, o MQTTOptions, serve func(c *MQTTClient) error) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for hadSession := false; ctx.Err() == nil; <-tick.C {
		c, err := DialMQTT(addrs[r.IntN(len(addrs))], o)
		if err != nil {
			continue
		}
		context.AfterFunc(ctx, func() { _ = c.Close() })
		if c.Connack.Code != 0 {
			continue
		}
		if hadSession && !c.Connack.Present {
			t.Errorf("%s has lost its session", o.ID)
		}
		hadSession = true
		if err := serve(c); err == nil {
			return
		} else if !errors.Is(err, errMove) {
			_ = c.Close()
		}
	}
}

// Publisher returns a device that publishes retained messages one by one, and repeats a packet that got no response.
func (l *DeviceLedger) Publisher(r *rand.Rand, qos byte) func(c *MQTTClient) error {
	var open MQTTPacket
	n := 0
	return func(c *MQTTClient) error {
		for {
			if open.Type == 0 {
				finish := false
				l.With(func() { finish = l.Finish })
				if finish {
					l.With(func() { l.Finished++ })
					return nil
				}
				open = MQTTPacket{Type: MQTTPublish, ID: uint16(n%3 + 1), Topic: fmt.Sprint("q/", qos), Payload: strconv.Itoa(n), QoS: qos, Retain: true}
			}
			response, p := MQTTPublish+qos, open
			open.Dup = true
			if p.Type == MQTTPubrel {
				response = MQTTPubcomp
			}
			if err := c.Send(p); err != nil || l.moves(r, 40) {
				return errMove
			}
			if _, err := c.Expect(response); err != nil {
				return err
			}
			open.Type = MQTTPubrel
			if response != MQTTPubrec {
				open.Type, n = 0, n+1
				l.With(func() { l.Acked[qos] = n })
			}
		}
	}
}

// Subscriber returns a device that acknowledges messages, and recognizes a repeated one of QoS 2 by its identifier.
func (l *DeviceLedger) Subscriber(r *rand.Rand) func(c *MQTTClient) error {
	unreleased := make(map[uint16]bool)
	return func(c *MQTTClient) error {
		for {
			p, err := c.Receive()
			if err != nil {
				return err
			}
			response := MQTTPacket{Type: MQTTPubcomp, ID: p.ID}
			switch p.Type {
			case MQTTPubrel:
				delete(unreleased, p.ID)
			case MQTTPublish:
				n, _ := strconv.Atoi(p.Payload)
				if p.QoS == 1 || !unreleased[p.ID] {
					l.With(func() { l.Received[p.QoS][n]++ })
				}
				response.Type = MQTTPublish + p.QoS
				if p.QoS == 2 {
					unreleased[p.ID] = true
				}
			default:
				return fmt.Errorf("got %+v", p)
			}
			if l.moves(r, 150) {
				return errMove
			}
			if err := c.Send(response); err != nil {
				return err
			}
		}
	}
}

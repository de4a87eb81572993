package simulation

// This file tests MQTT in a cluster with the default settings, while links or servers fail.

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// newMQTTCluster starts three servers, of which the first leads the streams of MQTT.
func newMQTTCluster(t *testing.T) *cluster {
	config := withJetStream + withAccounts("enabled") + inCluster("C", 1, 2, 3) + `mqtt {listen: "@IP:1883"}`
	c := newSystem(t, config, config, config)
	d := c.nodes[0].connectDevice(harness.MQTTOptions{ID: "first", Resume: true}).Subscribe("first", 2)
	d.Publish("other", "x", 2)
	d.Unsubscribe("first")
	c.nodes[0].leadMQTTStreams()
	return c
}

func (n *node) leadMQTTStreams() {
	for _, stream := range []string{"$MQTT_sess", "$MQTT_msgs", "$MQTT_qos2in", "$MQTT_out", "$MQTT_rmsgs"} {
		if n.callAPI("STREAM.INFO."+stream, nil).Cluster.Leader != n.name {
			n.takeLead(stream)
		}
	}
}

func (n *node) connectDevice(o harness.MQTTOptions) *harness.Device {
	n.t.Helper()
	o.User, o.Password = "app", "x"
	d := harness.NewDevice(n.t, testutil.Must(n.net.Host("10.0.0.9").Dial(n.ip+":1883", time.Second)), o)
	d.Timeout = 2 * time.Minute
	return d
}

func (n *node) countMQTTConsumers() int {
	return n.callAPI("STREAM.INFO.$MQTT_msgs", nil).State.Consumers
}

// stallBetween holds the bytes between two servers in both directions.
func stallBetween(a, b *node, d time.Duration) {
	time.AfterFunc(d, a.net.Stall(a.ip, b.ip))
	time.AfterFunc(d, a.net.Stall(b.ip, a.ip))
}

// cutBetween closes the connections between two servers, and refuses new ones.
func cutBetween(a, b *node, d time.Duration) {
	pair := simnet.PairOf(a.ip, b.ip)
	a.net.Cut(pair, simnet.Reset)
	time.AfterFunc(d, func() { a.net.Heal(pair) })
}

// collect acknowledges the messages that d gets until it has been idle for two minutes, and returns their payloads.
func collect(d *harness.Device) (payloads []string) {
	for {
		p, err := d.Receive()
		if err != nil {
			return payloads
		}
		payloads = append(payloads, p.Payload)
		_ = d.Send(harness.MQTTPacket{Type: harness.MQTTPuback, ID: p.ID}) // the next read fails too
	}
}

// publishSteadily publishes count messages, five a second, and returns their payloads once all are acknowledged. A
// PUBREL waits for the next turn, so that a fault finds exchanges in each state.
func publishSteadily(d *harness.Device, name string, qos byte, count int) (payloads []string, err error) {
	d.Timeout = 200 * time.Millisecond
	var releases []harness.MQTTPacket
	for numDone := 0; numDone < count; {
		if n := len(payloads); n < count && len(releases) == 0 {
			payloads = append(payloads, fmt.Sprint(name, n))
			releases = append(releases, harness.MQTTPacket{Type: harness.MQTTPublish, Topic: "jobs", Payload: payloads[n], QoS: qos, ID: uint16(n + 1)})
		}
		for _, p := range releases {
			_ = d.Send(p) // the next read fails too
		}
		releases = nil
		p, err := d.Receive()
		for ; err == nil; p, err = d.Receive() {
			switch {
			case p.Code != 0:
				return nil, fmt.Errorf("a packet of type %d has the code %#x", p.Type, p.Code)
			case p.Type == harness.MQTTPubrec:
				releases = append(releases, harness.MQTTPacket{Type: harness.MQTTPubrel, ID: p.ID})
			default:
				numDone++
			}
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, err
		}
	}
	return payloads, nil
}

// checkPublishersOutlast checks that publishers on the second server and subscribers on all stay connected, and that no
// message is lost or doubled.
func (c *cluster) checkPublishersOutlast(fault func()) {
	var got [6][]string
	var sent [6][]string
	var devices sync.WaitGroup
	for i := range got {
		subscriber := c.nodes[i%3].connectDevice(harness.MQTTOptions{ID: fmt.Sprint("s", i), Resume: i < 3}).Subscribe("jobs", 1)
		devices.Go(func() { got[i] = collect(subscriber) })
	}
	began := time.Now()
	expiry := harness.SessionExpiry.EncodeInt(3600)
	for i, p := range []struct {
		harness.MQTTOptions
		qos byte
	}{
		{harness.MQTTOptions{}, 1}, {harness.MQTTOptions{}, 2}, {harness.MQTTOptions{Resume: true}, 1},
		{harness.MQTTOptions{Resume: true}, 2}, {harness.MQTTOptions{Resume: true}, 2},
		{harness.MQTTOptions{Resume: true, Version: 5, Properties: expiry}, 1},
	} {
		p.ID = fmt.Sprint("p", i, "-")
		d := c.nodes[1].connectDevice(p.MQTTOptions)
		time.Sleep(200 * time.Millisecond) // one turn
		devices.Go(func() {
			var err error
			sent[i], err = publishSteadily(d, p.ID, p.qos, 60)
			if err != nil {
				c.t.Errorf("%s after %v: %v", p.ID, time.Since(began), err)
			}
		})
	}
	time.Sleep(time.Second)
	fault()
	devices.Wait()
	want := slices.Sorted(slices.Values(slices.Concat(sent[:]...)))
	for i := range got {
		slices.Sort(got[i])
		if !c.t.Failed() && !slices.Equal(got[i], want) {
			c.t.Errorf("s%d has got %d messages, want each of %d once", i, len(got[i]), len(want))
		}
	}
}

func TestMQTTPublishersOutlastAStalledRoute(t *testing.T) {
	const stall = 16 * time.Second
	for name, fault := range map[string]func(leader, own, third *node){
		"both ways": func(leader, own, _ *node) { stallBetween(leader, own, stall) },
		"outbound":  func(leader, own, _ *node) { time.AfterFunc(stall, own.net.Stall(own.ip, leader.ip)) },
		"inbound":   func(leader, own, _ *node) { time.AfterFunc(stall, own.net.Stall(leader.ip, own.ip)) },
		"closed":    func(leader, own, _ *node) { cutBetween(leader, own, stall) },
		"all routes": func(leader, own, third *node) {
			stallBetween(leader, own, 3*stall)
			stallBetween(third, own, 3*stall)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newMQTTCluster(t)
				c.checkPublishersOutlast(func() { fault(c.nodes[0], c.nodes[1], c.nodes[2]) })
			})
		})
	}
}

func TestSharedSubscriptionLosesNothing(t *testing.T) {
	for name, fail := range map[string]func(c *cluster){
		"closed routes": func(c *cluster) {
			cutBetween(c.nodes[1], c.nodes[0], 5*time.Second)
			cutBetween(c.nodes[1], c.nodes[2], 5*time.Second)
		},
		"stalled routes": func(c *cluster) {
			stallBetween(c.nodes[1], c.nodes[0], 100*time.Second)
			stallBetween(c.nodes[1], c.nodes[2], 100*time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newMQTTCluster(t)
				worker := c.nodes[1].connectDevice(harness.MQTTOptions{ID: "worker"}).Subscribe("$share/g/jobs", 1)
				publisher := c.nodes[0].connectDevice(harness.MQTTOptions{ID: "publisher"})
				time.AfterFunc(time.Second, func() { fail(c) })
				var got []string
				var working sync.WaitGroup
				working.Go(func() { got = collect(worker) })
				sent := testutil.Must(publishSteadily(publisher, "", 1, 500))
				working.Wait()
				slices.Sort(got)
				slices.Sort(sent)
				if !slices.Equal(got, sent) {
					t.Errorf("the worker has got %d messages, want each of %d once", len(got), len(sent))
				}
			})
		})
	}
}

func TestJobsOfAKilledServerGoToAnotherWorker(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newMQTTCluster(t)
		first := c.nodes[1].connectDevice(harness.MQTTOptions{ID: "doomed"}).Subscribe("$share/g/jobs", 1)
		time.Sleep(time.Second)
		sent := testutil.Must(publishSteadily(c.nodes[0].connectDevice(harness.MQTTOptions{ID: "publisher"}), "", 1, 5))
		first.Await(harness.MQTTPublish)
		second := c.nodes[2].connectDevice(harness.MQTTOptions{ID: "survivor"}).Subscribe("$share/g/jobs", 1)
		c.nodes[1].kill()
		if got := collect(second); !slices.Equal(got, sent) {
			t.Errorf("got %v, want %v", got, sent)
		}
		second.Disconnect()
		c.await("the end of the group's consumer", 10*time.Minute, func() bool {
			return c.nodes[0].countMQTTConsumers() == 0
		})
	})
}

//
func TestJobsStayWithTheirWorkerWhenTheLeaderChanges(t *testing.T) {
	for name, change := range map[string]func(c *cluster){
		"step-down": func(c *cluster) { c.nodes[2].takeLead("$MQTT_msgs") },
		"crash":     func(c *cluster) { c.nodes[0].kill() },
		"no majority": func(c *cluster) {
			c.nodes[0].kill()
			cutBetween(c.nodes[1], c.nodes[2], 40*time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newMQTTCluster(t)
				slow := c.nodes[1].connectDevice(harness.MQTTOptions{ID: "slow", Version: 5}).Subscribe("$share/g/jobs", 1)
				time.Sleep(time.Second)
				sent := testutil.Must(publishSteadily(c.nodes[2].connectDevice(harness.MQTTOptions{ID: "publisher"}), "", 1, 10))
				other := c.nodes[2].connectDevice(harness.MQTTOptions{ID: "other", Version: 5}).Subscribe("$share/g/jobs", 1)
				time.Sleep(time.Second)
				change(c)
				if got := collect(other); len(got) > 0 {
					t.Errorf("the other worker has got %v", got)
				}
				if got := collect(slow); !slices.Equal(got, sent) {
					t.Errorf("got %v, want %v", got, sent)
				}
			})
		})
	}
}

// The link to the streams is so slow that each request waits there for longer than js_api_timeout.
func TestFleetWaitsForBusyStreams(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		hub := "jetstream {domain: hub}\n" + withAccounts("enabled") + `leafnodes {listen: "@IP:7422"}`
		leaf := withAccounts("disabled") + `mqtt {listen: "@IP:1883", js_domain: hub}
			leafnodes {remotes: [{account: APP, url: "nats://app:x@10.0.0.1:7422", compression: off}]}`
		far := newSystem(t, hub, leaf).nodes[1]
		far.connectDevice(harness.MQTTOptions{ID: "first", Resume: true})
		devices := make([]*harness.Device, 200)
		for i := range devices {
			devices[i] = far.connectDevice(harness.MQTTOptions{ID: fmt.Sprint("d", i)})
		}
		far.limitLinks(10_000, time.Millisecond)
		for i, d := range devices {
			d.MustSend(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: fmt.Sprint("to/", i), QoS: 1})
		}
		for i, d := range devices {
			d.Timeout = 10 * time.Minute
			if code := d.Await(harness.MQTTSuback).Code; code != 1 {
				t.Fatalf("device %d has got the code %#x", i, code)
			}
		}
	})
}

// A fleet with clean sessions loses its connections, and returns to a server whose routes are slow.
func TestFleetWaitsForABusyCluster(t *testing.T) {
	for name, returnsTo := range map[string]int{"same server": 1, "other server": 2} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newMQTTCluster(t)
				devices := make([]*harness.Device, 300)
				for i := range devices {
					devices[i] = c.nodes[1].connectDevice(harness.MQTTOptions{ID: fmt.Sprint("d", i)}).Subscribe(fmt.Sprint("to/", i), 1)
				}
				c.nodes[returnsTo].limitLinks(30_000, time.Millisecond)
				began := time.Now()
				var fleet sync.WaitGroup
				for i, d := range devices {
					d.CloseAbruptly()
					time.Sleep(time.Millisecond) // the listener's backlog is short
					fleet.Go(func() {
						d := c.nodes[returnsTo].connectDevice(harness.MQTTOptions{ID: fmt.Sprint("d", i)})
						d.Timeout = time.Hour
						d.MustSend(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: fmt.Sprint("to/", i), QoS: 1})
						if p, err := d.Receive(); err != nil || p.Code != 1 {
							t.Errorf("device %d has got %+v, %v after %v", i, p, err, time.Since(began))
						}
					})
				}
				fleet.Wait()
				c.await("the end of the old consumers", 10*time.Minute, func() bool {
					return c.nodes[0].countMQTTConsumers() == len(devices)
				})
			})
		})
	}
}

// The last member's server stalls or dies after each step of leaving, and a member joins elsewhere meanwhile.
func TestWorkerJoinsWhileTheLastOneLeaves(t *testing.T) {
	const shared, roundTrip, numSteps = "$share/g/jobs", 20 * time.Millisecond, 10
	for name, s := range map[string]struct {
		nextID string
		leave  func(*harness.Device)
		dies   bool
	}{
		"UNSUBSCRIBE": {"next", func(d *harness.Device) { d.Unsubscribe(shared) }, false},
		"close":       {"next", (*harness.Device).CloseAbruptly, false},
		"same client": {"last", (*harness.Device).CloseAbruptly, false},
		"crash":       {"next", (*harness.Device).CloseAbruptly, true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newMQTTCluster(t)
				leader, slow := c.nodes[0], c.nodes[1]
				slow.limitLinks(0, roundTrip)
				publisher := leader.connectDevice(harness.MQTTOptions{ID: "publisher"})
				for step := range numSteps {
					last := slow.connectDevice(harness.MQTTOptions{ID: "last"}).Subscribe(shared, 1)
					time.Sleep(time.Second)
					var leaving sync.WaitGroup
					leaving.Go(func() { s.leave(last) })
					time.Sleep(time.Duration(step)*roundTrip + roundTrip*3/4) // a response is on its way
					resume := []func(){c.net.Stall(slow.ip, leader.ip), c.net.Stall(slow.ip, c.nodes[2].ip)}
					time.Sleep(roundTrip)
					if s.dies {
						slow.kill()
					}
					options := harness.MQTTOptions{ID: s.nextID, Resume: true}
					c.nodes[2].connectDevice(options).Subscribe(shared, 1).Disconnect()
					for _, f := range resume {
						f()
					}
					if s.dies {
						slow.start()
					}
					leaving.Wait()
					time.Sleep(30 * time.Second) // until a sweep has finished the work of a dead server
					job := fmt.Sprint("after step ", step)
					publisher.Publish("jobs", job, 1)
					next := c.nodes[2].connectDevice(options)
					next.ExpectMessages("jobs " + job + " q1")
					next.Unsubscribe(shared)
					last.CloseAbruptly()
					leader.connectDevice(harness.MQTTOptions{ID: s.nextID}).Disconnect()
					c.await("the end of the group", time.Minute, func() bool {
						numStored := leader.callAPI("STREAM.INFO.$MQTT_sess", nil).State.Messages
						return leader.countMQTTConsumers() == 0 && numStored == 1 // the session of newMQTTCluster
					})
				}
			})
		})
	}
}

// A job is on its way to a worker's server when the worker leaves.
func TestJobInTransitGoesToAnotherWorkerAtOnce(t *testing.T) {
	const shared, roundTrip = "$share/g/jobs", 100 * time.Millisecond
	for name, leave := range map[string]func(*harness.Device){
		"UNSUBSCRIBE": func(d *harness.Device) { d.Unsubscribe(shared) },
		"DISCONNECT":  func(d *harness.Device) { d.Disconnect() },
		"close":       (*harness.Device).CloseAbruptly,
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newMQTTCluster(t)
				leader, far := c.nodes[0], c.nodes[1]
				far.limitLinks(0, roundTrip)
				publisher := leader.connectDevice(harness.MQTTOptions{ID: "publisher"})
				staying := leader.connectDevice(harness.MQTTOptions{ID: "staying"}).Subscribe(shared, 1)
				leaving := far.connectDevice(harness.MQTTOptions{ID: "leaving"}).Subscribe(shared, 1)
				time.Sleep(roundTrip)
				var left sync.WaitGroup
				left.Go(func() { leave(leaving) })
				const count = 20
				began := time.Now()
				for range count {
					publisher.Publish("jobs", "x", 1)
					time.Sleep(roundTrip / 4)
				}
				left.Wait()
				staying.Timeout = time.Second
				if got := len(collect(staying)); got != count {
					t.Errorf("%d of %d jobs have arrived after %v", got, count, time.Since(began))
				}
			})
		})
	}
}

// The other servers end the session after five minutes. Its device must learn that it has missed messages.
func TestCleanSessionIsDisconnectedAfterALongOutage(t *testing.T) {
	for _, filter := range []string{"jobs", "$share/g/jobs"} {
		t.Run(filter, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newMQTTCluster(t)
				d := c.nodes[1].connectDevice(harness.MQTTOptions{ID: "d", Version: 5}).Subscribe(filter, 1)
				const outage = 8 * time.Minute
				stallBetween(c.nodes[1], c.nodes[0], outage)
				stallBetween(c.nodes[1], c.nodes[2], outage)
				time.Sleep(outage)
				if got := c.nodes[0].countMQTTConsumers(); got != 0 {
					t.Errorf("%d consumers are left", got)
				}
				d.Timeout = 15 * time.Second
				if code := d.AwaitClose(); code != 0x80 {
					t.Errorf("DISCONNECT has the code %#x", code)
				}
			})
		})
	}
}

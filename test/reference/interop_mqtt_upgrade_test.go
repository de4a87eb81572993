package reference_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A cluster of the last release is upgraded one server at a time. Each server has a device with a clean session, which
// gets what all servers acknowledge while it is connected. A persistent session that is away gets everything.
func TestUpgradeWithMQTTSessions(t *testing.T) {
	t.Parallel()
	routes := []string{harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)}
	var configs [3]string
	var servers [3]harness.Server
	for i, addr := range routes {
		configs[i] = fmt.Sprintf("server_name: s%d, jetstream { store_dir: %q }\nmqtt { listen: \"127.0.0.1:-1\", js_api_timeout: \"15s\" }\n%s",
			i, t.TempDir(), harness.Cluster{Listen: addr, Routes: routes})
		servers[i] = harness.StartLastRelease(t, configs[i])
	}
	var clean [3]*harness.Device
	join := func(i int) {
		awaitHelmProbes(t, servers[i])
		clean[i] = harness.ConnectDevice(t, servers[i], harness.MQTTOptions{ID: fmt.Sprint("clean", i)}).Subscribe("a", 2)
	}
	for i := range servers {
		join(i)
	}
	persistent := harness.MQTTOptions{ID: "persistent", Resume: true}
	harness.ConnectDevice(t, servers[0], persistent).Subscribe("a", 2).Disconnect()

	var sent []string
	exchange := func() {
		for _, publisher := range clean {
			for qos := byte(1); qos <= 2; qos++ {
				payload := fmt.Sprint(len(sent))
				publisher.Publish("a", payload, qos)
				sent = append(sent, fmt.Sprint("a ", payload, " q", qos))
				for _, d := range clean {
					d.ExpectMessages(sent[len(sent)-1])
				}
			}
		}
	}
	exchange()
	for i := range servers {
		servers[i].Stop(t)
		servers[i] = harness.StartBinary(t, configs[i])
		join(i)
		exchange()
	}
	d := harness.ConnectDevice(t, servers[1], persistent)
	d.ExpectMessages(sent...)
	d.ExpectNothing()
}

// A group has a member on each server while they are upgraded. No member acknowledges a job before its server has been
// upgraded, so each stop hands jobs over.
func TestUpgradeWithSharedSubscription(t *testing.T) {
	t.Parallel()
	routes := []string{harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)}
	var configs [3]string
	var servers [3]harness.Server
	for i, addr := range routes {
		configs[i] = fmt.Sprintf("server_name: s%d, jetstream { store_dir: %q }\nmqtt { listen: \"127.0.0.1:-1\", js_api_timeout: \"15s\" }\n%s",
			i, t.TempDir(), harness.Cluster{Listen: addr, Routes: routes})
		servers[i] = harness.StartLastRelease(t, configs[i])
	}
	var mu sync.Mutex
	done := make(map[string]int)
	join := func(i int, acknowledges bool) {
		awaitHelmProbes(t, servers[i])
		d := harness.ConnectDevice(t, servers[i], harness.MQTTOptions{ID: fmt.Sprint("worker", i), Resume: i != 1})
		if !d.Connack.Present {
			d.Subscribe("$share/g/jobs", 1)
		}
		d.Timeout = time.Hour
		go func() {
			for acknowledges {
				p, err := d.Receive()
				if err != nil {
					return
				}
				mu.Lock()
				done[p.Payload]++
				mu.Unlock()
				_ = d.Send(harness.MQTTPacket{Type: harness.MQTTPuback, ID: p.ID}) // the next read fails too
			}
		}()
	}
	numSent := 0
	publish := func() {
		for _, from := range servers {
			for _, to := range servers {
				harness.AwaitDelivery(t, harness.Connect(t, from), harness.Connect(t, to), nats.NewInbox())
			}
			publisher := harness.ConnectDevice(t, from, harness.MQTTOptions{})
			for range 10 {
				publisher.Publish("jobs", fmt.Sprint(numSent), 1)
				numSent++
			}
		}
	}
	for i := range servers {
		join(i, false)
	}
	publish()
	for i := range servers {
		servers[i].Stop(t)
		servers[i] = harness.StartBinary(t, configs[i])
		join(i, true)
		publish()
	}
	harness.WaitUpTo(t, time.Minute, "each job is done", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(done) == numSent
	})
	mu.Lock()
	defer mu.Unlock()
	numDone := 0
	for _, n := range done {
		numDone += n
	}
	t.Logf("%d jobs were done %d times", numSent, numDone)
}

package jetstream_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// dimension is a thing that grows.
type dimension struct {
	name                string
	quickSize, soakSize int // of the small system
	grow                func(s *grownSystem, n int)
	accounts            func(n int) string // further accounts for the configuration
	isInStreams         bool               // it grows inside the streams that the operations use
	isFreeWhileIdle     bool               // no periodic work depends on it
}

var dimensions = []dimension{
	{name: "messages", quickSize: 1000, soakSize: 20_000, grow: growMessages, isInStreams: true},
	{name: "subjects", quickSize: 1000, soakSize: 20_000, grow: growSubjects, isInStreams: true},
	{name: "gaps", quickSize: 500, soakSize: 10_000, grow: growGaps, isInStreams: true},
	{name: "consumers", quickSize: 50, soakSize: 500, grow: growConsumers, isInStreams: true},
	{name: "pending", quickSize: 500, soakSize: 10_000, grow: growPending, isInStreams: true},
	{name: "streams", quickSize: 30, soakSize: 200, grow: growStreams},
	{name: "accounts", quickSize: 50, soakSize: 500, accounts: listAccounts, isFreeWhileIdle: true},
	{name: "subscriptions", quickSize: 1000, soakSize: 20_000, grow: growSubscriptions},
	{name: "retained", quickSize: 500, soakSize: 10_000, grow: growRetained},
	{name: "sessions", quickSize: 30, soakSize: 500, grow: growSessions},
}

// retentionStreams has a stream of each retention policy.
var retentionStreams = []string{"LOG", "WORK", "INTEREST"}

const (
	window      = 500 // messages that are sent before the sender waits
	concurrency = 8   // of the requests that create streams, consumers and sessions
)

// fill adds n messages to a stream.
func (s *grownSystem) fill(stream string, n int, msg func(i int) *nats.Msg) {
	want := s.api("STREAM.INFO."+stream, nil).State.Messages + n
	for i := range n {
		if i%window == 0 || i == n-1 {
			s.request(msg(i))
		} else {
			s.check(s.nc.PublishMsg(msg(i)))
		}
	}
	if got := s.api("STREAM.INFO."+stream, nil).State.Messages; got != want {
		s.t.Fatalf("%s has %d messages, want %d", stream, got, want)
	}
}

// growMessages adds messages on ten subjects. Their IDs stay in the duplicate window.
func growMessages(s *grownSystem, n int) {
	for _, stream := range retentionStreams {
		s.fill(stream, n, func(i int) *nats.Msg {
			return newMsg(fmt.Sprintf("%s.old.%d.v", stream, i%10), "Nats-Msg-Id", s.unique("old"))
		})
	}
}

// growSubjects adds messages with a subject each. In LOG, they have a TTL.
func growSubjects(s *grownSystem, n int) {
	headers := map[string][]string{"LOG": {"Nats-TTL", "24h"}, "COUNTER": {"Nats-Incr", "+1"}}
	for stream := range streamConfigs {
		s.fill(stream, n, func(i int) *nats.Msg {
			m := newMsg(fmt.Sprintf("%s.old.%d.v", stream, i), headers[stream]...)
			m.Data = nil // a counter takes no payload
			return m
		})
	}
}

// growGaps makes one gap of n messages, and then n gaps of one message.
func growGaps(s *grownSystem, n int) {
	for _, stream := range retentionStreams {
		s.fill(stream, 3*n, func(i int) *nats.Msg {
			if i < n || i%2 == 1 {
				return newMsg(stream + ".old.removed")
			}
			return newMsg(stream + ".old.kept")
		})
		s.api("STREAM.PURGE."+stream, object{"filter": stream + ".old.removed"})
	}
}

var temporaryRefusal = regexp.MustCompile("temporarily unavailable|stream is offline")

// createWithRetries repeats a create request that a busy cluster has refused for the moment.
func createWithRetries(nc *nats.Conn, m *nats.Msg) error {
	for deadline := time.Now().Add(growthTimeout); ; {
		_, err := request(nc, m)
		if err == nil || !temporaryRefusal.MatchString(err.Error()) || time.Now().After(deadline) {
			return err
		}
	}
}

// growConsumers adds consumers whose filters match no message.
func growConsumers(s *grownSystem, n int) {
	for _, stream := range retentionStreams {
		harness.Parallel(s.t, n, concurrency, func(i int) error {
			name := fmt.Sprint("idle", i)
			body := consumerCreation(stream, name, object{"filter_subject": fmt.Sprintf("%s.idle.%d", stream, i)})
			return createWithRetries(s.nc, apiMsg("CONSUMER.CREATE."+stream+"."+name, body))
		})
	}
}

func growPending(s *grownSystem, n int) {
	for _, q := range s.queues {
		s.fill(q.stream, n, func(int) *nats.Msg { return newMsg(q.subject()) })
		for len(q.pending) < n {
			q.pending = append(q.pending, s.pull(q, min(window, n-len(q.pending)))...)
		}
		if got := s.api("CONSUMER.INFO."+q.stream+"."+q.consumer, nil).AckPending; got != n {
			s.t.Fatalf("%s has %d pending messages, want %d", q.subject(), got, n)
		}
	}
}

// growStreams adds memory streams, which spare the test a sync each.
func growStreams(s *grownSystem, n int) {
	harness.Parallel(s.t, n, concurrency, func(i int) error {
		name := fmt.Sprint("IDLE", i)
		return createWithRetries(s.nc, apiMsg("STREAM.CREATE."+name, s.streamConfig(name, object{"storage": "memory"})))
	})
}

func listAccounts(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "IDLE%[1]d { jetstream: enabled, users: [{user: idle%[1]d, password: idle}] }\n", i)
	}
	return b.String()
}

// growSubscriptions adds literal, wildcard and queue subscriptions on a connection of their own.
func growSubscriptions(s *grownSystem, n int) {
	forms := []string{"SUB idle.%[1]d %[1]d\r\n", "SUB idle.%[1]d.* %[1]d\r\n", "SUB idle.%[1]d queue %[1]d\r\n"}
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, forms[i%len(forms)], i)
	}
	w := harness.OpenWire(s.t, s.servers[0]) // only now, because the time for CONNECT is limited
	w.Send(s.t, `CONNECT {"verbose":false}`+"\r\n")
	w.Send(s.t, b.String())
	w.ExpectAlive(s.t)
	for _, srv := range s.servers[1:] {
		harness.WaitUntil(s.t, "the subscriptions have reached all servers", func() bool {
			var varz struct{ Subscriptions int }
			harness.GetJSON(s.t, srv, "/varz", &varz)
			return varz.Subscriptions >= n
		})
	}
}

func growRetained(s *grownSystem, n int) {
	for done := 0; done < n; done += window {
		count := min(window, n-done)
		for i := range count {
			topic := fmt.Sprintf("old/%d/v", done+i)
			s.device.MustSend(harness.MQTTPacket{Type: harness.MQTTPublish, ID: uint16(i + 1), Topic: topic, Payload: "1", QoS: 1, Retain: true})
		}
		for range count {
			s.device.Await(harness.MQTTPuback)
		}
	}
}

// growSessions adds persistent sessions that are offline, with one filter each.
func growSessions(s *grownSystem, n int) {
	harness.Parallel(s.t, n, concurrency, func(i int) error {
		c, err := harness.DialMQTT(s.mqttAddr, harness.MQTTOptions{ID: fmt.Sprint("idle", i), Resume: true})
		if err != nil {
			return err
		}
		subscribe := harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: fmt.Sprintf("idle/%d", i), QoS: 1}
		return errors.Join(c.Exchange(subscribe, harness.MQTTSuback), c.Close())
	})
}

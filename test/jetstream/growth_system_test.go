package jetstream_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// growthTimeout only catches hangs.
const growthTimeout = time.Minute

// The streams of every system. A stream's subjects begin with its name, and the second token tells their use:
//
//	old     the messages that a dimension adds
//	few     one message before the old ones, and one after them
//	idle    the filters of the consumers that a dimension adds
//	op      the messages of operations
//	others  the messages for the consumer of that name
var streamConfigs = map[string]object{
	"LOG": {
		"allow_rollup_hdrs": true, "subject_delete_marker_ttl": time.Second, "allow_msg_ttl": true, "allow_msg_schedules": true,
		"allow_atomic": true, "allow_batched": true, "duplicate_window": time.Hour,
		"republish":         object{"src": "LOG.op.republished", "dest": "republished"},
		"subject_transform": object{"src": "LOG.op.transformed", "dest": "LOG.op.target"},
	},
	"KV":       {"max_msgs_per_subject": 1, "allow_rollup_hdrs": true, "discard": "new"},
	"WORK":     {"retention": "workqueue"},
	"INTEREST": {"retention": "interest"},
	"COUNTER":  {"allow_msg_counter": true},
}

// grownSystem is one or three servers with the streams, consumers and clients that the operations use.
type grownSystem struct {
	t         *testing.T
	servers   []harness.Server
	replicas  int
	operation string // the one that runs, for failure messages

	nc, admin *nats.Conn     // of the account APP, and of the system account
	inbox     chan *nats.Msg // of the subjects inbox.> and delivered
	queues    []*queue
	mqttAddr  string
	device    *harness.Device // has a persistent session

	grownAt    time.Time // just before the second of the few messages
	otherBytes int       // received over HTTP and MQTT
	lastID     int
}

// startSystem starts a system in which one dimension has the given size.
func startSystem(t *testing.T, start harness.Starter, replicas int, d dimension, size int) *grownSystem {
	s := &grownSystem{t: t, replicas: replicas, operation: "setup"}
	var extraAccounts string
	if d.accounts != nil {
		extraAccounts = d.accounts(size)
	}
	// Syncs would add a large constant to each operation, in which the growth could hide.
	s.servers = harness.StartJetStreamCluster(t, harness.JetStreamOptions{
		Size: replicas, Starter: start, JetStream: `sync_interval: "1h", limits { default_max_consumers: 1000000 }`,
		Config: fmt.Sprintf(`
			ping_interval: "1h"
			mqtt { listen: "127.0.0.1:-1", js_api_timeout: "1m" }
			accounts {
				APP { jetstream: enabled, users: [{user: app, password: app}] }
				SPARE { jetstream: enabled }
				SYS { users: [{user: admin, password: admin}] }
				%s
			}
			system_account: SYS
			no_auth_user: app`, extraAccounts),
	}).Servers
	s.nc = harness.Connect(t, s.servers[0])
	s.admin = harness.Connect(t, s.servers[0], nats.UserInfo("admin", "admin"))
	s.inbox = make(chan *nats.Msg, window)
	for _, subject := range []string{"inbox.>", "delivered"} { // a push consumer needs a literal subscription
		_, err := s.nc.ChanSubscribe(subject, s.inbox)
		s.check(err)
	}
	s.mqttAddr = harness.MQTTAddr(t, s.servers[0])
	s.createAssets()
	s.device = harness.ConnectDevice(t, s.servers[0], harness.MQTTOptions{ID: "device", Resume: true})
	s.device.Subscribe("device/in", 2).PublishRetained("few/first/v", "1", 1)

	if replicas > 1 {
		s.gatherLeaders()
	}

	s.publishFew("first")
	if d.grow != nil {
		d.grow(s, size)
	}
	s.grownAt = time.Now()
	s.publishFew("last")
	return s
}

func (s *grownSystem) createAssets() {
	for name := range streamConfigs {
		s.api("STREAM.CREATE."+name, s.streamConfig(name, nil))
	}
	s.createConsumer("INTEREST", "holder", object{"filter_subjects": []string{"INTEREST.old.>", "INTEREST.few.>", "INTEREST.op.>"}})
	s.createConsumer("LOG", "pushed", object{"filter_subject": "LOG.pushed.>", "ack_policy": "none", "deliver_subject": "delivered"})
	s.queues = []*queue{
		logQueue: {stream: "LOG", consumer: "worker"}, cumulativeQueue: {stream: "LOG", consumer: "cumulative"},
		workQueue: {stream: "WORK", consumer: "worker"}, interestQueue: {stream: "INTEREST", consumer: "worker"},
	}
	for _, q := range s.queues {
		s.createConsumer(q.stream, q.consumer, q.config())
	}
}

// gatherLeaders makes the first server lead everything. A request to a remote leader costs several times as much as a
// local one, so the two systems must not differ in that.
func (s *grownSystem) gatherLeaders() {
	preferred := object{"placement": object{"preferred": "N0"}}
	move := func(nc *nats.Conn, stepDown string, leader func() string) {
		harness.WaitUpTo(s.t, growthTimeout, stepDown+" has made N0 the leader", func() bool {
			current := leader()
			if current != "N0" && current != "" {
				_, _ = request(nc, apiMsg(stepDown, preferred)) // it is refused during an election, and then repeated
			}
			return current == "N0"
		})
	}
	move(s.admin, "META.LEADER.STEPDOWN", func() string {
		var jsz struct {
			Meta struct{ Leader string } `json:"meta_cluster"`
		}
		harness.GetJSON(s.t, s.servers[0], "/jsz", &jsz)
		return jsz.Meta.Leader
	})
	names, err := s.nc.Request("$JS.API.STREAM.NAMES", nil, growthTimeout)
	s.check(err)
	var list struct{ Streams []string }
	s.check(json.Unmarshal(names.Data, &list))
	for _, stream := range list.Streams {
		move(s.nc, "STREAM.LEADER.STEPDOWN."+stream, func() string {
			info, _ := request(s.nc, apiMsg("STREAM.INFO."+stream, nil)) // a refusal names no leader
			return info.Cluster.Leader
		})
	}
}

func (s *grownSystem) publishFew(token string) {
	for _, stream := range []string{"LOG", "KV", "WORK", "INTEREST"} {
		s.publish(stream + ".few." + token)
	}
}

// streamConfig returns the configuration of a stream, with the given changes.
func (s *grownSystem) streamConfig(name string, changes object) object {
	config := object{"name": name, "subjects": []string{name + ".>"}, "num_replicas": s.replicas, "allow_direct": true}
	maps.Copy(config, streamConfigs[name])
	maps.Copy(config, changes)
	return config
}

func consumerCreation(stream, name string, settings object) object {
	config := object{"durable_name": name, "ack_policy": "explicit"}
	maps.Copy(config, settings)
	return object{"stream_name": stream, "config": config}
}

func (s *grownSystem) createConsumer(stream, name string, settings object) {
	s.api("CONSUMER.CREATE."+stream+"."+name, consumerCreation(stream, name, settings))
}

// response has the fields of the servers' responses that the operations use.
type response struct {
	Error          *struct{ Description string }
	Seq            uint64
	DeliverSubject string `json:"deliver_subject"`
	AckPending     int    `json:"num_ack_pending"`
	Cluster        struct{ Leader string }
	State          struct {
		Messages int
		FirstSeq uint64 `json:"first_seq"`
	}
}

func (s *grownSystem) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%s: %v", s.operation, err)
	}
}

// request sends a request, and returns an error if it is refused. An empty response is a success.
func request(nc *nats.Conn, m *nats.Msg) (r response, err error) {
	reply, err := nc.RequestMsg(m, growthTimeout)
	if err == nil && len(reply.Data) > 0 {
		err = json.Unmarshal(reply.Data, &r)
	}
	if err != nil {
		return r, fmt.Errorf("%s: %w", m.Subject, err)
	}
	if r.Error != nil {
		return r, fmt.Errorf("%s: %s", m.Subject, r.Error.Description)
	}
	return r, nil
}

func apiMsg(subject string, body object) *nats.Msg {
	m := &nats.Msg{Subject: "$JS.API." + subject}
	if body != nil {
		m.Data, _ = json.Marshal(body) // the bodies are literals
	}
	return m
}

// newMsg returns a message with the given names and values as its headers.
func newMsg(subject string, headers ...string) *nats.Msg {
	m := nats.NewMsg(subject)
	m.Data = []byte("payload")
	for i := 0; i < len(headers); i += 2 {
		m.Header.Set(headers[i], headers[i+1])
	}
	return m
}

func (s *grownSystem) request(m *nats.Msg) response {
	r, err := request(s.nc, m)
	s.check(err)
	return r
}

func (s *grownSystem) api(subject string, body object) response {
	return s.request(apiMsg(subject, body))
}

// publish stores a message, and returns its sequence.
func (s *grownSystem) publish(subject string, headers ...string) uint64 {
	return s.request(newMsg(subject, headers...)).Seq
}

// send sends a request whose responses go to the inbox.
func (s *grownSystem) send(m *nats.Msg) {
	m.Reply = "inbox.reply"
	s.check(s.nc.PublishMsg(m))
}

// next returns the next message of the inbox. A status other than the end of a batch fails the test.
func (s *grownSystem) next() *nats.Msg {
	m := harness.Receive(s.t, s.operation, s.inbox)
	if status := m.Header.Get("Status"); status != "" && status != "204" {
		s.check(fmt.Errorf("status %s %s", status, m.Header.Get("Description")))
	}
	return m
}

func (s *grownSystem) get(path string) {
	status, body := harness.Get(s.t, s.servers[0], path)
	if status != http.StatusOK {
		s.check(fmt.Errorf("status %d: %s", status, body))
	}
	s.otherBytes += len(body)
}

// unique returns prefix with a number that has not been used before.
func (s *grownSystem) unique(prefix string) string {
	s.lastID++
	return fmt.Sprint(prefix, s.lastID)
}

func (s *grownSystem) receivedBytes() int {
	return int(s.nc.Stats().InBytes+s.admin.Stats().InBytes) + s.otherBytes
}

// The indexes of system.queues.
const (
	logQueue = iota
	cumulativeQueue
	workQueue
	interestQueue
)

// queue is a pull consumer with a subject of its own.
type queue struct {
	stream, consumer string
	pending          []string // the ack subjects of the unacknowledged messages, oldest first
}

func (q *queue) subject() string { return q.stream + "." + q.consumer }

func (q *queue) config() object {
	config := object{"filter_subject": q.subject(), "ack_wait": 24 * time.Hour, "max_ack_pending": -1}
	if q.consumer == "cumulative" {
		config["ack_policy"] = "all"
	}
	return config
}

// pull fetches n messages, and returns their ack subjects.
func (s *grownSystem) pull(q *queue, n int) (acks []string) {
	s.send(apiMsg("CONSUMER.MSG.NEXT."+q.stream+"."+q.consumer, object{"batch": n}))
	for range n {
		m := s.next()
		if !strings.HasPrefix(m.Reply, "$JS.ACK.") {
			s.check(fmt.Errorf("got %q on %s instead of a delivery", m.Data, m.Subject))
		}
		acks = append(acks, m.Reply)
	}
	return acks
}

// deliver publishes and pulls a message, and returns its ack subject.
func (s *grownSystem) deliver(q *queue) string {
	s.publish(q.subject())
	return s.pull(q, 1)[0]
}

// ack sends an acknowledgement of any kind, and waits until it is confirmed.
func (s *grownSystem) ack(subject, kind string) {
	s.request(&nats.Msg{Subject: subject, Data: []byte(kind)})
}

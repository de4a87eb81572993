package main

// This file has the random servers, streams, workers and faults of TestToolsAgreeWithTheRecord. It runs on fake time.

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/trace"
)

// The streams. The first has the subjects s.>, and the others get its messages.
const origin, mirror, sourcing, republished = "ORIGIN", "MIRROR", "SOURCING", "REPUBLISHED"

// orders is a stream without consumers, whose messages share their trace ids with those of the origin.
const orders = "ORDERS"

const (
	worldAckWait = 2 * time.Second
	// worldMaxAge is no multiple of the time between steps, so that no message expires during one.
	worldMaxAge = 7*time.Second + 333*time.Millisecond
)

type jsonObject = map[string]any

// agreementWorld is one server or a cluster of three, with the record of what has happened there.
type agreementWorld struct {
	*rand.Rand
	t     *testing.T
	began time.Time
	story []string

	net       *simnet.Network
	nodes     []*agreementNode
	collector *spanCollector

	retention   api.Retention
	streams     []string
	consumers   []*recordedConsumer
	messages    []*recordedMessage
	lastSilence time.Time // when a worker last got a message and did not answer
	numFaults   int
}

type agreementNode struct {
	simserver.Machine
	name, ip, dir string
	server        *server.Server
	numRuns       int
	clients       map[string]*nats.Conn
}

// simulatedDialer implements nats.CustomDialer.
type simulatedDialer struct{ host *simnet.Host }

func (d simulatedDialer) Dial(_, addr string) (net.Conn, error) {
	return d.host.Dial(addr, time.Second)
}

func pickOne[T any](w *agreementWorld, choices ...T) T { return choices[w.IntN(len(choices))] }

func (w *agreementWorld) note(format string, v ...any) {
	w.story = append(w.story, fmt.Sprintf("%8v ", time.Since(w.began).Round(time.Millisecond))+fmt.Sprintf(format, v...))
}

func startAgreementWorld(t *testing.T, seed uint64, collector *spanCollector) *agreementWorld {
	w := &agreementWorld{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, began: time.Now(), net: simnet.New(), collector: collector}
	dialer = simulatedDialer{w.net.Host("10.0.1.1")}
	for i := range pickOne(w, 1, 1, 3) {
		n := &agreementNode{name: simserver.Name(i), ip: simserver.IP(i), dir: t.TempDir()}
		n.Disk = vfs.NewDurableMem()
		w.nodes = append(w.nodes, n)
	}
	t.Cleanup(func() {
		dialer = nil
		if t.Failed() {
			t.Logf("MIDGE_SEED=%d, with %d servers:\n%s", seed, len(w.nodes), strings.Join(w.story, "\n"))
		}
		w.stop()
		time.Sleep(2 * time.Minute) // in which the last goroutines end
	})
	var starting sync.WaitGroup
	for _, n := range w.nodes {
		starting.Go(func() { w.start(n) })
	}
	starting.Wait()
	w.awaitHealth()
	return w
}

func (n *agreementNode) nameRun() string { return fmt.Sprint(n.name, "-", n.numRuns) }

func (w *agreementWorld) start(n *agreementNode) {
	n.numRuns++
	config := fmt.Sprintf(`server_name: %s, listen: "%s:4222", ui: true
		jetstream {store_dir: %q, max_memory_store: 1GB, max_file_store: 1GB}
		accounts {APP {jetstream: enabled, users: [{user: app, password: x}]}, $SYS {users: [{user: admin, password: x}]}}
		trace {jetstream: lifecycle, history {max_bytes: 1MB}
			sample: [{account: APP, subject: "s.>", rate: 100}], otlp {url: "%s/%s", compression: none}}`,
		n.name, n.ip, filepath.ToSlash(n.dir), w.collector.URL, n.nameRun())
	if len(w.nodes) > 1 {
		config += fmt.Sprintf(`
			cluster {name: C, listen: "%s:6222", routes: ["nats://10.0.0.1:6222", "nats://10.0.0.2:6222", "nats://10.0.0.3:6222"]}`, n.ip)
	}
	o, _, err := conf.Parse(config, n.name)
	if err != nil {
		panic(err) // a mistake in the test
	}
	n.Machine = simserver.NewMachine(w.net, n.ip, n.Disk)
	o.Network, o.NoSigs = n.Host, true
	n.server, n.clients = testutil.Must(n.NewServer(o, nil)), make(map[string]*nats.Conn)
	addTelemetryAndLivePage(n.server, o)
	n.server.Start()
}

func (n *agreementNode) stop() {
	for _, nc := range n.clients {
		nc.Close()
	}
	n.server.Shutdown()
}

func (w *agreementWorld) stop() {
	var stopping sync.WaitGroup
	for _, n := range w.nodes {
		stopping.Go(n.stop)
	}
	stopping.Wait()
}

// connect returns the client of that name. Different names are on different servers.
func (w *agreementWorld) connect(name string) *nats.Conn {
	n := w.nodes[int(name[len(name)-1])%len(w.nodes)]
	if n.clients[name] == nil {
		n.clients[name] = testutil.Must(nats.Connect(n.ip+":4222", nats.UserInfo("app", "x"), nats.Name(name),
			nats.NoReconnect(), nats.SetCustomDialer(dialer)))
	}
	return n.clients[name]
}

// tryAPI sends a request to the JetStream API. It returns the error in the response too.
func (w *agreementWorld) tryAPI(subject string, body, into any) error {
	var text []byte
	if body != nil {
		text = testutil.Must(json.Marshal(body))
	}
	m, err := w.connect("setup").Request(api.Prefix+subject, text, time.Second)
	if err != nil {
		return err
	}
	var r api.Response
	if err := errors.Join(json.Unmarshal(m.Data, &r), json.Unmarshal(m.Data, &into)); err != nil || r.Error == nil {
		return err
	}
	return r.Error
}

func (w *agreementWorld) callAPI(subject string, body, into any) {
	if err := w.tryAPI(subject, body, into); err != nil {
		w.t.Fatalf("%s: %v", subject, err)
	}
}

func (w *agreementWorld) getInfo(stream string) (info api.StreamInfo) {
	w.callAPI("STREAM.INFO."+stream, nil, &info)
	return info
}

// awaitHealth waits until all servers are healthy, and all streams have a leader.
func (w *agreementWorld) awaitHealth() {
	isDown := func(n *agreementNode) bool { return simserver.GetPage(n.server, "/healthz").Code != http.StatusOK }
	isLeaderless := func(stream string) bool {
		var info api.StreamInfo
		return w.tryAPI("STREAM.INFO."+stream, nil, &info) != nil || (len(w.nodes) > 1 && info.Cluster.Leader == "")
	}
	streams := w.streams
	if len(streams) > 0 {
		streams = append([]string{orders}, streams...)
	}
	for began := time.Now(); slices.ContainsFunc(w.nodes, isDown) || slices.ContainsFunc(streams, isLeaderless); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			w.t.Fatal("the servers do not recover")
		}
	}
}

func (w *agreementWorld) createStreams() {
	w.retention = pickOne(w, api.LimitsRetention, api.LimitsRetention, api.InterestRetention, api.WorkQueueRetention)
	config := pickOne(w, jsonObject{}, jsonObject{"max_msgs": 3}, jsonObject{"max_msgs": 4, "discard": "new"},
		jsonObject{"max_bytes": 700}, jsonObject{"max_age": worldMaxAge})
	config["subjects"], config["retention"] = []string{"s.>"}, w.retention
	republishes := w.IntN(4) == 0
	if republishes {
		config["republish"] = jsonObject{"src": "s.>", "dest": "r.>"}
	}
	if w.retention == api.WorkQueueRetention {
		w.createStream(origin, config, pickOne(w, []string{"s.*.*"}, []string{"s.a.*"}, []string{"s.a.*", "s.b.*"})...)
	} else {
		w.createStream(origin, config, []string{"s.*.*", pickOne(w, "s.a.*", "s.*.*")}[w.IntN(2):]...)
	}
	if republishes {
		w.createStream(republished, jsonObject{"subjects": []string{"r.>"}}, "r.a.*")
	}
	if w.retention != api.WorkQueueRetention && w.IntN(3) == 0 {
		w.createStream(mirror, jsonObject{"mirror": jsonObject{"name": origin}}, []string{"s.*.*"}[w.IntN(2):]...)
	}
	if w.retention != api.WorkQueueRetention && w.IntN(3) == 0 {
		config := jsonObject{"subjects": []string{"other"}, "sources": []jsonObject{{"name": origin}}, "duplicate_window": time.Hour}
		w.createStream(sourcing, config, []string{"s.*.*"}[w.IntN(2):]...)
	}
	w.callAPI("STREAM.CREATE."+orders, jsonObject{"name": orders, "subjects": []string{"order"}, "num_replicas": len(w.nodes)}, nil)
	time.Sleep(time.Second) // the copies create their consumers
}

// createStream creates a stream with a consumer for each filter.
func (w *agreementWorld) createStream(name string, config jsonObject, filters ...string) {
	config["name"], config["num_replicas"] = name, pickOne(w, 1, len(w.nodes), len(w.nodes))
	w.callAPI("STREAM.CREATE."+name, config, nil)
	w.streams = append(w.streams, name)
	w.note("stream %v", config)
	for _, filter := range filters {
		c := &recordedConsumer{stream: name, config: api.ConsumerConfig{
			Durable: fmt.Sprint("c", len(w.consumers)), FilterSubject: filter, AckPolicy: api.AckExplicit, AckWait: worldAckWait,
			MaxDeliver: pickOne(w, -1, 1, 2, 3), DeliverPolicy: api.DeliverAll, ReplayPolicy: api.ReplayInstant,
		}}
		if w.retention == api.LimitsRetention && w.IntN(5) == 0 {
			c.config.AckPolicy = api.AckAll
		}
		w.callAPI("CONSUMER.CREATE."+name+"."+c.config.Durable, jsonObject{"stream_name": name, "config": c.config}, nil)
		w.consumers = append(w.consumers, c)
		w.note("consumer %s of %s: filter %s, ack_policy %v, max_deliver %d", c.config.Durable, name, filter, c.config.AckPolicy, c.config.MaxDeliver)
	}
}

// publish records a new message, which send must publish.
func (w *agreementWorld) publish(send func(*recordedMessage)) {
	m := &recordedMessage{id: fmt.Sprint("m", len(w.messages)), copies: make(map[string]*recordedCopy), attempts: make(map[string][]recordedAttempt)}
	m.subject = pickOne(w, "s.a.", "s.a.", "s.b.") + m.id
	m.isTaken = slices.Contains(w.streams, sourcing) && w.IntN(4) == 0
	if m.isTaken {
		testutil.Must(w.connect("publisher").RequestMsg(&nats.Msg{Subject: "other", Header: nats.Header{nats.MsgIdHdr: {m.id}}}, time.Second))
	}
	before := w.getInfo(origin).State.LastSeq
	send(m)
	time.Sleep(50 * time.Millisecond)
	seq := w.getInfo(origin).State.LastSeq
	m.isRefused = seq == before
	if !m.isRefused {
		m.copies[origin] = &recordedCopy{seq: seq}
	}
	w.messages = append(w.messages, m)
	w.note("%s is published: sequence %d, refused %t, id taken %t", m.subject, seq, m.isRefused, m.isTaken)
}

// readStreams brings the record of the stored messages up to date.
func (w *agreementWorld) readStreams() {
	synctest.Wait()
	for _, m := range w.messages {
		for _, stream := range w.streams {
			stored := m.copies[stream]
			if m.isRefused || (stored != nil && (stored.isGone || stream != origin)) { // only the origin removes messages
				continue
			}
			subject := m.subject
			if stream == republished {
				subject = "r" + subject[1:]
			}
			var got struct{ Message struct{ Seq uint64 } }
			switch err := w.tryAPI("STREAM.MSG.GET."+stream, jsonObject{"last_by_subj": subject}, &got); {
			case err == nil:
				m.copies[stream] = &recordedCopy{seq: got.Message.Seq}
			case !errors.Is(err, api.ErrNoMessageFound):
				w.t.Fatalf("get %s from %s: %v", subject, stream, err)
			case stored != nil:
				stored.isGone = true
				w.note("%s is gone", m.id)
			}
		}
	}
}

// work lets a worker fetch a message from c, and deal with it.
func (w *agreementWorld) work(c *recordedConsumer) {
	name := pickOne(w, "worker1", "worker2")
	answer := pickOne(w, trace.LifeAck, trace.LifeAck, trace.LifeAck, trace.LifeNak, trace.LifeTerm, trace.LifeTimeout)
	nc := w.connect(name)
	got := testutil.Must(nc.Request(api.Prefix+"CONSUMER.MSG.NEXT."+c.stream+"."+c.config.Durable, []byte(`{"no_wait":true}`), time.Second))
	numbers, isDelivery := acksubject.Parse([]byte(got.Reply))
	if !isDelivery {
		return
	}
	if body, has := map[trace.LifeType]string{trace.LifeAck: "+ACK", trace.LifeNak: "-NAK", trace.LifeTerm: "+TERM"}[answer]; has {
		testutil.Must(nc.Request(got.Reply, []byte(body), time.Second))
	} else {
		w.lastSilence = time.Now()
	}
	if answer == trace.LifeAck || answer == trace.LifeTerm {
		c.answeredUpTo = max(c.answeredUpTo, numbers.StreamSeq)
	}
	m := w.findMessage(got.Subject)
	m.attempts[c.config.Durable] = append(m.attempts[c.config.Durable], recordedAttempt{numbers.Deliveries, name, answer, time.Now()})
	w.note("%s gets delivery %d of %s from %s: %s", name, numbers.Deliveries, m.id, c.config.Durable, answer)
}

// findMessage returns the message whose id is the last token of a subject, or nil.
func (w *agreementWorld) findMessage(subject string) *recordedMessage {
	for _, m := range w.messages {
		if strings.HasSuffix("."+subject, "."+m.id) {
			return m
		}
	}
	return nil
}

// remove purges the origin, or deletes one of its messages.
func (w *agreementWorld) remove() {
	state := w.getInfo(origin).State
	if w.IntN(3) == 0 {
		w.callAPI("STREAM.PURGE."+origin, nil, nil)
		w.note("purge")
	} else if state.Messages > 0 {
		w.callAPI("STREAM.MSG.DELETE."+origin, jsonObject{"seq": state.FirstSeq, "no_erase": true}, nil)
		w.note("delete %d", state.FirstSeq)
	}
}

// leave creates a consumer of the origin, and deletes it before it has handled anything.
func (w *agreementWorld) leave() {
	if w.retention == api.WorkQueueRetention {
		return
	}
	config := jsonObject{"durable_name": "idle", "filter_subject": "s.b.*", "ack_policy": "explicit"}
	w.callAPI("CONSUMER.CREATE."+origin+".idle", jsonObject{"stream_name": origin, "config": config}, nil)
	w.callAPI("CONSUMER.DELETE."+origin+".idle", nil, nil)
	w.readStreams()
	for _, m := range w.messages {
		m.isLeft = m.isLeft || (!m.isRefused && !m.copies[origin].isGone && strings.HasPrefix(m.subject, "s.b."))
	}
	w.note("a consumer of s.b.* is created and deleted")
}

// injectFault restarts or kills a server, or changes a leader, and waits for the recovery.
func (w *agreementWorld) injectFault() {
	w.numFaults++
	n, stream := pickOne(w, w.nodes...), pickOne(w, w.streams...)
	switch kind := w.IntN(3); {
	case kind == 0 && w.getInfo(stream).Config.Replicas > 1:
		w.note("the leader of %s steps down", stream)
		w.callAPI("STREAM.LEADER.STEPDOWN."+stream, nil, nil)
	case kind == 1:
		w.note("%s restarts", n.name)
		n.stop()
		w.start(n)
	default:
		time.Sleep(time.Until(w.lastSilence.Add(time.Second))) // a consumer may forget its very last delivery, and repeat it
		w.note("%s is killed", n.name)
		w.collector.ignore(n.nameRun())
		disk := n.Kill(nil)
		n.stop()
		n.Disk = disk
		w.start(n)
	}
	time.Sleep(100 * time.Millisecond)
	w.awaitHealth()
}

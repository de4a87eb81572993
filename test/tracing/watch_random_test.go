package tracing_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// The size limits at which the random traffic aims.
const (
	watchMaxPayload     = 8192
	watchMaxControlLine = 1024
	watchMaxStored      = 1000
)

// The same random traffic runs without and with a watch. Subscribers, the stream, its consumer and the publishers' own
// traces get the same bytes both times. [D-21]
func TestWatchChangesNothing(t *testing.T) {
	from, to := testutil.SeedRange(3)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) { compareWithAndWithoutWatch(t, seed) })
		})
	}
}

// compareWithAndWithoutWatch needs fake time, because a server waits only watch.ReportTimeout for the reports of the
// others.
func compareWithAndWithoutWatch(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	x := newWatchTraffic(t, rng)
	x.run(seed, 0)
	results := x.startWatch(x.all[rng.IntN(4)], "all", `,"rate":1000`)
	x.startWatch(x.all[rng.IntN(4)], "failed", `,"rate":5,"failed":true`)
	published := x.run(seed, 1)
	time.Sleep(watch.DefaultResponseTimeout + time.Second) // all traces and results have arrived by then
	if difference := x.difference(); difference != "" {
		t.Error(difference)
	}
	n, _, err := results.Pending()
	if err != nil || n < published {
		t.Fatalf("the watch has seen %d of %d messages: %v", n, published, err)
	}
	for range n {
		var r watch.Result
		testutil.Check(t, json.Unmarshal(harness.Next(t, results).Data, &r))
		if r.Missing > 0 {
			t.Errorf("%d servers did not report on %.40s from %s", r.Missing, r.Subject, r.Server)
		}
	}
}

// startWatch starts a watch that lasts for one lease, and returns the subscription of its results.
func (x *watchTraffic) startWatch(srv harness.Server, id, more string) *nats.Subscription {
	nc := watchClient(x.t, srv, "admin", "")
	results := harness.Subscribe(x.t, nc, watch.ResultPrefix+id)
	if code := requestWatch(x.t, nc, id, more); code != 0 {
		x.t.Fatalf("the watch is refused with the code %d", code)
	}
	time.Sleep(100 * time.Millisecond) // it has reached all servers by then
	return results
}

// watchTraffic is a network with random subscribers, and what they received in each of two runs.
type watchTraffic struct {
	*watchNetwork
	t          *testing.T
	publishers []*harness.Wire // one for each server
	receivers  []watchReceiver
	probes     [][]watchProbe // for each account
	js         nats.JetStreamContext

	mu       sync.Mutex
	received [2][]string
}

// watchReceiver is a client whose input is recorded. The members of a queue group have the same name.
type watchReceiver struct {
	name string
	wire *harness.Wire
}

// watchProbe is a client that sends and receives the messages with which settle empties the links.
type watchProbe struct {
	nc  *nats.Conn
	sub *nats.Subscription
}

func newWatchTraffic(t *testing.T, rng *rand.Rand) *watchTraffic {
	config := fmt.Sprintf("max_payload: %d, max_control_line: %d, trace { jetstream: lifecycle }", watchMaxPayload, watchMaxControlLine)
	x := &watchTraffic{t: t, watchNetwork: startWatchNetwork(t, config, rng.IntN(3), rng.IntN(4))}
	connect := func(srv harness.Server, name, user, subscription string, headers bool) *harness.Wire {
		w := harness.OpenWire(t, srv)
		w.Send(t, fmt.Sprintf(`CONNECT {"user":%q,"pass":"x","verbose":false,"headers":%[2]v,"no_responders":%[2]v}|SUB %s 1|`, user, headers, subscription))
		w.ExpectAlive(t)
		x.receivers = append(x.receivers, watchReceiver{name, w})
		return w
	}
	for i, srv := range x.all {
		x.publishers = append(x.publishers, connect(srv, fmt.Sprint("publisher ", i), "app", fmt.Sprint("reply.", i), true))
		connect(srv, fmt.Sprint("importer ", i), "other", []string{"in.*", "in.bill", "in.open"}[rng.IntN(3)], rng.IntN(3) > 0)
		for j := range rng.IntN(4) {
			subject := []string{"orders.*", "orders.new", "orders.long.*", "orders.stored", "copy"}[rng.IntN(5)]
			connect(srv, fmt.Sprint("subscriber ", i, j), []string{"app", "limited"}[rng.IntN(2)], subject, rng.IntN(3) > 0)
		}
	}
	for range 3 {
		connect(x.all[rng.IntN(len(x.all))], "queue group", "app", "orders.job work", true)
	}
	nc := watchClient(t, x.a2, "app", "")
	for run := range x.received {
		nc.Subscribe(fmt.Sprint("trace.", run), func(m *nats.Msg) { x.record(run, "trace "+string(m.Data)) })
	}
	x.js = addWatchStream(t, nc, &nats.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders.stored", "last"}, MaxMsgSize: watchMaxStored, Storage: nats.StorageType(rng.IntN(2)),
		RePublish: &nats.RePublish{Source: "orders.stored", Destination: "copy"},
	})
	for user, servers := range map[string][]harness.Server{"app": x.all, "other": x.all[:3]} {
		var probes []watchProbe
		for _, srv := range servers {
			nc := watchClient(t, srv, user, "")
			probes = append(probes, watchProbe{nc, harness.Subscribe(t, nc, "settle")})
		}
		for i, from := range probes {
			for j, to := range probes {
				harness.AwaitDelivery(t, from.nc, to.nc, fmt.Sprintf("probe.%d.%d", i, j))
			}
		}
		x.probes = append(x.probes, probes)
	}
	return x
}

// settle returns when the links have delivered what was sent before, in both accounts, and what that has caused.
func (x *watchTraffic) settle() {
	for _, probes := range slices.Repeat(x.probes, 3) {
		for _, p := range probes {
			p.nc.Publish("settle", nil)
		}
		for _, p := range slices.Repeat(probes, len(probes)) {
			harness.Next(x.t, p.sub)
		}
	}
}

// run publishes the seed's traffic and records its outcome. It returns how many messages a watch must at least see.
func (x *watchTraffic) run(seed uint64, run int) (published int) {
	rng := rand.New(rand.NewPCG(seed, 1))
	for i, w := range x.publishers {
		for range 60 {
			frame, repeats := randomWatchFrame(rng, i, run), 1+rng.IntN(5)/4*3 // repeated messages take a faster path
			w.SendBytes(x.t, []byte(strings.Repeat(frame, repeats)))
			if x.all[i] != x.f && !strings.Contains(frame, "Nats-Trace-Only") {
				published += repeats
			}
		}
	}
	x.readAll(run)
	x.settle()
	x.consume(run)
	x.settle()
	x.readAll(run)
	return published
}

// randomWatchFrame returns a PUB or HPUB operation.
func randomWatchFrame(rng *rand.Rand, publisher, run int) string {
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	long := "long." + strings.Repeat("x", watchMaxControlLine-40-rng.IntN(50))
	subject := "orders." + pick("new", "old", "stored", "stored", "stored", "job", "private", "shared", "open", "bill", "ship", "no.body", long)
	reply := pick("", fmt.Sprintf(" reply.%d", publisher))
	header := pick("", "", "odd:  spacing \r\nodd:twice\r\n", fmt.Sprintf("Nats-Msg-Id: id.%d-%d-%d\r\n", run, publisher, rng.IntN(3)),
		"traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01\r\n")
	if rng.IntN(3) == 0 && subject != "orders.job" { // the trace of a job would depend on the queue group's random choice
		header += fmt.Sprintf("Nats-Trace-Dest: trace.%d\r\n", run) + pick("", "", "", "Nats-Trace-Only: true\r\n")
	}
	if header != "" {
		header = "NATS/1.0\r\n" + header + "\r\n"
	}
	sizes := []int{0, rng.IntN(300), watchMaxStored + rng.IntN(2), watchMaxStored - rng.IntN(40), watchMaxPayload, watchMaxPayload - rng.IntN(30)}
	size := max(len(header), sizes[rng.IntN(len(sizes))])
	body := (header + strings.Repeat(fmt.Sprintf("%08x", rng.Uint32()), size/8+1))[:size]
	if header == "" {
		return fmt.Sprintf("PUB %s%s %d\r\n%s\r\n", subject, reply, size, body)
	}
	return fmt.Sprintf("HPUB %s%s %d %d\r\n%s\r\n", subject, reply, len(header), size, body)
}

// consume records and acknowledges what the stream has stored, and empties the stream.
func (x *watchTraffic) consume(run int) {
	check := func(err error) {
		x.t.Helper()
		if err != nil {
			x.t.Fatal(err)
		}
	}
	_, err := x.js.Publish("last", nil)
	check(err)
	info, err := x.js.StreamInfo("ORDERS")
	check(err)
	x.record(run, fmt.Sprintf("stream of %d messages and %d bytes", info.State.Msgs, info.State.Bytes))
	sub, err := x.js.SubscribeSync("", nats.BindStream("ORDERS"), nats.Durable("reader"))
	check(err)
	for range info.State.Msgs {
		m := harness.Next(x.t, sub)
		x.record(run, fmt.Sprintf("stored %s %q %s", m.Subject, m.Header, m.Data))
		check(m.AckSync())
	}
	check(sub.Unsubscribe())
	check(x.js.PurgeStream("ORDERS"))
}

// readAll records everything that the servers have queued for the receivers.
func (x *watchTraffic) readAll(run int) {
	for _, r := range x.receivers {
		r.wire.Send(x.t, "PING|")
		for line := ""; line != "PONG"; {
			var open bool
			line, open = r.wire.ReadLine(x.t)
			if !open {
				x.t.Fatalf("%s was disconnected", r.name)
			}
			switch words := strings.Fields(line); words[0] {
			case "MSG", "HMSG":
				size, _ := strconv.Atoi(words[len(words)-1])
				body := string(r.wire.ReadBytes(x.t, size+2))
				if watchVolatile.MatchString(body) {
					line = strings.TrimRight(line, " 0123456789") // the sizes vary too
				}
				x.record(run, r.name+": "+line+" "+body)
			case "-ERR":
				x.record(run, r.name+": "+line)
			}
		}
	}
}

var (
	// watchVolatile matches what differs between any two runs, even in length: times and sequence numbers.
	watchVolatile = regexp.MustCompile(`"(ts|time)":"[^"]*"|,"(seq|rtt)": ?\d+|,\\"rtt\\":\d+|Nats-(Time-Stamp|Sequence|Last-Sequence): \S+`)
	// watchRunNames matches the random reply subjects of imports, and the names that contain the run's number.
	watchRunNames = regexp.MustCompile(`_R_\.\S+|(trace|id)\.[01]`)
	watchMsgSize  = regexp.MustCompile(`"msgsize":\d+`)
)

func (x *watchTraffic) record(run int, text string) {
	const maxHead = 4 << 10 // only payload follows, and regular expressions are slow
	head := text
	if !strings.HasPrefix(text, "trace ") {
		head = text[:min(len(text), maxHead)]
	} else if strings.Contains(text, "Nats-Request-Info") { // its size depends on the digits of a round-trip time
		text = watchMsgSize.ReplaceAllString(text, "")
		head = text
	}
	text = watchRunNames.ReplaceAllString(watchVolatile.ReplaceAllString(head, ""), "_") + text[len(head):]
	x.mu.Lock()
	defer x.mu.Unlock()
	x.received[run] = append(x.received[run], text)
}

// difference returns some of what was received more often in one run than in the other.
func (x *watchTraffic) difference() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	excess := make(map[string]int)
	for run, list := range x.received {
		for _, text := range list {
			excess[text] += 2*run - 1
		}
	}
	var lines []string
	for text, n := range excess {
		if n != 0 {
			lines = append(lines, fmt.Sprintf("%.1200q: %+d with the watch\n", text, n))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines[:min(len(lines), 6)], "")
}

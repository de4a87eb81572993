package tracing_test

import (
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/trace"
)

// Every name inside the domain is a canary: it matches canaryPattern.
var canaryPattern = regexp.MustCompile(`(?i)canary[a-z0-9]*`)

// canaryAccounts has two verbs, the allow_trace of the service exports and of the stream imports. Outsiders are in
// canaryapp, and a leafnode of a partner may be in canarypartner.
const canaryAccounts = `
system_account: canarysystem
accounts {
	canarysystem {}
	canaryapp {
		jetstream: enabled
		users: [
			{user: app, password: x}, {user: canaryuser, password: x}
			{user: limited, password: x, permissions: {publish: {deny: "canarymapping.>"}}}
		]
		msg_trace: {dest: sampled}
		mappings: {mapped: canarymapping.new}
		exports: [{stream: "orders.*"}]
		imports: [
			{service: {account: canaryback, subject: canaryservice}, to: service}
			{service: {account: canarypartner, subject: partner}}
		]
	}
	canaryback {
		jetstream: enabled
		users: [{user: canarybackuser, password: x}]
		exports: [{service: canaryservice, allow_trace: %[1]t}]
		imports: [{stream: {account: canaryapp, subject: "orders.*"}, prefix: canaryprefix, allow_trace: %[2]t}]
	}
	canarypartner {
		users: [{user: partner, password: x}]
		exports: [{service: partner, allow_trace: %[1]t}]
		imports: [{stream: {account: canaryapp, subject: "orders.*"}, allow_trace: %[2]t}]
	}
}
`

// In a random opaque domain, nothing that outsiders receive has a name from the inside, unless they learn it without
// tracing. The expected number of trace messages and the length of hop ids do not depend on the domain's size.
// [D-5] [D-7] [D-8] [D-9] [D-11]
func TestOpaqueDomainKeepsCanaries(t *testing.T) {
	t.Parallel()
	for seed, end := testutil.SeedRange(1); seed < end; seed++ {
		t.Run(fmt.Sprint("MIDGE_SEED=", seed), func(t *testing.T) {
			w := &canaryWorld{domainSystem: newDomainSystem(t), rng: rand.New(rand.NewPCG(seed, 0)), known: map[string]bool{}}
			w.starter = harness.StartBinary // which can export spans
			w.innerSpans, w.outerSpans = newCanaryCollector(t), newCanaryCollector(t)
			w.startHub()
			w.startOutsiders()
			w.addReceivers()
			w.publishEverywhere("untraced", nil)
			for _, text := range w.outsideTexts() {
				for _, name := range canaryPattern.FindAllString(text, -1) {
					// The header Nats-Request-Info tells a service the requester's account.
					w.known[name] = true
					if name != "canaryapp" {
						t.Fatalf("the test is blind to %s, which is visible without tracing: %s", name, text)
					}
				}
			}
			for range 20 {
				w.probe()
			}
			w.publishEverywhere("sampled", nats.Header{"traceparent": {domainTraceparent}})
			w.search()
		})
	}
}

// canaryWorld is an opaque domain with outsiders around it.
type canaryWorld struct {
	*domainSystem
	rng           *rand.Rand
	traceServices bool // the service exports allow tracing

	hub, leaves []*domainNode
	store       *domainNode     // the server of the hub that has JetStream
	publishers  []*domainClient // those of the leaves, in their order, and then an outsider on the hub
	partner     *domainClient   // on a leafnode in another account; may be nil
	limited     *domainClient   // an outsider on the hub that may not publish to the mapping's destination

	innerSpans, outerSpans     *canaryCollector
	innerStreams, outerStreams []func(last string) []*nats.Msg
	stored                     []*nats.Msg     // what outsiders have read from streams
	known                      map[string]bool // the canaries that outsiders learn without tracing
}

func (w *canaryWorld) toss() bool { return w.rng.IntN(2) == 0 }

func (w *canaryWorld) anyHubServer() *domainNode { return w.hub[w.rng.IntN(len(w.hub))] }

// border returns a server for an outsider to connect to, whose name is then no secret.
func (w *canaryWorld) border() *domainNode {
	n := w.anyHubServer()
	w.known[n.name] = true
	return n
}

// startHub starts one to three clusters of one to three servers.
func (w *canaryWorld) startHub() {
	w.traceServices = w.toss()
	shared := fmt.Sprintf(canaryAccounts, w.traceServices, w.toss()) + hubLeafPort +
		`server_tags: [canarytag], server_metadata: {canarykey: canaryvalue}
		trace { domain: acme, view: opaque, insiders: [canaryback, "canaryapp/canaryuser"], jetstream: lifecycle, ` + w.innerSpans.config() + " }\n"
	seed, clusters := harness.FreeAddr(w.t), 1+w.rng.IntN(3)
	for c := range clusters {
		cluster := harness.Cluster{Name: fmt.Sprint("canarycluster", c), Options: []string{"", "pool_size: -1", "accounts: [canaryapp]"}[w.rng.IntN(3)]}
		for range 1 + w.rng.IntN(3) {
			config, listen := cluster.String(), "127.0.0.1:-1"
			if len(w.hub) == 0 {
				config, listen = config+fmt.Sprintf("jetstream { store_dir: %q, domain: canarydomain }\n", w.t.TempDir()), seed
			}
			if clusters > 1 {
				config += hubGateway(cluster.Name, listen, "canarycluster0", seed)
			}
			n := w.start(fmt.Sprint("canaryserver", len(w.hub)), shared, config)
			w.hub, cluster = append(w.hub, n), cluster.WithRoutesTo(n)
		}
	}
	w.store = w.hub[0]
}

func (w *canaryWorld) startOutsiders() {
	tracing := "trace { jetstream: lifecycle, " + w.outerSpans.config() + " }\n"
	for i := range 1 + w.rng.IntN(3) {
		store := fmt.Sprintf("jetstream { store_dir: %q, domain: leaf%d }", w.t.TempDir(), i)
		n := w.start(fmt.Sprint("L", i), hubRemote(w.border(), "app"), tracing+store)
		w.leaves, w.publishers = append(w.leaves, n), append(w.publishers, n.domainClient)
	}
	entry := w.border()
	w.publishers = append(w.publishers, newDomainClient(w.t, entry, "app", "customer", "orders.*", "sampled"))
	w.limited = newDomainClient(w.t, entry, "limited", "limited")
	if w.toss() {
		srv := w.starter(w.t, "server_name: P\n"+hubRemote(w.border(), "partner")+tracing)
		w.partner = newDomainClient(w.t, srv, "partner", "partner", "partner", "orders.*", "_INBOX.>")
	}
}

// addReceivers adds subscribers and streams, and waits until every publisher reaches them.
func (w *canaryWorld) addReceivers() {
	t := w.t
	worker := newDomainClient(t, w.anyHubServer(), "canaryuser", "canaryworker", "canarymapping.*")
	worker.subscribe("orders.>", "canaryqueue")
	back := newDomainClient(t, w.anyHubServer(), "canarybackuser", "canaryresponder", "canaryservice", "canaryprefix.>")
	owner := newDomainClient(t, w.store, "canarybackuser", "canaryowner")
	for _, n := range w.nodes {
		w.settle(n.domainClient)
	}
	w.innerStreams = append(w.innerStreams, addDomainStream(t, w.store.nc, w.store.nc, "canarystream", "canarymapping.*"),
		addDomainStream(t, owner.nc, owner.nc, "canarybackstream", "canaryservice"))
	w.outerStreams = append(w.outerStreams, addDomainStream(t, w.store.nc, w.limited.nc, "SHARED", "orders.*"),
		addDomainStream(t, w.leaves[0].nc, w.leaves[0].nc, "OWN", "orders.*"))
	for i, from := range w.publishers {
		for subject, to := range map[string]*domainClient{"mapped": worker, "service": back, "orders.new": back, "partner": w.partner} {
			p := &domainProbe{payload: fmt.Sprint("ready ", subject, i)}
			harness.WaitUntil(t, p.payload, func() bool {
				harness.Publish(t, from.nc, subject, p.payload)
				return to == nil || to.copyOf(p) != nil
			})
		}
	}
}

var canarySubjects = []string{"orders.new", "mapped", "service", "partner"}

// publishEverywhere publishes from each outsider to each subject, and consumes all streams up to these messages.
func (w *canaryWorld) publishEverywhere(label string, header nats.Header) {
	for i, from := range w.publishers {
		payload := fmt.Sprint(label, i)
		w.settle(from)
		for _, subject := range canarySubjects {
			harness.PublishMsg(w.t, from.nc, &nats.Msg{Subject: subject, Header: header, Data: []byte(payload)})
		}
		for _, consume := range w.innerStreams {
			consume(payload)
		}
		for _, consume := range w.outerStreams {
			w.stored = append(w.stored, consume(payload)...)
		}
	}
}

// probe traces a random message, and checks the number of trace messages and their hop ids.
func (w *canaryWorld) probe() {
	from, subject := w.rng.IntN(len(w.publishers)), canarySubjects[w.rng.IntN(len(canarySubjects))]
	var headers, want []string
	for _, h := range [][]string{{trace.OnlyHeader, "true"}, {trace.ViewHeader, "full"}, {trace.DetailHeader, "true"}, {"traceparent", domainTraceparent}} {
		if w.toss() {
			headers = append(headers, h...)
		}
	}
	for i, leaf := range w.leaves {
		if i == from || subject == "orders.new" {
			want = append(want, leaf.name)
		}
	}
	if subject == "partner" && w.partner != nil && w.traceServices {
		want = append(want, "P")
	}
	p := w.expect(strings.Join(append(want, "[acme]"), " "), w.publishers[from], subject, headers...)
	hop := regexp.MustCompile(`^[1-9]\d{8}$`)
	if from < len(w.leaves) {
		hop = regexp.MustCompile(`^1\.[1-9]\d{8}$`)
	}
	for _, m := range p.messages {
		left := func(e trace.Event) bool { return e.Hop == m.Hop() && e.Name == m.Server.Name }
		if m != p.opaque && m.Hop() != "" && (!hop.MatchString(m.Hop()) || !slices.ContainsFunc(p.opaque.Events, left)) {
			w.t.Errorf("%s has the hop id %s, after %s", m.Server.Name, m.Hop(), p.opaqueJSON)
		}
	}
}

// outsideTexts returns every message that an outsider has received, with its subjects and headers.
func (w *canaryWorld) outsideTexts() (texts []string) {
	list := slices.Clone(w.stored)
	for _, c := range append([]*domainClient{w.partner, w.limited}, w.publishers...) {
		if c != nil {
			list = append(list, c.received()...)
		}
	}
	for _, m := range list {
		texts = append(texts, fmt.Sprintf("%s %s %v %s", m.Subject, m.Reply, m.Header, m.Data))
	}
	return texts
}

// search looks for canaries, and for the ids of the domain's servers and spans, in all that outsiders have received.
func (w *canaryWorld) search() {
	w.expect("[acme]", w.limited, "mapped")
	last := w.send(w.publishers[len(w.leaves)], "orders.new")
	for _, consume := range w.outerStreams {
		w.stored = append(w.stored, consume(last.payload)...)
	}
	for _, sign := range []string{`"consumer":"OWNreader"`, "\nsampled "} {
		harness.WaitUntil(w.t, "a message with "+sign, func() bool { return strings.Contains(strings.Join(w.outsideTexts(), "\n"), sign) })
	}
	for _, c := range w.publishers {
		w.settle(c)
	}
	texts := w.outsideTexts()
	var ids []string
	for _, n := range w.hub {
		ids = append(ids, n.nc.ConnectedServerId())
	}
	for _, n := range slices.Backward(w.nodes) {
		n.Stop(w.t) // which sends the remaining spans
	}
	inner, spanIDs := w.innerSpans.spans()
	outer, _ := w.outerSpans.spans()
	if len(outer) == 0 || !strings.Contains(strings.Join(inner, ""), "canaryworker") {
		w.t.Errorf("outsiders have exported %d spans, and the domain's own %d should name its clients", len(outer), len(inner))
	}
	ids = append(ids, spanIDs...)
	for _, text := range append(texts, outer...) {
		for _, secret := range append(canaryPattern.FindAllString(text, -1), ids...) {
			if !w.known[secret] && strings.Contains(text, secret) {
				w.t.Fatalf("an outsider learns %s from\n%s", secret, text)
			}
		}
	}
}

// canaryCollector is an OpenTelemetry collector that keeps spans as text.
type canaryCollector struct {
	url string

	mu         sync.Mutex
	texts, ids []string
}

func newCanaryCollector(t *testing.T) *canaryCollector {
	c := new(canaryCollector)
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var request collectorpb.ExportTraceServiceRequest
		if body, err := io.ReadAll(r.Body); err == nil && proto.Unmarshal(body, &request) != nil {
			t.Errorf("not an OTLP request: %q", body)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, rs := range request.ResourceSpans {
			for _, s := range rs.ScopeSpans[0].Spans {
				c.texts = append(c.texts, fmt.Sprintf("span below %x: %v %v", s.ParentSpanId, rs.Resource, s))
				c.ids = append(c.ids, hex.EncodeToString(s.SpanId))
			}
		}
	}))
	srv.Config.SetKeepAlivesEnabled(false) // an idle socket would stop simulated time
	t.Cleanup(srv.Close)
	c.url = srv.URL
	return c
}

func (c *canaryCollector) config() string {
	return fmt.Sprintf(`otlp { url: %q, compression: none, interval: "50ms", limit: 0 }`, c.url)
}

func (c *canaryCollector) spans() (texts, ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.texts), slices.Clone(c.ids)
}

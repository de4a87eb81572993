package tracing_test

// These tests put one midge without JetStream beside a cluster of nats-servers, as docs/how-to/migrate.md does.

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nats.go/micro"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// besideLink is a way to join a cluster.
type besideLink struct {
	name       string
	jetStream  string // of the cluster's configuration
	config     func(a besideAccounts, route, hub string) string
	notCounted string
}

func configureRoutePeer(_ besideAccounts, route, _ string) string {
	return harness.Cluster{Routes: []string{route}}.String()
}

func configureLeafnode(a besideAccounts, _, hub string) string {
	var remotes []string
	for _, account := range a.list() {
		remotes = append(remotes, account.remote(hub))
	}
	return fmt.Sprintf("default_js_domain { %q: hub }\nleafnodes { remotes: [%s] }", a.app.name, strings.Join(remotes, ", "))
}

var besideLinks = []besideLink{
	{"route", "", configureRoutePeer, "[N0 N1 N2]"},
	{"route with domain", "domain: hub", configureRoutePeer, "[N0 N1 N2]"},
	{"leafnode", "domain: hub", configureLeafnode, "[N0]"},
}

func TestFlowsBesideNATSServersAreThoseOfTheClients(t *testing.T) {
	modes := map[string]func(*testing.T) besideAccounts{
		"no accounts": omitBesideAccounts, "accounts": configureBesideAccounts, "operator": issueBesideAccounts,
	}
	harness.ForEachNATSRelease(t, func(t *testing.T, startPeer harness.Starter) {
		for _, link := range besideLinks {
			for mode, newAccounts := range modes {
				t.Run(link.name+"/"+mode, func(t *testing.T) {
					t.Parallel()
					tryBeside(t, startPeer, link, newAccounts(t))
				})
			}
		}
	})
}

// tryBeside starts a cluster whose configuration says nothing of midge, and has midge join it, serve a shop and leave.
func tryBeside(t *testing.T, startPeer harness.Starter, link besideLink, accounts besideAccounts) {
	hubs := []string{harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)}
	cluster := harness.StartJetStreamCluster(t, harness.JetStreamOptions{
		Starter: startPeer, JetStream: link.jetStream,
		ConfigOf: func(i int) string { return accounts.config(false) + fmt.Sprintf("leafnodes { listen: %q }", hubs[i]) },
	}).Servers
	midge := harness.StartBinary(t, "server_name: M\n"+accounts.config(true)+link.config(accounts, cluster[0].ClusterAddr(), hubs[0]))
	s := &besideShop{t: t, login: accounts.app.login, midge: midge, peer: cluster[1], record: make(map[string]uint64)}
	s.setUp()
	s.runServices()
	s.runStream()
	s.runBucket()
	s.runObjectStore()
	for _, a := range accounts.list() {
		asker := harness.Connect(t, midge, a.login)
		expectServers(t, asker, "[M] [] "+link.notCounted)
		s.expectRecord(asker)
	}

	harness.AwaitHealthy(t, append(cluster, midge)...)
	expectMetaGroupOf(t, cluster)
	midge.Stop(t)
	harness.AwaitHealthy(t, cluster...)
	expectMetaGroupOf(t, cluster)
	back := testutil.Must(jetstream.New(harness.Connect(t, cluster[2], accounts.app.login)))
	_, err := back.CreateStream(t.Context(), jetstream.StreamConfig{Name: "AFTER", Replicas: 3})
	s.check("create a stream after midge has left", err)
}

func expectMetaGroupOf(t *testing.T, cluster []harness.Server) {
	t.Helper()
	for _, srv := range cluster {
		var page struct {
			Meta struct {
				Leader string `json:"leader"`
				Size   int    `json:"cluster_size"`
			} `json:"meta_cluster"`
		}
		harness.GetJSON(t, srv, "/jsz", &page)
		if page.Meta.Leader == "" || page.Meta.Size != len(cluster) {
			t.Errorf("the meta group is %+v", page.Meta)
		}
	}
}

// besideShop is a number of applications that use the official client at its defaults, and record what they do.
type besideShop struct {
	t           *testing.T
	login       nats.Option
	midge, peer harness.Server

	mu     sync.Mutex
	record map[string]uint64 // by the names that listFigures uses
}

func (s *besideShop) check(what string, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%s: %v", what, err)
	}
}

func (s *besideShop) connect(name string) (*nats.Conn, jetstream.JetStream) {
	nc := harness.Connect(s.t, s.midge, s.login, nats.Name(name))
	return nc, testutil.Must(jetstream.New(nc))
}

func (s *besideShop) note(figures ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range figures {
		s.record[name]++
	}
}

func (s *besideShop) await(figure string, n uint64) {
	s.t.Helper()
	harness.WaitUntil(s.t, fmt.Sprint(figure, " is ", n), func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.record[figure] >= n
	})
}

// setUp creates the streams through midge, and waits until it knows their subjects.
func (s *besideShop) setUp() {
	var nc *nats.Conn
	harness.WaitUntil(s.t, "midge has the account", func() (ok bool) {
		nc, _ = harness.Dial(s.midge, s.login, nats.Name("setup"))
		return nc != nil
	})
	defer nc.Close()
	awaitJetStream(s.t, nc)
	js, ctx := testutil.Must(jetstream.New(nc)), s.t.Context()
	// nats-server 2.9 may fail to make the directory of a new account's first stream.
	harness.WaitUntil(s.t, "the stream is created", func() bool {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Replicas: 3, MaxMsgSize: 100})
		return err == nil
	})
	_, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "prices", Replicas: 3})
	s.check("create the bucket", err)
	// A replica that lags would deliver a part of an object, and the client does not tell how much.
	_, err = js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files"})
	s.check("create the object store", err)
	for _, subject := range []string{"orders.>", "$O.files.C.>", "$O.files.M.>"} {
		harness.WaitUntil(s.t, "midge knows "+subject, func() bool { return harness.HasInterest(s.t, s.midge, subject) })
	}
}

func (s *besideShop) runServices() {
	shop, _ := s.connect("shop")
	audit, _ := s.connect("audit")
	events := harness.Subscribe(s.t, audit, "events.>")
	for range 7 {
		harness.Publish(s.t, shop, "events.login", "data")
		harness.Next(s.t, events)
		s.note("send shop events.login", "receive audit events.>", "send shop events.login -> receive audit events.>")
	}

	pricing, _ := s.connect("pricing")
	_, err := micro.AddService(pricing, micro.Config{Name: "pricing", Version: "1.0.0", Endpoint: &micro.EndpointConfig{
		Subject: "price.get", Handler: micro.HandlerFunc(func(r micro.Request) {
			s.note("receive pricing price.get", "receive pricing price.get timed", "send shop price.get -> receive pricing price.get")
			if len(r.Data()) == 0 {
				s.note("receive pricing price.get errors")
				r.Error("500", "no article", nil)
				return
			}
			r.Respond([]byte("1"))
		}),
	}})
	s.check("add the service", err)
	harness.Flush(s.t, pricing)
	for _, article := range []string{"a", "", "b", "", "c"} {
		if harness.Request(s.t, shop, "price.get", article).Header.Get(micro.ErrorHeader) != "" {
			s.note("send shop price.get errors")
		}
		s.note("send shop price.get", "send shop price.get timed")
	}

	// Only the side of midge is seen of a service on a nats-server.
	stock := harness.Connect(s.t, s.peer, s.login, nats.Name("stock"))
	harness.Respond(s.t, stock, "stock.get", func(*nats.Msg) []byte { return []byte("1") })
	harness.WaitUntil(s.t, "midge knows the service", func() bool { return harness.HasInterest(s.t, s.midge, "stock.get") })
	for range 3 {
		harness.Request(s.t, shop, "stock.get", "a")
		s.note("send shop stock.get", "send shop stock.get timed")
	}
	if _, err := shop.Request("tax.get", nil, time.Minute); !errors.Is(err, nats.ErrNoResponders) {
		s.t.Fatalf("a request to nobody: %v", err)
	}
	s.note("send shop tax.get", "send shop tax.get errors", "send shop tax.get dropped")
}

// noteDelivery records a delivery to a worker, whose flow is named by the worker, the stream and the consumer.
func (s *besideShop) noteDelivery(worker, stream, consumer string, isFirst bool) (flow string) {
	flow = fmt.Sprint("consume ", worker, " ", stream, " ", consumer)
	if isFirst {
		s.note(flow + " waited")
	}
	s.note(stream+" -> "+flow, flow)
	return flow
}

func (s *besideShop) runStream() {
	const numOrders, numRefused = 12, 4
	ctx := s.t.Context()
	_, shop := s.connect("shop")
	for range numOrders {
		_, err := shop.Publish(ctx, "orders.new", []byte("data"))
		s.check("publish an order", err)
		s.note("send shop orders.new", "send shop orders.new timed", "send shop orders.new -> ORDERS")
	}
	if _, err := shop.Publish(ctx, "orders.new", make([]byte, 200)); err == nil {
		s.t.Fatal("the stream has taken a message that is too large")
	}
	s.note("send shop orders.new", "send shop orders.new timed", "send shop orders.new errors")

	_, billing := s.connect("billing")
	pull, err := billing.CreateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: "bills"})
	s.check("create the pull consumer", err)
	// A nats-server's response can overtake the consumer's subscription, also on the way to another nats-server.
	harness.WaitUntil(s.t, "the consumer refuses a malformed pull", func() bool {
		_, err := billing.Conn().Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.bills", []byte("{"), time.Second)
		return err == nil
	})
	_, err = pull.Consume(func(m jetstream.Msg) {
		meta := testutil.Must(m.Metadata())
		flow := s.noteDelivery("billing", "ORDERS", "bills", meta.NumDelivered == 1)
		s.note(flow + " timed")
		if meta.NumDelivered == 1 && meta.Sequence.Stream <= numRefused {
			s.note(flow + " errors")
			m.Nak()
			return
		}
		m.Ack()
	})
	s.check("pull", err)
	s.await("consume billing ORDERS bills timed", numOrders+numRefused)

	mailer, _ := s.connect("mailer")
	_, err = testutil.Must(mailer.JetStream()).Subscribe("orders.>", func(*nats.Msg) {
		s.note(s.noteDelivery("mailer", "ORDERS", "mails", true) + " timed")
	}, nats.Durable("mails"))
	s.check("subscribe to the push consumer", err)
	s.await("consume mailer ORDERS mails timed", numOrders)

	_, reader := s.connect("reader")
	ordered, err := reader.OrderedConsumer(ctx, "ORDERS", jetstream.OrderedConsumerConfig{})
	s.check("create the ordered consumer", err)
	_, err = ordered.Consume(func(jetstream.Msg) { s.noteDelivery("reader", "ORDERS", "*", true) })
	s.check("read in order", err)
	s.await("consume reader ORDERS *", numOrders)
}

func (s *besideShop) runBucket() {
	ctx := s.t.Context()
	open := func(name string) jetstream.KeyValue {
		_, js := s.connect(name)
		kv, err := js.KeyValue(ctx, "prices")
		s.check("open the bucket", err)
		return kv
	}
	watcher, err := open("cache").WatchAll(ctx, jetstream.UpdatesOnly())
	s.check("watch", err)
	editor := open("editor")
	for i := range 3 {
		value := fmt.Sprint(i)
		_, err := editor.PutString(ctx, "tea", value)
		s.check("put", err)
		s.note("send editor $KV.prices.>", "send editor $KV.prices.> timed", "send editor $KV.prices.> -> KV_prices")
		if got := harness.Receive(s.t, "an update", watcher.Updates()); string(got.Value()) != value || got.Key() != "tea" {
			s.t.Fatalf("the watcher got %s = %s", got.Key(), got.Value())
		}
		s.noteDelivery("cache", "KV_prices", "*", true)
	}
	viewer := open("viewer")
	harness.WaitUntil(s.t, "a replica has the key", func() bool {
		_, err := viewer.Get(ctx, "tea")
		const flow = "send viewer $JS.API.DIRECT.GET.KV_prices.>"
		s.note(flow, flow+" timed", "KV_prices -> "+flow)
		return err == nil
	})
}

func (s *besideShop) runObjectStore() {
	const numChunks, chunkBytes = 3, 128 << 10
	ctx := s.t.Context()
	_, js := s.connect("archive")
	store, err := js.ObjectStore(ctx, "files")
	s.check("open the object store", err)
	noteLookUp := func() {
		const flow = "send archive $JS.API.DIRECT.GET.OBJ_files.>"
		s.note(flow, flow+" timed", "OBJ_files -> "+flow)
	}
	content := make([]byte, numChunks*chunkBytes)
	_, err = store.PutBytes(ctx, "invoice", content)
	s.check("put an object", err)
	// A put looks for an earlier object, and writes the chunks and a description.
	noteLookUp()
	for range numChunks + 1 {
		s.note("send archive $O.files.>", "send archive $O.files.> timed", "send archive $O.files.> -> OBJ_files")
	}
	harness.WaitUntil(s.t, "a replica has the object", func() bool {
		got, err := store.GetBytes(ctx, "invoice")
		noteLookUp()
		return err == nil && bytes.Equal(got, content)
	})
	for range numChunks {
		s.noteDelivery("archive", "OBJ_files", "*", true)
	}
}

// listFigures returns the counts and lines of a report. It leaves out the requests that manage JetStream, which the
// client library makes by itself.
func listFigures(r *flows.Report) map[string]uint64 {
	name := func(k flows.Key) string {
		return strings.Join(strings.Fields(fmt.Sprint(k.Role, " ", k.Client, " ", k.Subject, " ", k.Stream, " ", k.Consumer)), " ")
	}
	figures := make(map[string]uint64)
	for _, f := range r.Flows {
		if strings.HasPrefix(f.Subject, "$JS.API.") && !strings.HasPrefix(f.Subject, "$JS.API.DIRECT.") {
			continue
		}
		flow := name(f.Key)
		figures[flow] += f.Messages
		figures[flow+" errors"] += f.Errors
		figures[flow+" dropped"] += f.Dropped
		figures[flow+" timed"] += f.Took.Count()
		figures[flow+" waited"] += f.Waited.Count()
	}
	for _, l := range r.Lines {
		figures[name(l.From)+" -> "+name(l.To)] += l.Messages
	}
	maps.DeleteFunc(figures, func(_ string, n uint64) bool { return n == 0 })
	return figures
}

func (s *besideShop) expectRecord(asker *nats.Conn) {
	s.t.Helper()
	var differences []string
	defer func() {
		if len(differences) > 0 {
			s.t.Log("\n" + strings.Join(differences, "\n"))
		}
	}()
	harness.WaitUntil(s.t, "the flows are those of the record", func() bool {
		got := listFigures(askFlows(s.t, asker, flows.Query{}))
		s.mu.Lock()
		defer s.mu.Unlock()
		both := maps.Clone(got)
		maps.Copy(both, s.record)
		differences = nil
		for _, name := range slices.Sorted(maps.Keys(both)) {
			if got[name] != s.record[name] {
				differences = append(differences, fmt.Sprintf("%s: %d, want %d", name, got[name], s.record[name]))
			}
		}
		return differences == nil
	})
}

// An option on midge alone keeps the cluster's clients from learning its address, and its own from learning theirs.
func TestRoutePeerCanStayUnknownToClientsOfNATSServer(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, startPeer harness.Starter) {
		for options, wantsKnown := range map[string]bool{"": true, "no_advertise: true": false} {
			peer := startPeer(t, harness.Cluster{}.String())
			early := harness.Connect(t, peer)
			midge := harness.StartBinary(t, harness.Cluster{Options: options}.WithRoutesTo(peer).String())
			moved := harness.Connect(t, midge)
			harness.AwaitDelivery(t, moved, early, "probe")
			for _, nc := range []*nats.Conn{early, harness.Connect(t, peer)} {
				if isKnown := slices.Contains(nc.DiscoveredServers(), midge.URL()); isKnown != wantsKnown {
					t.Errorf("with %q, a client of the cluster knows %v", options, nc.DiscoveredServers())
				}
			}
			if knowsCluster := len(harness.Connect(t, midge).DiscoveredServers()) > 0; knowsCluster != wantsKnown {
				t.Errorf("with %q, a client of midge knows the cluster: %v", options, knowsCluster)
			}
		}
	})
}

func TestFlowsNameNATSServersOnEachKindOfLink(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, startPeer harness.Starter) {
		accounts := configureBesideAccounts(t)
		near, far := harness.FreeAddr(t), harness.FreeAddr(t)
		hub := harness.FreeAddr(t)
		named := func(name string) string { return "server_name: " + name + accounts.config(false) }
		gateway := func(name, listen string) string {
			return fmt.Sprintf(`gateway { name: %s, listen: %q, gateways: [{name: C, url: "nats://%s"}, {name: D, url: "nats://%s"}] }`+"\n",
				name, listen, near, far)
		}
		peer := startPeer(t, named("PEER")+gateway("C", near)+harness.Cluster{}.String())
		startPeer(t, named("FAR")+gateway("D", far))
		midge := harness.StartBinary(t, named("M")+gateway("C", "127.0.0.1:-1")+harness.Cluster{}.WithRoutesTo(peer).String()+
			fmt.Sprintf("leafnodes { listen: %q }", hub))
		startPeer(t, named("EDGE")+fmt.Sprintf("leafnodes { remotes: [%s] }", accounts.app.remote(hub)))
		for _, a := range accounts.list() {
			expectServers(t, harness.Connect(t, midge, a.login), "[M] [] [EDGE FAR PEER]")
		}
	})
}

func TestConsumerHasExactTotalsWithWorkersOnNATSServer(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, startPeer harness.Starter) {
		for name, configure := range map[string]func(besideAccounts, string, string) string{"route": configureRoutePeer, "leafnode": configureLeafnode} {
			t.Run(name, func(t *testing.T) {
				accounts, hub := configureBesideAccounts(t), harness.FreeAddr(t)
				cluster := harness.StartJetStreamCluster(t, harness.JetStreamOptions{
					Starter: harness.StartBinary, JetStream: "domain: hub", Config: accounts.config(false),
					ConfigOf: func(i int) string { return []string{fmt.Sprintf("leafnodes { listen: %q }", hub), "", ""}[i] },
				}).Servers
				config := accounts.config(true) + configure(accounts, cluster[0].ClusterAddr(), hub)
				if name == "leafnode" { // nats-server refuses a default domain for an account with JetStream
					config = strings.Replace(config, "jetstream: enabled,", "", 1)
				}
				peer := startPeer(t, config)
				workOnNATSServer(t, accounts.app.login, cluster[1], peer)
			})
		}
	})
}

// workOnNATSServer adds consumers until each server leads one, so that deliveries take all ways to peer.
func workOnNATSServer(t *testing.T, login nats.Option, midge, peer harness.Server) {
	const numOrders, numRefused = 10, 3
	s := &besideShop{t: t, record: make(map[string]uint64)}
	own, worker := harness.Connect(t, midge, login, nats.Name("shop")), harness.Connect(t, peer, login)
	js := testutil.Must(own.JetStream())
	_, err := js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Replicas: 3})
	s.check("create the stream", err)
	for range numOrders {
		_, err := js.Publish("orders.new", nil)
		s.check("publish", err)
		s.note("send shop orders.new", "send shop orders.new timed", "send shop orders.new -> ORDERS")
	}
	work := func(consumer string, m *nats.Msg) {
		meta := testutil.Must(m.Metadata())
		flow := s.noteDelivery(flows.OtherServers, "ORDERS", consumer, meta.NumDelivered == 1)
		s.note(flow + " timed")
		if meta.NumDelivered == 1 && meta.Sequence.Stream <= numRefused {
			s.note(flow + " errors")
			s.check("refuse", m.Nak())
			return
		}
		s.check("acknowledge", m.Ack())
	}
	awaitJetStream(t, worker)
	remote, leaders := testutil.Must(worker.JetStream()), make(map[string]bool)
	for i := 0; len(leaders) < 3 && i < 12; i++ {
		pull, push := fmt.Sprint("pull", i), fmt.Sprint("push", i)
		pulled, err := remote.PullSubscribe("orders.>", pull)
		s.check("create a pull consumer", err)
		pushed, err := remote.SubscribeSync("orders.>", nats.Durable(push))
		s.check("create a push consumer", err)
		leaders[testutil.Must(pulled.ConsumerInfo()).Cluster.Leader] = true
		for range numOrders + numRefused {
			work(pull, testutil.Must(pulled.Fetch(1))[0])
			work(push, harness.Next(t, pushed))
		}
	}
	s.expectRecord(own)
}

func awaitJetStream(t *testing.T, nc *nats.Conn) {
	t.Helper()
	harness.WaitUntil(t, "JetStream is reached", func() bool {
		m, err := nc.Request("$JS.API.INFO", nil, time.Second)
		return err == nil && !bytes.Contains(m.Data, []byte(`"error"`))
	})
}

// The hub denies the JetStream API on the connection, because its own configuration has no such entry. [L-23]
func TestEmptyDefaultDomainKeepsLeafnodeOfNATSServer(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, startPeer harness.Starter) {
		accounts, addr := configureBesideAccounts(t), harness.FreeAddr(t)
		hub := startPeer(t, accounts.config(false)+fmt.Sprintf("jetstream { store_dir: %q }\nleafnodes { listen: %q }", t.TempDir(), addr))
		midge := harness.StartBinary(t, accounts.config(true)+
			fmt.Sprintf(`default_js_domain { APP: "" }, leafnodes { remotes: [%s] }`, accounts.app.remote(addr)))
		harness.AwaitDelivery(t, harness.Connect(t, hub, accounts.app.login), harness.Connect(t, midge, accounts.app.login), "probe")
		if strings.Contains(midge.Log(), "Leafnode connection closed") {
			t.Error("the hub has closed the connection")
		}
	})
}

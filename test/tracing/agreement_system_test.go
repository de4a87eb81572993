package tracing_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// settleDuration is long enough for all links to be made, and for gateways to exchange their interest.
const settleDuration = 5 * time.Second

// runningWorld is a running world.
type runningWorld struct {
	*world
	t           *testing.T
	net         *simnet.Network
	hosts       []*host
	subscribers []*subscriber
	streams     []*stream
	story       []string
}

// host is a running server, with its publishers.
type host struct {
	*node
	srv      *server.Server
	storeDir string
	network  *simnet.Host
	model    *explain.Model     // of the configuration file alone
	clients  map[string]*client // by user; those without permissions subscribe to their inbox
}

func (h *host) inbox() string { return "_INBOX." + h.name }

type subscriber struct {
	*client
	host  *host
	queue string
}

type stream struct {
	name, account string
	host          *host
	lastSeq       uint64
}

func awaitIdle() {
	<-time.After(settleDuration)
	synctest.Wait()
}

func startWorld(t *testing.T, w *world) *runningWorld {
	s := &runningWorld{world: w, t: t, net: simnet.New()}
	for _, n := range w.nodes {
		s.startHost(n)
	}
	awaitIdle()
	for i := range 2 + w.IntN(3*len(s.hosts)) {
		h, user := s.hosts[w.IntN(len(s.hosts))], w.one("A", "A", "B")+w.one("", "1", "2")
		sub := &subscriber{client: connectInProcess(t, h.srv, user, fmt.Sprint("sub", i)), host: h, queue: w.one("", "", "q")}
		pattern := w.one(patterns...)
		sub.Send("SUB %s %s 1", pattern, sub.queue)
		s.subscribers = append(s.subscribers, sub)
		s.story = append(s.story, fmt.Sprintf("%s of user %s on %s subscribes to %s %s", sub.name, user, h.name, pattern, sub.queue))
	}
	for _, h := range s.hosts {
		if h.domain != "" {
			s.addStream(h)
		}
	}
	awaitIdle()
	return s
}

// configure returns the options for the server of h, and updates the model of its file.
func (s *runningWorld) configure(h *host) *conf.Options {
	text := s.config(h.node, h.storeDir)
	s.story = append(s.story, "----- "+h.name+".conf\n"+text)
	load := func() *conf.Options {
		o, _, err := conf.Parse(text, h.name+".conf")
		if err != nil {
			s.t.Fatalf("%v in\n%s", err, text)
		}
		return o
	}
	file, o := load(), load()
	file.SetDefaults()
	h.model = explain.New(file, nil, nil)
	o.Host = h.ip
	o.DontListen = true
	o.Network = h.network
	o.NoLog = true
	o.NoSigs = true
	return o
}

// reload gives each server the configuration of the node with its index.
func (s *runningWorld) reload(nodes []*node) {
	s.nodes, s.story = nodes, append(s.story, "===== reload")
	for i, h := range s.hosts {
		h.node = nodes[i]
		if err := h.srv.ReloadOptions(s.configure(h)); err != nil {
			s.t.Fatalf("%v\n%s", err, strings.Join(s.story, "\n"))
		}
	}
	awaitIdle() // the links are made again
	awaitIdle()
}

func (s *runningWorld) startHost(n *node) {
	h := &host{node: n, storeDir: s.t.TempDir(), network: s.net.Host(n.ip), clients: make(map[string]*client)}
	s.startServer(h)
	s.hosts = append(s.hosts, h)
}

// startServer starts the server of h, and connects its publishers.
func (s *runningWorld) startServer(h *host) {
	srv, err := server.NewServer(s.configure(h))
	if err != nil {
		s.t.Fatalf("%v in\n%s", err, s.story[len(s.story)-1])
	}
	srv.Start()
	s.t.Cleanup(srv.Shutdown)
	h.srv = srv
	for _, user := range []string{"SYS", "A", "A1", "A2", "B", "B1", "B2"} {
		h.clients[user] = connectInProcess(s.t, srv, user, user)
	}
	for _, user := range []string{"SYS", "A", "B"} {
		h.clients[user].Send("SUB %s 1", h.inbox())
	}
}

// restart stops the server of h, and starts it with the configuration that its node has by then.
func (s *runningWorld) restart(h *host) {
	h.srv.Shutdown()
	s.startServer(h)
}

// request sends a request as a user without permissions, and decodes the response.
func (s *runningWorld) request(h *host, user, subject, body string, into any) {
	c := h.clients[user]
	c.take()
	c.Publish(subject, h.inbox(), body)
	synctest.Wait()
	got := c.take()
	if len(got) == 0 {
		awaitIdle()
		got = c.take()
	}
	if len(got) != 1 || json.Unmarshal([]byte(got[0]), into) != nil {
		s.t.Fatalf("%s on %s: got %q\n%s", subject, h.name, got, strings.Join(s.story, "\n"))
	}
}

// addStream creates a stream that stores messages, or refuses them sooner or later.
func (s *runningWorld) addStream(h *host) {
	st := &stream{name: "S" + h.name, account: s.one(worldAccounts...), host: h}
	limit := s.one(`"max_msgs":-1`, `"max_msgs":1,"discard":"new"`, `"max_msg_size":1`, `"max_msgs":-1,"retention":"interest"`)
	config := fmt.Sprintf(`{"name":%q,"subjects":[%q],"storage":"memory",%s}`, st.name, s.one("a.x", "a.*", "b.*", "c.>"), limit)
	var response struct{ Error any }
	s.request(h, st.account, "$JS.API.STREAM.CREATE."+st.name, config, &response)
	if response.Error != nil {
		s.t.Fatalf("stream %s: %v", config, response.Error)
	}
	s.streams = append(s.streams, st)
	s.story = append(s.story, fmt.Sprintf("account %s on %s has the stream %s", st.account, h.name, config))
}

// traceOnly sends a trace-only message as the user, and returns the traces that reach the inbox of its account.
func (s *runningWorld) traceOnly(h *host, user, subject, reply string) (traces link.Collector) {
	inbox := h.clients[user[:1]]
	inbox.take()
	h.clients[user].Publish(subject, reply, payload,
		trace.DestHeader+": "+h.inbox(), trace.OnlyHeader+": true", trace.RoomHeader+": true", trace.DetailHeader+": true")
	synctest.Wait()
	for _, text := range inbox.take() {
		parsed, err := trace.Parse([]byte(text), "")
		if err != nil {
			s.t.Fatalf("%v: %s", err, text)
		}
		traces.Add(parsed)
	}
	return traces
}

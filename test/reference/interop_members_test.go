package reference_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

var recordMembers = flag.Bool("record-members", false, "take the tours with nats-server, and rewrite testdata/members")

// tourSystem is a system through which a tour is taken.
type tourSystem struct {
	name, domain string
	size         int
	accounts     func(*testing.T) tourAccounts
}

var tourSystems = []tourSystem{
	{"alone", "", 1, configuredAccounts},
	{"operator", "HUB", 1, operatorAccounts},
	{"cluster", "HUB", 4, configuredAccounts},
}

func (s tourSystem) recordingPath() string {
	return filepath.Join("testdata", "members", s.name+".txt")
}

// The responses of every endpoint, and the advisories, have the same JSON members as those of nats-server. Clients that
// decode strictly refuse any other. [J-151] [JC-14]
//
// The members of nats-server come from a recording, because it does not get through every tour of a cluster. It may
// omit the advisory for a consumer's lost quorum, for example.
func TestMembersAreThoseOfNATSServer(t *testing.T) {
	for _, s := range tourSystems {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			want := parseMembers(string(testutil.Must(os.ReadFile(s.recordingPath()))))
			compareMembers(t, takeTour(t, harness.StartBinary, s.size, s.domain, s.accounts(t)), want)
		})
	}
}

// Run this after a change to the tour or to harness.CurrentNATS.
func TestRecordMembersOfNATSServer(t *testing.T) {
	if !*recordMembers {
		t.Skip("-record-members runs it")
	}
	startPeer := func(t testing.TB, config string) harness.Server {
		return harness.StartNATSServer(t, harness.CurrentNATS, config)
	}
	for _, s := range tourSystems {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			seen := takeTour(t, startPeer, s.size, s.domain, s.accounts(t))
			if err := os.WriteFile(s.recordingPath(), []byte(seen.format()), 0o644); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// memberSets holds the paths of the JSON members that were seen, such as "cluster.replicas.name", by the name of a step
// of the tour or by the type of an advisory.
type memberSets map[string]map[string]bool

// format returns a line for each set: its name, a colon, and its paths.
func (s memberSets) format() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintf(&b, "%s: %s\n", name, strings.Join(slices.Sorted(maps.Keys(s[name])), " "))
	}
	return b.String()
}

// parseMembers is the inverse of format.
func parseMembers(text string) memberSets {
	s := make(memberSets)
	for line := range strings.Lines(text) {
		name, paths, _ := strings.Cut(line, ":")
		s[name] = make(map[string]bool)
		for path := range strings.FieldsSeq(paths) {
			s[name][path] = true
		}
	}
	return s
}

// keyedByUser lists the objects whose keys are data rather than member names.
var keyedByUser = []string{"metadata", "subjects", "offline"}

// add records the members of a decoded JSON value.
func (s memberSets) add(name, path string, value any) {
	if s[name] == nil {
		s[name] = make(map[string]bool)
	}
	switch v := value.(type) {
	case []any:
		for _, element := range v {
			s.add(name, path, element)
		}
	case map[string]any:
		for key, member := range v {
			s[name][path+key] = true
			if !slices.Contains(keyedByUser, key) {
				s.add(name, path+key+".", member)
			}
		}
	}
}

// transient lists the ends of the paths of members that both servers know, and send or omit depending on the moment.
var transient = []string{
	"replicas.lag", "replicas.pending", "replicas.offline", "api.inflight", "client.rtt",
}

// circumstantial lists, by step, members that both servers send in that type of response, but not under the same
// circumstances. An entry covers the members below it too, if the other server uses their names somewhere.
var circumstantial = map[string][]string{
	"stream update":               {"domain"},
	"stream list":                 {"streams.domain"},
	"mirror create":               {"mirror.filter_subject", "state.num_deleted", "state.num_subjects"},
	"source create":               {"state.num_subjects", "sources.seq"},
	"direct consumer create":      {"cluster", "config.inactive_threshold"},
	"consumer reset":              {"ack_floor.last_active", "delivered.last_active"},
	"sourcing consumer list":      {"consumers.ack_floor.last_active", "consumers.delivered.last_active"},
	"move by update":              {"cluster.desired.status", "domain"},
	"account stream move":         {"cluster.desired.status"},
	"cancel move":                 {"cluster.desired"},
	"account stream cancel move":  {"cluster.desired"},
	"consumer info during a move": {"cluster.desired"},
}

// isCircumstantial reports whether the member at path, which s lacks in the named step, is covered by circumstantial.
func (s memberSets) isCircumstantial(name, path string) bool {
	if !slices.ContainsFunc(circumstantial[name], func(above string) bool { return strings.HasPrefix(path+".", above+".") }) {
		return false
	}
	member := "." + path[strings.LastIndexByte(path, '.')+1:]
	for _, paths := range s {
		for other := range paths {
			if strings.HasSuffix("."+other, member) {
				return true
			}
		}
	}
	return false
}

// notSent lists the advisories, and the ends of the paths of members, that only nats-server sends.
var notSent = []string{"desired.created", "system server_removed", "system stream_batch_abandoned"}

func hasAnySuffix(s string, suffixes []string) bool {
	return slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(s, suffix) })
}

func compareMembers(t *testing.T, got, want memberSets) {
	t.Helper()
	difference := func(name string, a, b memberSets, ignored []string) []string {
		return slices.DeleteFunc(slices.Sorted(maps.Keys(a[name])), func(path string) bool {
			return b[name][path] || hasAnySuffix(path, ignored) || b.isCircumstantial(name, path)
		})
	}
	both := maps.Clone(got)
	maps.Copy(both, want)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if extra := difference(name, got, want, transient); len(extra) > 0 {
			t.Errorf("%s: only midge sends %q", name, extra)
		}
		if missing := difference(name, want, got, slices.Concat(transient, notSent)); len(missing) > 0 && !slices.Contains(notSent, name) {
			t.Errorf("%s: only nats-server sends %q", name, missing)
		}
	}
}

// tour sends requests to every endpoint of one system, provokes its advisories, and records their members.
type tour struct {
	t           *testing.T
	servers     []harness.Server
	app, system *nats.Conn
	replicas    int

	mu   sync.Mutex // guards seen, to which the subscriptions for advisories add
	seen memberSets
}

// tourTimeout is how long a tour waits for a state or an advisory. nats-server reports a lost quorum after 10 s or
// more.
const tourTimeout = 45 * time.Second

func takeTour(t *testing.T, start harness.Starter, size int, domain string, accounts tourAccounts) memberSets {
	r := &tour{t: t, replicas: min(size, 3), seen: make(memberSets)}
	tags := []string{"from, to", "to", "from, to", "from"}
	r.servers = harness.StartJetStreamCluster(t, harness.JetStreamOptions{
		Size: size, Starter: start, JetStream: fmt.Sprintf("domain: %q", domain), Config: accounts.config,
		ConfigOf: func(i int) string { return fmt.Sprintf("server_tags: [all, %s]", tags[i]) },
	}).Servers
	r.app = harness.Connect(t, r.servers[0], accounts.app, nats.Name("tour"))
	r.system = harness.Connect(t, r.servers[0], accounts.system, nats.Name("tour"))
	r.awaitReady()
	r.recordAdvisories("", r.app, accounts.app)
	r.recordAdvisories("system ", r.system, accounts.system)
	r.visitStreams()
	r.visitConsumers()
	r.visitSources()
	r.visitBackups()
	r.visitErrors()
	if size > 1 {
		r.visitLeaders()
		r.visitMoves()
		r.visitServers()
	}
	r.record(r.system, "account purge", "ACCOUNT.PURGE."+accounts.appName, "")
	if size > 1 {
		r.loseQuorum()
	}
	r.mu.Lock()
	seen := r.seen
	r.seen = make(memberSets)
	r.mu.Unlock()
	r.app.Close()
	r.system.Close()
	for _, srv := range r.servers {
		srv.Stop(t)
	}
	return seen
}

func (r *tour) add(name string, data []byte) {
	var value any
	if err := json.Unmarshal(data, &value); err != nil {
		r.t.Errorf("%s: %q: %v", name, data, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen.add(name, "", value)
}

// recordAdvisories records the advisories and metrics of nc's account, under their type with the given prefix.
func (r *tour) recordAdvisories(prefix string, nc *nats.Conn, login nats.Option) {
	if _, err := nc.Subscribe("$JS.EVENT.>", func(m *nats.Msg) {
		var event struct{ Type string }
		json.Unmarshal(m.Data, &event)
		r.add(prefix+event.Type[strings.LastIndexByte(event.Type, '.')+1:], m.Data)
	}); err != nil {
		r.t.Fatal(err)
	}
	for _, srv := range r.servers {
		harness.AwaitDelivery(r.t, harness.Connect(r.t, srv, login), nc, "linked")
	}
}

func (r *tour) awaitAdvisories(types ...string) {
	r.t.Helper()
	for _, typ := range types {
		harness.WaitUpTo(r.t, tourTimeout, "the advisory "+typ, func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return r.seen[typ] != nil
		})
	}
}

// tourResponse holds the members of responses that steer a tour.
type tourResponse struct {
	Error          json.RawMessage
	DeliverSubject string `json:"deliver_subject"`
	Config, State  json.RawMessage
	Mirror         struct{ Active int64 }
	Cluster        struct {
		Leader   string
		Desired  json.RawMessage
		Replicas []struct {
			Name    string
			Current bool
		}
	}

	data []byte
}

func (a *tourResponse) hasMessages(n int) bool {
	var state struct{ Messages int }
	return json.Unmarshal(a.State, &state) == nil && state.Messages == n
}

func (a *tourResponse) hasReplicaOn(server string) bool {
	for _, replica := range a.Cluster.Replicas {
		if replica.Name == server {
			return true
		}
	}
	return a.Cluster.Leader == server
}

func (a *tourResponse) isMoving() bool { return bytes.Contains(a.Cluster.Desired, []byte(`"status"`)) }

// requestUntil repeats an API request until the response satisfies ok.
func (r *tour) requestUntil(nc *nats.Conn, endpoint, body string, ok func(*tourResponse) bool) (resp *tourResponse) {
	r.t.Helper()
	var last []byte
	defer func() {
		if resp == nil {
			r.t.Logf("the last response to %s was %s", endpoint, last)
		}
	}()
	harness.WaitUpTo(r.t, tourTimeout, "the response to "+endpoint, func() bool {
		m, err := nc.Request("$JS.API."+endpoint, []byte(body), 5*time.Second)
		if err != nil {
			return false
		}
		last = m.Data
		if a := (&tourResponse{data: m.Data}); json.Unmarshal(m.Data, a) == nil && ok(a) {
			resp = a
		}
		return resp != nil
	})
	return resp
}

func succeeded(a *tourResponse) bool { return a.Error == nil }

// record records the first successful response to an API request.
func (r *tour) record(nc *nats.Conn, name, endpoint, body string) *tourResponse {
	r.t.Helper()
	a := r.requestUntil(nc, endpoint, body, succeeded)
	r.add(name, a.data)
	return a
}

// awaitReady waits until the meta leader knows all servers.
func (r *tour) awaitReady() {
	harness.AwaitHealthy(r.t, r.servers...)
	r.requestUntil(r.app, "STREAM.CREATE.READY", fmt.Sprintf(`{"name":"READY","num_replicas":%d}`, len(r.servers)), succeeded)
	r.requestUntil(r.app, "STREAM.DELETE.READY", "", succeeded)
}

// awaitSettled waits until a stream or consumer has a leader and the given number of current replicas.
func (r *tour) awaitSettled(infoEndpoint string, replicas int) *tourResponse {
	r.t.Helper()
	return r.requestUntil(r.app, infoEndpoint, "", func(a *tourResponse) bool {
		current := 1
		for _, replica := range a.Cluster.Replicas {
			if replica.Current {
				current++
			}
		}
		hasLeader := len(r.servers) == 1 || a.Cluster.Leader != ""
		return succeeded(a) && hasLeader && a.Cluster.Desired == nil && current == replicas && len(a.Cluster.Replicas) == replicas-1
	})
}

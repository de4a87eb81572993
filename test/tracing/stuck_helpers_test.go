package tracing_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/jetstream/api"
)

// stuckAccounts has users whose password is their name. Some tests expect the numbers of its lines.
const stuckAccounts = `
accounts {
  SYS { users: [{user: sys, password: sys}] }
  SHOP { jetstream: enabled, users: [
    {user: app, password: app}
    {user: noack, password: noack, permissions: {
      publish: {deny: "$JS.ACK.>"}}}
    {user: nopull, password: nopull, permissions: {publish: {deny: "$JS.API.CONSUMER.MSG.NEXT.>"}}}
    {user: noget, password: noget, permissions: {publish: {deny: "$JS.API.STREAM.MSG.GET.>"}}}
    {user: noinbox, password: noinbox, permissions: {subscribe: {deny: "_INBOX.>"}}}
    {user: picky, password: picky, permissions: {subscribe: {deny: "*.secret"}}}
    {user: nopush, password: nopush, permissions: {subscribe: {deny: "to.>"}}}
  ] }
}
system_account: SYS
`

func serverConfig(t *testing.T, name, rest string) string {
	return fmt.Sprintf("server_name: %s\njetstream { store_dir: %q }\n%s\n", name, t.TempDir(), rest)
}

// startThree starts the servers n0, n1 and n2, and waits until they can place a stream on all.
func startThree(t *testing.T, start harness.Starter, rest string) []harness.Server {
	servers := harness.Cluster{}.Start(t, start, 3, func(i int) string { return serverConfig(t, fmt.Sprint("n", i), rest) })
	nc := connectAsClient(t, servers[0], "app")
	harness.WaitUntil(t, "the cluster creates a replicated stream", func() bool {
		return tryRequest(nc, "STREAM.CREATE.ready", `{"name":"ready","num_replicas":3}`, new(api.StreamCreateResponse)) == nil
	})
	return servers
}

func connectAsClient(t *testing.T, srv harness.Server, user string) *nats.Conn {
	t.Helper()
	return harness.Connect(t, srv, nats.UserInfo(user, user), nats.Name(user+"-client"))
}

type apiResponse interface{ Head() *api.Response }

func tryRequest(nc *nats.Conn, name, body string, resp apiResponse) error {
	m, err := nc.Request(api.Prefix+name, []byte(body), 10*time.Second)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(m.Data, resp); err != nil {
		return err
	}
	if err := resp.Head().Error; err != nil {
		return err
	}
	return nil
}

// fixture is one stream with a consumer named c. The stream's subjects begin with its name.
type fixture struct {
	*testing.T
	name   string
	admin  *nats.Conn
	server harness.Server // to which the consumer's clients and the command connect
	leader string
	prefix string // of the API, for those clients

	command string // that run runs
	flags   []string
}

// newFixture creates a stream. options are further members of its configuration, each with a leading comma.
func newFixture(t *testing.T, admin *nats.Conn, srv harness.Server, options string) *fixture {
	t.Helper()
	s := &fixture{T: t, name: strings.NewReplacer("/", "_", ".", "_").Replace(t.Name()), admin: admin, server: srv, prefix: api.Prefix, command: "explain"}
	s.flags = []string{"--user", "app", "--password", "app"}
	var resp api.StreamCreateResponse
	s.request("STREAM.CREATE."+s.name, fmt.Sprintf(`{"name":%q,"subjects":["%s.>"]%s}`, s.name, s.name, options), &resp)
	if resp.Cluster != nil {
		s.leader = resp.Cluster.Leader
	}
	return s
}

func (s *fixture) request(name, body string, resp apiResponse) {
	s.Helper()
	if err := tryRequest(s.admin, name, body, resp); err != nil {
		s.Fatalf("%s: %v", name, err)
	}
}

// impatient is the option of a consumer that is stuck as soon as a message waits.
const impatient = `,"metadata":{"midge.stuck_after":"1ns"}`

// consume creates or updates the consumer. options are as for newFixture, and STREAM in them stands for the stream's
// name.
func (s *fixture) consume(options string) {
	s.Helper()
	if !strings.Contains(options, "ack_policy") {
		options += `,"ack_policy":"explicit"`
	}
	body := fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"c"%s}}`, s.name, strings.ReplaceAll(options, "STREAM", s.name))
	s.request("CONSUMER.CREATE."+s.name+".c", body, new(api.ConsumerResponse))
}

// publish stores n messages on the stream's subject with the given last token. Their ids are o-1 and so on, if they are
// the first.
func (s *fixture) publish(token string, n, size int) {
	s.Helper()
	var info api.StreamInfoResponse
	s.request("STREAM.INFO."+s.name, "", &info)
	for i := range uint64(n) {
		m := &nats.Msg{Subject: s.name + "." + token, Header: nats.Header{"Nats-Msg-Id": {fmt.Sprint("o-", info.State.LastSeq+i+1)}}, Data: make([]byte, size)}
		if _, err := s.admin.RequestMsg(m, 10*time.Second); err != nil {
			s.Fatal(err)
		}
	}
}

// pull sends a pull request, and returns the subscription of its inbox.
func (s *fixture) pull(nc *nats.Conn, body string) *nats.Subscription {
	s.Helper()
	sub := harness.Subscribe(s, nc, nats.NewInbox())
	s.pullTo(nc, sub.Subject, body)
	return sub
}

func (s *fixture) pullTo(nc *nats.Conn, inbox, body string) {
	s.Helper()
	harness.PublishMsg(s, nc, &nats.Msg{Subject: s.prefix + api.PullPrefix + s.name + ".c", Reply: inbox, Data: []byte(body)})
}

func (s *fixture) fetch(nc *nats.Conn, n int) (msgs []*nats.Msg) {
	s.Helper()
	sub := s.pull(nc, fmt.Sprint(n))
	for range n {
		m := harness.Next(s, sub)
		if m.Reply == "" {
			s.Fatalf("got %v instead of a message", m.Header)
		}
		msgs = append(msgs, m)
	}
	return msgs
}

func (s *fixture) answer(nc *nats.Conn, body string, msgs ...*nats.Msg) {
	s.Helper()
	for _, m := range msgs {
		harness.Publish(s, nc, m.Reply, body)
	}
}

// ask sends the request of midge explain, without a permit.
func (s *fixture) ask() *api.ConsumerExplanation {
	s.Helper()
	var resp api.ConsumerExplainResponse
	s.request("STREAM.EXPLAIN."+s.name+".c", "", &resp)
	return resp.ConsumerExplanation
}

// await waits until the consumer's explanation meets a condition.
func (s *fixture) await(what string, condition func(*api.ConsumerExplanation) bool) {
	s.Helper()
	var last *api.ConsumerExplanation
	defer func() {
		if s.Failed() {
			s.Logf("the last explanation: %+v", last)
		}
	}()
	pace := time.NewTicker(20 * time.Millisecond)
	defer pace.Stop()
	harness.WaitUntil(s, what, func() bool {
		<-pace.C
		last = s.ask()
		return condition(last)
	})
}

func (s *fixture) awaitCause(cause api.Cause) {
	s.Helper()
	s.await("the cause is "+string(cause), func(x *api.ConsumerExplanation) bool { return x.Cause == cause })
}

// run runs the command, and returns its output and exit status.
func (s *fixture) run(args ...string) (string, int) {
	s.Helper()
	c := harness.StartCommand(s, append(append([]string{s.command, "--server", s.server.URL()}, s.flags...), args...)...)
	status := c.Wait(s)
	return c.Stdout() + c.Stderr(), status
}

// explain checks that the command gives a cause, with each of the phrases in its text.
func (s *fixture) explain(cause api.Cause, phrases ...string) *api.ConsumerExplanation {
	s.Helper()
	out, status := s.run("--stream", s.name, "--consumer", "c", "--json")
	x := new(api.ConsumerExplanation)
	if err := json.Unmarshal([]byte(out), x); err != nil {
		s.Fatalf("%v: %s", err, out)
	}
	isHealthy := cause == api.CauseHealthy
	if x.Cause != cause || (status == 1) != diagnosis.Fails(&x.Diagnosis) || status > 1 || (x.Remedy == "") != isHealthy || x.Pending == nil || x.Also == nil {
		s.Fatalf("want %s, got status %d and %s", cause, status, out)
	}
	s.Log(x.Text)
	expectText(s.T, x.Text, phrases...)
	return x
}

// expect is explain for a cause that may take a moment.
func (s *fixture) expect(cause api.Cause, phrases ...string) *api.ConsumerExplanation {
	s.Helper()
	s.awaitCause(cause)
	return s.explain(cause, phrases...)
}

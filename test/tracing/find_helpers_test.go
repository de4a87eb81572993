package tracing_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// timeout is how long anything may take before a test gives up.
const timeout = 30 * time.Second

// findAccounts has the users of all tests. Each one's password is its name.
const findAccounts = `
	accounts {
		SHOP {
			jetstream: enabled
			exports: [{ service: "$JS.API.>" }]
			users: [
				{ user: app, password: app }
				{ user: blind, password: blind, permissions: { publish: { deny: ["$JS.API.STREAM.MSG.GET.SECRET", "denied.>"] } } }
				{ user: deaf, password: deaf, permissions: { subscribe: { deny: "push.denied.>" } } }
				{ user: barred, password: barred, permissions: { publish: { deny: "$JS.API.>" } } }
				{ user: searcher, password: searcher, permissions: { publish: { deny: ["$JS.API.STREAM.EXPLAIN.>", "$JS.API.STREAM.LIST"] } } }
			]
		}
		PARTNER { imports: [{ service: { account: SHOP, subject: "$JS.API.>" }, to: "JS.SHOP.API.>" }], users: [{ user: partner, password: partner }] }
		SYS { users: [{ user: sys, password: sys }] }
	}
	system_account: SYS
`

// system is one server or a cluster, with a client of the user app on its first server.
type system struct {
	servers []harness.Server
	cluster *harness.JetStreamCluster // has the same servers; nil if a test has started them itself
	js      jetstream.JetStream
}

// startSystem starts size servers. more is added to each configuration.
func startSystem(t *testing.T, size int, more string) *system {
	t.Helper()
	return startSystemWith(t, harness.JetStreamOptions{Size: size, JetStream: "domain: hub", Config: findAccounts + "\n" + more})
}

func startSystemWith(t *testing.T, o harness.JetStreamOptions) *system {
	t.Helper()
	c := harness.StartJetStreamCluster(t, o)
	s := &system{servers: c.Servers, cluster: c}
	s.js = s.connect(t, "app")
	return s
}

// onOneAndThree runs a scenario on one server and on a cluster.
func onOneAndThree(t *testing.T, scenario func(t *testing.T, s *system)) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			t.Parallel()
			scenario(t, startSystem(t, size, ""))
		})
	}
}

func (s *system) connect(t *testing.T, user string) jetstream.JetStream {
	t.Helper()
	nc := harness.Connect(t, s.servers[0], nats.UserInfo(user, user), nats.Name("mailer"))
	return must[jetstream.JetStream](t)(jetstream.New(nc, jetstream.WithDefaultTimeout(timeout)))
}

// createStream creates a stream on all servers, unless c sets the replicas. By default its subjects begin with its
// name.
func (s *system) createStream(t *testing.T, c jetstream.StreamConfig) (stream jetstream.Stream) {
	t.Helper()
	if c.Replicas == 0 {
		c.Replicas = len(s.servers)
	}
	if c.Mirror == nil && c.Sources == nil {
		c.Subjects = append(c.Subjects, c.Name+".>")
	}
	harness.WaitUpTo(t, timeout, "the stream "+c.Name, func() bool {
		var err error
		stream, err = s.js.CreateStream(t.Context(), c)
		if err != nil {
			t.Log(err) // a server may still be joining
		}
		return err == nil
	})
	return stream
}

// publish stores a message. header has pairs of name and value.
func (s *system) publish(t *testing.T, subject, id string, header ...string) {
	t.Helper()
	m := &nats.Msg{Subject: subject, Header: nats.Header{}, Data: []byte(harness.Canary)}
	if id != "" {
		m.Header.Set("Nats-Msg-Id", id)
	}
	for i := 0; i < len(header); i += 2 {
		m.Header.Add(header[i], header[i+1])
	}
	must[*jetstream.PubAck](t)(s.js.PublishMsg(t.Context(), m))
}

// publishCore publishes a message without waiting for a stream.
func publishCore(t *testing.T, nc *nats.Conn, subject, id string) {
	t.Helper()
	harness.PublishMsg(t, nc, &nats.Msg{Subject: subject, Header: nats.Header{"Nats-Msg-Id": {id}}})
}

func createConsumer(t *testing.T, stream jetstream.Stream, c jetstream.ConsumerConfig) jetstream.Consumer {
	t.Helper()
	if c.AckWait == 0 {
		c.AckWait = time.Hour
	}
	return must[jetstream.Consumer](t)(stream.CreateConsumer(t.Context(), c))
}

func next(t *testing.T, c jetstream.Consumer) jetstream.Msg {
	t.Helper()
	return must[jetstream.Msg](t)(c.Next(jetstream.FetchMaxWait(timeout)))
}

func awaitConsumer(t *testing.T, c jetstream.Consumer, isWanted func(*jetstream.ConsumerInfo) bool) {
	t.Helper()
	harness.WaitUpTo(t, timeout, "the consumer's state", func() bool {
		info, err := c.Info(t.Context())
		return err == nil && isWanted(info)
	})
}

func awaitMessages(t *testing.T, stream jetstream.Stream, n uint64) {
	t.Helper()
	harness.WaitUpTo(t, timeout, fmt.Sprint(n, " messages"), func() bool {
		info, err := stream.Info(t.Context())
		return err == nil && info.State.Msgs == n
	})
}

// answer is the JSON of midge find. [I-21]
type answer struct {
	Verdict  string
	Messages []message
	Related  []message `json:"related_messages"` // found only by their trace id
	Drops    []struct {
		Reason, Subject string
		Time            time.Time
		From            struct{ Name, User string }

		ID, Stream, Consumer string
		Seq                  uint64
	}
	More     bool
	Searched []struct {
		Stream   string
		Messages int
	}
	Unknown []struct{ What, Stream, Reason string }
}

type message struct {
	Stream, Subject, ID, State string
	Seq                        uint64
	Time                       time.Time
	RemovedBy                  string                      `json:"removed_by"`
	RemovedAt                  time.Time                   `json:"removed_at"`
	RequestedBy                struct{ Name, User string } `json:"requested_by"`
	Unverified, Abandoned      bool
	Consumers                  []struct {
		Name, State       string
		Missed, Uncertain bool
	}
}

// positions returns the stream and sequence of each message, as in "A:1 B:7".
func (a *answer) positions() string {
	var list []string
	for _, m := range a.Messages {
		list = append(list, fmt.Sprint(m.Stream, ":", m.Seq))
	}
	return strings.Join(list, " ")
}

// expect checks the positions of the messages, and returns the first.
func (a *answer) expect(t *testing.T, positions string) (first message) {
	t.Helper()
	if got := a.positions(); got != positions {
		t.Fatalf("found %q, want %q", got, positions)
	}
	if len(a.Messages) > 0 {
		first = a.Messages[0]
	}
	return first
}

// expectRelated checks that one related message was found, at the given position, and returns it.
func (a *answer) expectRelated(t *testing.T, position string) message {
	t.Helper()
	return (&answer{Messages: a.Related}).expect(t, position)
}

func (a *answer) expectNothing(t *testing.T) {
	t.Helper()
	if len(a.Messages) > 0 || len(a.Drops) > 0 {
		t.Errorf("found %+v and %+v", a.Messages, a.Drops)
	}
}

// expectUnknown checks that a kind of thing, such as "drops", is among what could not be searched.
func (a *answer) expectUnknown(t *testing.T, what string) {
	t.Helper()
	for _, u := range a.Unknown {
		if u.What == what {
			return
		}
	}
	t.Errorf("unknown: %+v, want %s", a.Unknown, what)
}

func (m message) states() map[string]string {
	states := map[string]string{}
	for _, c := range m.Consumers {
		states[c.Name] = c.State
	}
	return states
}

func (m message) expectStates(t *testing.T, want map[string]string) {
	t.Helper()
	if got := m.states(); !maps.Equal(got, want) {
		t.Errorf("the consumers of %s %d are %v, want %v", m.Stream, m.Seq, got, want)
	}
}

// notDone is the exit status for a message that is under way, or whose end is unknown.
const notDone = 3

// anyVerdict stands for any exit status but that of an error.
const anyVerdict = -1

// run runs midge find as app through the last server, unless args say otherwise, and checks its exit status. It fails
// if the command waits for its timeout, which is longer than the harness waits for a command.
func (s *system) run(t *testing.T, status int, args ...string) *harness.Command {
	t.Helper()
	url := s.servers[len(s.servers)-1].URL()
	c := harness.StartCommand(t, append([]string{"find", "-s", url, "--user", "app", "--password", "app", "--timeout", timeout.String()}, args...)...)
	if got := c.Wait(t); got != status && (status != anyVerdict || got == 2) {
		t.Fatalf("exit status %d, want %d", got, status)
	}
	if harness.HasCanary(c.Stdout() + c.Stderr()) {
		t.Error("the output has a payload")
	}
	return c
}

// find is like run, and returns the JSON.
func (s *system) find(t *testing.T, status int, args ...string) *answer {
	t.Helper()
	return parseAnswer(t, s.run(t, status, append(args, "--json")...).Stdout())
}

func parseAnswer(t *testing.T, data string) *answer {
	t.Helper()
	a := new(answer)
	check(t, json.Unmarshal([]byte(data), a))
	if a.Messages == nil || a.Drops == nil {
		t.Error("messages or drops is not a list")
	}
	return a
}

// as returns the flags of a user, followed by args.
func as(user string, args ...string) []string {
	return append([]string{"--user", user, "--password", user}, args...)
}

func expectText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](t *testing.T) func(T, error) T { return testutil.MustIn[T](t) }

package tracing_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// askStream sends a STREAM.FIND that claims the permit of askWithPermit.
func askStream(t *testing.T, nc *nats.Conn, stream, body string) (resp api.FindResponse) {
	t.Helper()
	m := &nats.Msg{Subject: api.Prefix + api.FindPrefix + stream, Header: nats.Header{api.PermitNonceHeader: {"nonce"}}, Data: []byte(body)}
	check(t, json.Unmarshal(must[*nats.Msg](t)(nc.RequestMsg(m, timeout)).Data, &resp))
	return resp
}

func askWithPermit(t *testing.T, nc *nats.Conn, stream, body string) api.FindResponse {
	t.Helper()
	digest := nats.Header{api.PermitDigestHeader: {api.PermitDigest("nonce", api.FindPrefix+stream, []byte(body))}}
	must[*nats.Msg](t)(nc.RequestMsg(&nats.Msg{Subject: api.Prefix + "STREAM.MSG.GET." + stream, Header: digest}, timeout))
	return askStream(t, nc, stream, body)
}

// A user who may not get a stream's messages learns no subject or header of them, not even from a match. [I-3]
func TestFindRevealsNothingWithoutMsgGet(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		secret := s.createStream(t, jetstream.StreamConfig{Name: "SECRET"})
		s.createStream(t, jetstream.StreamConfig{Name: "OPEN"})
		createConsumer(t, secret, jetstream.ConsumerConfig{Durable: "c", FilterSubject: "SECRET.hidden"})
		createConsumer(t, secret, jetstream.ConsumerConfig{Durable: "d", FilterSubject: "SECRET.hidden.not"})
		createConsumer(t, secret, jetstream.ConsumerConfig{Durable: "all", FilterSubject: "SECRET.>"})
		s.publish(t, "SECRET.hidden", "hidden", "traceparent", "00-"+traceID+"-00f067aa0ba902b7-00")
		s.publish(t, "SECRET.hidden", "hidden")
		s.publish(t, "OPEN.a", "hidden")

		bySeq := as("blind", "--stream", "SECRET", "--seq", "1")
		text, data := s.run(t, notDone, bySeq...).Stdout(), s.run(t, notDone, append(bySeq, "--json")...).Stdout()
		if both := text + data; strings.Contains(both, "hidden") || strings.Contains(both, traceID) {
			t.Errorf("the output reveals a subject or header:\n%s", both)
		}
		parseAnswer(t, data).expect(t, "SECRET:1").expectStates(t, map[string]string{"all": "waiting"})
		expectText(t, text, "waiting", "Consumers with a filter are left out")
		expectText(t, s.run(t, 2, as("blind", "--id", "absent")...).Stdout(), "Nothing found in the streams that could be searched", "SECRET")
		a := s.find(t, notDone, as("blind", "--id", "hidden")...)
		a.expect(t, "OPEN:1")
		if len(a.Drops) != 0 || len(a.Unknown) != 1 || a.Unknown[0].Stream != "SECRET" {
			t.Errorf("%+v", a)
		}
		expectText(t, s.run(t, 2, as("blind", "--id", "hidden", "--stream", "SECRET")...).Stderr(), "STREAM.MSG.GET")
		expectText(t, s.run(t, 2, as("barred", "--id", "hidden")...).Stderr(), "$JS.API.")

		blind := s.connect(t, "blind").Conn()
		for _, body := range []string{
			`{"id":"hidden"}`, `{"trace_id":"` + traceID + `"}`, `{"header":{"name":"Nats-Msg-Id","value":"hidden"}}`, `{"seq":1,"subject":"*.hidden"}`,
		} {
			if resp := askWithPermit(t, s.js.Conn(), "SECRET", body); len(resp.Messages) != 1 || resp.Messages[0].ID != "hidden" {
				t.Errorf("%s with a permit: %+v", body, resp)
			}
			if resp := askStream(t, blind, "SECRET", body); !resp.Refused || len(resp.Messages) > 0 || resp.Searched > 0 {
				t.Errorf("%s, replayed: %+v", body, resp)
			}
		}
	})
}

// The command works through an imported API, and from behind a leafnode through a domain. [I-2]
func TestImportAndDomain(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, `leafnodes { listen: "127.0.0.1:-1" }`)
	s.createStream(t, jetstream.StreamConfig{Name: "ORDERS"})
	s.publish(t, "ORDERS.new", "o-1")
	if m := s.find(t, notDone, as("partner", "--id", "o-1", "--js-api-prefix", "JS.SHOP.API")...).expect(t, "ORDERS:1"); m.Subject != "ORDERS.new" {
		t.Errorf("%+v", m)
	}
	leaf := harness.StartEmbedded(t, fmt.Sprintf(`jetstream { store_dir: %q, domain: edge }, authorization { user: app, password: app }
		leafnodes { remotes: [{ url: "nats://app:app@%s" }] }`, t.TempDir(), s.servers[0].LeafAddr()))
	edge := &system{servers: []harness.Server{leaf}}
	hub := must[jetstream.JetStream](t)(jetstream.NewWithDomain(edge.connect(t, "app").Conn(), "hub"))
	harness.WaitUntil(t, "the hub's API", func() bool { _, err := hub.AccountInfo(t.Context()); return err == nil })
	edge.find(t, 0, "--id", "o-1", "--js-domain", "hub").expect(t, "ORDERS:1")
	edge.find(t, 1, "--id", "o-1").expect(t, "")
	edge.run(t, 2, "--id", "o-1", "--js-domain", "nowhere")
}

func TestBadQuestions(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.createStream(t, jetstream.StreamConfig{Name: "S", FirstSeq: 1000})
	s.publish(t, "S.a", "x")
	for _, args := range [][]string{
		{}, {"x", "y"}, {"x", "--id", "x"}, {""}, {"--no-such-flag"}, {"--stream", "S"}, {"--seq", "1"},
		{"--stream", "S", "--seq", "0"}, {"--stream", "S", "--seq", "-1"},
		{"--header", "K"}, {"--trace-id", "12"}, {"--id", ""}, {"--id", "x", "--since", "soon"}, {"--id", "x", "--since", "1h", "--until", "2h"},
		{"--id", "x", "--stream", "a.b"}, {"--id", "x", "--stream", "MISSING"}, {"--id", "x", "--subject", "a..b"}, {"--id", "x", "--limit", "0"},
		{"--id", "x", "--timeout", "0s"}, {"--id", "x", "--password", "wrong"},
	} {
		if c := s.run(t, 2, args...); c.Stderr() == "" || c.Stdout() != "" {
			t.Errorf("%v prints %q, and the error %q", args, c.Stdout(), c.Stderr())
		}
	}
	for _, seq := range []string{"999", "1001", "18446744073709551615"} {
		s.find(t, 1, "--stream", "S", "--seq", seq).expect(t, "")
	}
	for _, body := range []string{"", "{}", "[", `{"id":"x","limit":-1}`, `{"subject":"a..b"}`, `{"trace_id":"z"}`, `{"header":{}}`, `{"copies_of":{}}`} {
		if resp := askWithPermit(t, s.js.Conn(), "S", body); resp.Error == nil || resp.Error.Code != 400 {
			t.Errorf("%s: %+v", body, resp)
		}
	}
	extreme := `{"id":"x","before":18446744073709551615,"since":"0001-01-02T00:00:00Z","until":"9999-01-01T00:00:00Z","max_bytes":1}`
	if resp := askWithPermit(t, s.js.Conn(), "S", extreme); len(resp.Messages) != 1 {
		t.Errorf("%+v", resp)
	}
}

// Servers that cannot search are named as the reason, long before the timeout. [I-2]
func TestOtherServers(t *testing.T) {
	t.Parallel()
	srv := harness.StartNATSServer(t, harness.CurrentNATS, fmt.Sprintf("jetstream { store_dir: %q }\n%s", t.TempDir(), findAccounts))
	s := &system{servers: []harness.Server{srv}}
	s.js = s.connect(t, "app")
	s.createStream(t, jetstream.StreamConfig{Name: "S"})
	expectText(t, s.run(t, 2, "--id", "x").Stderr(), "stream S: its server is a nats-server", "no history of drops")
	expectText(t, s.run(t, 2, "--stream", "S", "--seq", "1").Stderr(), "nats-server")
}

// The command finds messages and drops in another cluster. [I-2] [I-23]
func TestThroughGateway(t *testing.T) {
	t.Parallel()
	addrs, s := []string{harness.FreeAddr(t), harness.FreeAddr(t)}, &system{}
	for i, addr := range addrs {
		s.servers = append(s.servers, harness.StartEmbedded(t, findAccounts+fmt.Sprintf(`server_name: N%[1]d, jetstream { store_dir: %[2]q, cluster_size: 2 }
			cluster { name: C%[1]d, listen: "127.0.0.1:-1" }
			gateway { name: C%[1]d, listen: %[3]q, gateways: [{ name: C%[4]d, url: "nats://%[5]s" }] }`, i, t.TempDir(), addr, 1-i, addrs[1-i])))
	}
	harness.AwaitHealthy(t, s.servers...)
	s.js = s.connect(t, "app")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "SECRET", Replicas: 1, Placement: &jetstream.Placement{Cluster: "C0"}})
	s.publish(t, "SECRET.a", "stored")
	check(t, next(t, createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "c"})).DoubleAck(t.Context()))
	m := s.find(t, 0, "--id", "stored").expect(t, "SECRET:1")
	m.expectStates(t, map[string]string{"c": "acknowledged"})
	if m.Subject != "SECRET.a" {
		t.Errorf("%+v", m)
	}
	s.run(t, 2, as("blind", "--id", "stored")...)
	publishCore(t, s.connect(t, "blind").Conn(), "denied.a", "dropped")
	if a := s.find(t, 1, "--id", "dropped"); len(a.Drops) != 1 || len(a.Unknown) != 0 {
		t.Errorf("%+v", a)
	}
}

// A request for a permit that gets no answer does not keep the stream from being searched. [I-2]
func TestLostPermit(t *testing.T) {
	t.Parallel()
	s := &system{servers: []harness.Server{harness.StartEmbedded(t, "authorization { user: app, password: app }")}}
	nc := s.connect(t, "app").Conn()
	var numAsked atomic.Int32
	must[*nats.Subscription](t)(nc.Subscribe("$JS.API.STREAM.MSG.GET.S", func(m *nats.Msg) {
		if numAsked.Add(1) > 1 {
			_ = m.Respond([]byte("{}")) // the command fails if this does
		}
	}))
	harness.Respond(t, nc, "$JS.API.STREAM.FIND.S", func(*nats.Msg) []byte {
		if numAsked.Load() < 2 {
			return []byte(`{"redacted":true,"refused":true}`)
		}
		return []byte(`{"messages":[{"stream":"S","seq":1,"state":"stored"}]}`)
	})
	s.find(t, 0, "--stream", "S", "--id", "x").expect(t, "S:1")
}

// If a request under --js-api-prefix has no responders, the remedy names what to export and import.
func TestMissingImportOfRequest(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	for request, args := range map[string][]string{
		"STREAM.FIND.S":      {"find", "--stream", "S", "--seq", "1"},
		"STREAM.EXPLAIN.S.c": {"explain", "--stream", "S", "--consumer", "c"},
	} {
		c := harness.StartCommand(t, append(args, as("partner", "-s", s.servers[0].URL(), "--js-api-prefix", "other.API")...)...)
		if status := c.Wait(t); status != 2 {
			t.Errorf("%v: exit status %d", args, status)
		}
		expectText(t, c.Stderr(), "export the service $JS.API."+request, "import that as other.API."+request)
	}
}

// An importer of the API is told that the drops of the streams' account were not searched, under whichever prefix.
// [I-1]
func TestDropsOfImportedStreams(t *testing.T) {
	t.Parallel()
	config := fmt.Sprintf("jetstream { store_dir: %q }\n%s", t.TempDir(), strings.Replace(findAccounts, "SYS {", `
		PLAIN { imports: [{ service: { account: SHOP, subject: "$JS.API.>" } }], users: [{ user: plain, password: plain }] }
		SYS {`, 1))
	s := &system{servers: []harness.Server{harness.StartEmbedded(t, config)}}
	s.js = s.connect(t, "app")
	s.createStream(t, jetstream.StreamConfig{Name: "S", MaxMsgSize: 100})
	s.publishRefused(t, "S.a", "large", 200)
	for _, args := range [][]string{as("partner", "--js-api-prefix", "JS.SHOP.API"), as("plain")} {
		expectText(t, s.run(t, 1, append(args, "large")...).Stdout(), "Nothing found in what could be searched", "the drops of the streams' account")
	}
	if text := s.run(t, 1, "large").Stdout(); strings.Contains(text, "Unknown") {
		t.Errorf("the account's own user gets:\n%s", text)
	}
}

func TestSystemUserIsTheWrongUser(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.createStream(t, jetstream.StreamConfig{Name: "S"})
	s.publish(t, "S.a", "m", "K", "v")
	for _, args := range [][]string{{"m"}, {"--stream", "S", "--seq", "1"}, {"--header", "K:v"}} {
		expectText(t, s.run(t, 2, as("sys", args...)...).Stderr(), "wrong user", "system account")
	}
}

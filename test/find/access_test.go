package find_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/test/harness"
)

// ask sends a STREAM.FIND that claims the permit of askWithPermit.
func ask(t *testing.T, nc *nats.Conn, stream, body string) (resp api.FindResponse) {
	t.Helper()
	m := &nats.Msg{Subject: api.Prefix + api.FindPrefix + stream, Header: nats.Header{api.PermitNonceHeader: {"nonce"}}, Data: []byte(body)}
	check(t, json.Unmarshal(must[*nats.Msg](t)(nc.RequestMsg(m, timeout)).Data, &resp))
	return resp
}

func askWithPermit(t *testing.T, nc *nats.Conn, stream, body string) api.FindResponse {
	t.Helper()
	digest := nats.Header{api.PermitDigestHeader: {api.PermitDigest("nonce", api.FindPrefix+stream, []byte(body))}}
	must[*nats.Msg](t)(nc.RequestMsg(&nats.Msg{Subject: api.Prefix + "STREAM.MSG.GET." + stream, Header: digest}, timeout))
	return ask(t, nc, stream, body)
}

// A user who may not get a stream's messages learns no subject or header of them, not even from a match. [I-3]
func TestFindRevealsNothingWithoutMsgGet(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		secret := s.createStream(t, jetstream.StreamConfig{Name: "SECRET"})
		s.createStream(t, jetstream.StreamConfig{Name: "OPEN"})
		createConsumer(t, secret, jetstream.ConsumerConfig{Durable: "c", FilterSubject: "SECRET.hidden"})
		createConsumer(t, secret, jetstream.ConsumerConfig{Durable: "d", FilterSubject: "SECRET.hidden.not"})
		s.publish(t, "SECRET.hidden", "hidden", "traceparent", "00-"+traceID+"-00f067aa0ba902b7-00")
		s.publish(t, "SECRET.hidden", "hidden")
		s.publish(t, "OPEN.a", "hidden")

		for _, format := range []string{"--json=true", "--json=false"} {
			text := s.run(t, 0, as("blind", "--stream", "SECRET", "--seq", "1", format)...).Stdout()
			if expectText(t, text, "waiting"); strings.Contains(text, "hidden") || strings.Contains(text, traceID) {
				t.Errorf("the output reveals a subject or header:\n%s", text)
			}
		}
		a := s.find(t, 0, as("blind", "--id", "hidden")...)
		if a.expect(t, "OPEN:1"); len(a.Drops) != 0 || len(a.Unknown) != 1 || a.Unknown[0].Stream != "SECRET" {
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
			if resp := ask(t, blind, "SECRET", body); !resp.Refused || len(resp.Messages) > 0 || resp.Searched > 0 {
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
	if m := s.find(t, 0, as("partner", "--id", "o-1", "--js-api-prefix", "JS.SHOP.API")...).expect(t, "ORDERS:1"); m.Subject != "ORDERS.new" {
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
		{}, {"x"}, {"--no-such-flag"}, {"--stream", "S"}, {"--seq", "1"}, {"--stream", "S", "--seq", "0"}, {"--stream", "S", "--seq", "-1"},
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

// Servers that cannot search are named as the reason. [I-2]
func TestOtherServers(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]harness.Starter{
		"nats-server": func(t testing.TB, c string) harness.Server { return harness.StartNATSServer(t, harness.CurrentNATS, c) },
		"last release": func(t testing.TB, c string) harness.Server {
			return harness.StartMidgeRelease(t, harness.LastRelease, c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &system{servers: []harness.Server{start(t, fmt.Sprintf("jetstream { store_dir: %q }\n%s", t.TempDir(), accounts))}}
			s.js = s.connect(t, "app")
			s.createStream(t, jetstream.StreamConfig{Name: "S"})
			expectText(t, s.run(t, 2, "--id", "x", "--timeout", "2s").Stderr(), "nats-server")
		})
	}
}

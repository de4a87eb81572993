package jetstream_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// deniedPublishes returns how many messages a server has dropped as publish_denied.
func deniedPublishes(t *testing.T, srv harness.Server) (n int) {
	t.Helper()
	var page struct {
		Accounts []struct{ Dropped map[string]int }
	}
	harness.GetJSON(t, srv, "/dropz", &page)
	for _, a := range page.Accounts {
		n += a.Dropped["publish_denied"]
	}
	return n
}

// requestAPI sends a request that must succeed.
func requestAPI(t *testing.T, nc *nats.Conn, request, body string) {
	t.Helper()
	if data := harness.Request(t, nc, "$JS.API."+request, body).Data; strings.Contains(string(data), `"error"`) {
		t.Fatalf("%s: %s", request, data)
	}
}

// serverPublishTriggers are the ways in which a user can make the server publish to a subject. The user's stream OWN
// has one empty message. The ways with reply set pass the subject as a reply subject, which cannot be below $JS.
var serverPublishTriggers = map[string]struct {
	reply bool
	send  func(t *testing.T, srv harness.Server, nc *nats.Conn, to string)
}{
	"republish": {false, func(t *testing.T, _ harness.Server, nc *nats.Conn, to string) {
		requestAPI(t, nc, "STREAM.CREATE.R", fmt.Sprintf(`{"name":"R","subjects":["r"],"republish":{"src":"r","dest":%q}}`, to))
		harness.Request(t, nc, "r", "")
	}},
	"schedule": {false, func(t *testing.T, _ harness.Server, nc *nats.Conn, to string) {
		requestAPI(t, nc, "STREAM.CREATE.R", fmt.Sprintf(`{"name":"R","subjects":["r","s"],"allow_msg_schedules":true,"republish":{"src":"r","dest":%q}}`, to))
		must[*nats.Msg](t)(nc.RequestMsg(&nats.Msg{Subject: "s", Header: nats.Header{
			"Nats-Schedule": {"@at " + time.Now().UTC().Format(time.RFC3339)}, "Nats-Schedule-Target": {"r"},
		}}, timeout))
	}},
	"delivery": {false, func(t *testing.T, _ harness.Server, nc *nats.Conn, to string) {
		requestAPI(t, nc, "CONSUMER.CREATE.OWN.c", fmt.Sprintf(`{"stream_name":"OWN","config":{"name":"c","deliver_subject":%q}}`, to))
	}},
	"heartbeat": {false, func(t *testing.T, _ harness.Server, nc *nats.Conn, to string) {
		requestAPI(t, nc, "CONSUMER.CREATE.OWN.c",
			fmt.Sprintf(`{"stream_name":"OWN","config":{"name":"c","deliver_subject":%q,"deliver_policy":"new","idle_heartbeat":100000000}}`, to))
	}},
	"snapshot": {false, func(t *testing.T, _ harness.Server, nc *nats.Conn, to string) {
		requestAPI(t, nc, "STREAM.SNAPSHOT.OWN", fmt.Sprintf(`{"deliver_subject":%q}`, to))
	}},
	"flow control of a mirror": {false, func(t *testing.T, srv harness.Server, nc *nats.Conn, to string) {
		deliveries := harness.Subscribe(t, nc, "$JS.M.*")
		requestAPI(t, nc, "STREAM.CREATE.M", `{"name":"M","mirror":{"name":"OWN"}}`)
		m := harness.Next(t, deliveries)
		for m.Header.Get("Status") != "100" { // a heartbeat shows the deliver subject
			m = harness.Next(t, deliveries)
		}
		header := "NATS/1.0 100 Idle Heartbeat|Nats-Last-Consumer: 1|Nats-Consumer-Stalled: " + to + "||"
		size := len(strings.ReplaceAll(header, "|", "\r\n"))
		w := harness.OpenWire(t, srv) // the client library writes no status
		w.Send(t, `CONNECT {"user":"app","pass":"p","headers":true,"verbose":false}|`)
		w.Send(t, fmt.Sprintf("HPUB %s %d %d|%s|", m.Subject, size, size, header))
		w.ExpectAlive(t)
	}},
	"pull": {true, func(t *testing.T, _ harness.Server, nc *nats.Conn, to string) {
		requestAPI(t, nc, "CONSUMER.CREATE.OWN.c", `{"stream_name":"OWN","config":{"name":"c","ack_policy":"explicit"}}`)
		check(t, nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.OWN.c", to, nil))
	}},
	"direct get": {true, func(t *testing.T, _ harness.Server, nc *nats.Conn, to string) {
		check(t, nc.PublishRequest("$JS.API.DIRECT.GET.OWN.own", to, nil))
	}},
	"publish acknowledgement": {true, func(t *testing.T, _ harness.Server, nc *nats.Conn, to string) {
		check(t, nc.PublishRequest("own", to, nil))
	}},
	"API response": {true, func(t *testing.T, _ harness.Server, nc *nats.Conn, to string) {
		check(t, nc.PublishRequest("$JS.API.INFO", to, nil))
	}},
	"response of an imported service": {true, func(t *testing.T, _ harness.Server, nc *nats.Conn, to string) {
		check(t, nc.PublishRequest("echo", to, nil))
	}},
	"trace": {false, func(t *testing.T, srv harness.Server, _ *nats.Conn, to string) {
		admin := harness.Connect(t, srv, nats.UserInfo("admin", "p")) // others may not name the destination
		harness.PublishMsg(t, admin, &nats.Msg{Subject: "x", Header: nats.Header{"Nats-Trace-Dest": {to}}})
	}},
}

// A message that the server publishes to a subject of a user's choice is never treated as an API request. That holds in
// the user's account, through an import, and at a hub that is reached by its domain or by an import. [P-31]
func TestServerOutputIsNoRequest(t *testing.T) {
	const alias = "OTHER.API.STREAM.DELETE.VICTIM"
	for name, way := range serverPublishTriggers {
		for target, to := range map[string]string{
			"own account": "$JS.API.STREAM.DELETE.VICTIM", "import": alias, "hub": "$JS.hub.API.STREAM.DELETE.VICTIM", "import at the hub": alias,
		} {
			if way.reply && to != alias {
				continue
			}
			t.Run(name+"/"+target, func(t *testing.T) {
				harness.Simulate(t, func(t *testing.T) {
					victims := harness.StartEmbedded(t,
						fmt.Sprintf(`jetstream { store_dir: %q, domain: hub }, leafnodes { listen: "127.0.0.1:-1" }, %s`, t.TempDir(), twoAccounts))
					srv, owner := victims, "admin"
					if to == alias {
						owner = "other"
					}
					if strings.HasSuffix(target, "hub") {
						srv = harness.StartEmbedded(t, fmt.Sprintf(`jetstream { store_dir: %q, domain: leaf }, %s
						leafnodes { remotes: [{url: "nats://admin:p@%s", account: A}] }`, t.TempDir(), strings.Replace(twoAccounts, apiImport, "", 1), victims.LeafAddr()))
					}
					admin, app := harness.Connect(t, victims, nats.UserInfo(owner, "p")), harness.Connect(t, srv, nats.UserInfo("app", "p"))
					harness.AwaitDelivery(t, app, harness.Connect(t, victims, nats.UserInfo("admin", "p")), "linked")
					harness.Respond(t, harness.Connect(t, srv, nats.UserInfo("other", "p")), "echo", func(*nats.Msg) []byte { return nil })
					requestAPI(t, admin, "STREAM.CREATE.VICTIM", `{"name":"VICTIM"}`)
					requestAPI(t, app, "STREAM.CREATE.OWN", `{"name":"OWN","subjects":["own"],"allow_direct":true}`)
					harness.Request(t, app, "own", "")
					harness.Subscribe(t, app, to)

					way.send(t, srv, app, to)
					harness.WaitUntil(t, "the server drops its message", func() bool {
						requestAPI(t, admin, "STREAM.INFO.VICTIM", "")
						return deniedPublishes(t, srv)+deniedPublishes(t, victims) > 0
					})
					requestAPI(t, admin, "STREAM.INFO.VICTIM", "")
				})
			})
		}
	}
}

const apiImport = `{service: {account: B, subject: "$JS.API.>"}, to: "OTHER.API.>"}, `

// twoAccounts has the user app, who may delete no stream, in an account that imports another's API.
const twoAccounts = `accounts {
	A {
		jetstream: enabled
		users: [{user: admin, password: p}, {user: app, password: p, permissions: {publish: {deny: ["$JS.API.STREAM.DELETE.>", "$JS.*.API.STREAM.DELETE.>", "OTHER.>"]}}}]
		imports: [` + apiImport + `{service: {account: B, subject: echo}}]
	}
	B { jetstream: enabled, users: [{user: other, password: p}], exports: [{service: "$JS.API.>"}, {service: echo}] }
}`

// A stream that republishes to an acknowledgement's subject acknowledges nothing, on whichever server
// the consumer is. [P-31]
func TestServerOutputIsNoAcknowledgement(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx, js := t.Context(), s.clients[0]
		jobs := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "JOBS", Retention: jetstream.WorkQueuePolicy}))
		worker := must[jetstream.Consumer](t)(jobs.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "w"}))
		must[*jetstream.PubAck](t)(js.Publish(ctx, "JOBS", nil))
		job := must[jetstream.Msg](t)(worker.Next())
		for i := range s.servers { // they are placed on all servers
			name := fmt.Sprint("R", i)
			must[jetstream.Stream](t)(js.CreateStream(ctx,
				jetstream.StreamConfig{Name: name, RePublish: &jetstream.RePublish{Source: name, Destination: job.Reply()}}))
			must[*jetstream.PubAck](t)(js.Publish(ctx, name, []byte("+ACK")))
		}
		harness.WaitUntil(t, "the servers drop their messages", func() bool {
			return deniedPublishes(t, s.servers[0])+deniedPublishes(t, s.servers[1])+deniedPublishes(t, s.servers[2]) == 3
		})
		if n := must[*jetstream.ConsumerInfo](t)(worker.Info(ctx)).NumAckPending; n != 1 {
			t.Errorf("%d messages await their acknowledgement, want 1", n)
		}
		check(t, job.DoubleAck(ctx))
	})
}

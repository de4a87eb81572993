package jetstream_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// startHubAndLeafDomains starts a hub and a leafnode of it, each with streams of its own.
func startHubAndLeafDomains(t *testing.T) (hub, leaf *server.Server) {
	hub = node(t, "HUB", fmt.Sprintf(`
		jetstream { store_dir: %q, domain: hub }
		leafnodes { listen: "127.0.0.1:-1" }`, t.TempDir()))
	leaf = node(t, "LEAF", fmt.Sprintf(`
		jetstream { store_dir: %q, domain: leaf }
		leafnodes { remotes: [ { url: %q, account: APP } ] }`, t.TempDir(), leafURL(t, hub)))
	harness.WaitUntil(t, "the leafnode is connected", func() bool { return hub.NumLeafNodes() == 1 && leaf.NumLeafNodes() == 1 })
	return hub, leaf
}

// A hub and its leafnode each reach the other's streams by naming its domain, and their own streams without a domain.
// [J-122] [L-23]
func TestDomains(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub, leaf := startHubAndLeafDomains(t)
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		for _, c := range []struct {
			from         *server.Server
			domain, want string
		}{{hub, "", "hub"}, {hub, "hub", "hub"}, {hub, "leaf", "leaf"}, {leaf, "", "leaf"}, {leaf, "leaf", "leaf"}, {leaf, "hub", "hub"}} {
			old, js := client(t, c.from, c.domain)
			name := fmt.Sprintf("%s-%s-%s", c.from.Name(), c.domain, c.want)
			info := eventually(t, "the domain is reached", func() (*jetstream.AccountInfo, error) { return js.AccountInfo(ctx) })
			if info.Domain != c.want {
				t.Errorf("from %s domain %q is %q", c.from.Name(), c.domain, info.Domain)
			}
			checkPublishAndPull(ctx, t, js, name)
			checkPushConsumers(t, old, name)
			checkBucket(ctx, t, js, name)
		}
		_, js := client(t, leaf, "nowhere")
		if _, err := js.AccountInfo(ctx); err == nil {
			t.Error("a domain that is nowhere responds")
		}
	})
}

// A stream is mirrored and sourced from one domain into another. [J-92] [J-93]
func TestSourcingBetweenDomains(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub, leaf := startHubAndLeafDomains(t)
		mirrorAndSource(t, hub, leaf, "hub")
		mirrorAndSource(t, leaf, hub, "leaf")
	})
}

// mirrorAndSource creates a stream in the domain of one server, and a mirror and a sourcing stream of it on the other.
func mirrorAndSource(t *testing.T, from, to *server.Server, domain string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	_, origin := client(t, from, "")
	_, far := client(t, to, "")
	must[jetstream.Stream](t)(origin.CreateStream(ctx, jetstream.StreamConfig{Name: "O" + domain, Subjects: []string{domain + ".>"}}))
	external := &jetstream.ExternalStream{APIPrefix: "$JS." + domain + ".API"}
	publishes := func(from, to int) {
		for i := from; i < to; i++ {
			must[*jetstream.PubAck](t)(origin.Publish(ctx, fmt.Sprintf("%s.%d", domain, i), fmt.Append(nil, i)))
		}
	}
	publishes(0, 500)
	mirror := must[jetstream.Stream](t)(far.CreateStream(ctx, jetstream.StreamConfig{
		Name: "M" + domain, Mirror: &jetstream.StreamSource{Name: "O" + domain, External: external},
	}))
	sourced := must[jetstream.Stream](t)(far.CreateStream(ctx, jetstream.StreamConfig{
		Name: "S" + domain, Sources: []*jetstream.StreamSource{{Name: "O" + domain, External: external}},
	}))
	publishes(500, 600)
	awaitSourced(ctx, t, mirror, domain, 600)
	awaitSourced(ctx, t, sourced, domain, 600)
}

// awaitSourced waits until a stream has n messages, and checks them.
func awaitSourced(ctx context.Context, t *testing.T, s jetstream.Stream, subject string, n int) {
	t.Helper()
	harness.WaitUntil(t, fmt.Sprintf("all is in %s", s.CachedInfo().Config.Name), func() bool {
		return must[*jetstream.StreamInfo](t)(s.Info(ctx)).State.Msgs == uint64(n)
	})
	for _, i := range []int{0, n / 2, n - 1} {
		m := must[*jetstream.RawStreamMsg](t)(s.GetMsg(ctx, uint64(i+1)))
		if m.Subject != fmt.Sprintf("%s.%d", subject, i) || string(m.Data) != fmt.Sprint(i) {
			t.Errorf("%s: message %d is %q on %q", s.CachedInfo().Config.Name, i+1, m.Data, m.Subject)
		}
	}
}

// streamExportConfig configures an account that exports its streams for sourcing, and one that imports them.
const streamExportConfig = `
accounts {
	ORIGIN { jetstream: enabled, users: [ { user: origin, password: pwd } ], exports: [
		{ service: "$JS.API.CONSUMER.CREATE.>" }, { service: "$JS.FC.>" }, { stream: "copy.>" }, { stream: "news.>" } ] }
	COPY { jetstream: enabled, users: [ { user: copy, password: pwd } ], imports: [
		{ service: { account: ORIGIN, subject: "$JS.API.CONSUMER.CREATE.>" }, to: "ORIGIN.API.CONSUMER.CREATE.>" },
		{ service: { account: ORIGIN, subject: "$JS.FC.>" } },
		{ stream: { account: ORIGIN, subject: "copy.>" } },
		{ stream: { account: ORIGIN, subject: "news.>" }, to: "imported.>" } ] }
	SYS { users: [ { user: sys, password: pwd } ] }
}
system_account: SYS
`

// An account mirrors and sources the streams of another that exports its API and the deliver subjects, and stores what
// it imports from there. [J-92] [J-93]
func TestSourcingBetweenAccounts(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := node(t, "S", fmt.Sprintf("jetstream { store_dir: %q }\n%s", t.TempDir(), streamExportConfig))
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		as := func(user string) jetstream.JetStream {
			return must[jetstream.JetStream](t)(jetstream.New(harness.ConnectTo(t, s.ClientURL(), nats.UserInfo(user, "pwd"))))
		}
		origin, far := as("origin"), as("copy")
		must[jetstream.Stream](t)(origin.CreateStream(ctx, jetstream.StreamConfig{Name: "O", Subjects: []string{"news.>"}}))
		imported := must[jetstream.Stream](t)(far.CreateStream(ctx, jetstream.StreamConfig{Name: "I", Subjects: []string{"imported.>"}}))
		const n = 2000
		fill := nats.Header{"Fill": []string{strings.Repeat("x", 1500)}} // large enough to trigger flow control
		for i := range n {
			must[*jetstream.PubAck](t)(origin.PublishMsg(ctx, &nats.Msg{Subject: fmt.Sprintf("news.%d", i), Data: fmt.Append(nil, i), Header: fill}))
		}
		external := &jetstream.ExternalStream{APIPrefix: "ORIGIN.API", DeliverPrefix: "copy"}
		mirror := must[jetstream.Stream](t)(far.CreateStream(ctx, jetstream.StreamConfig{
			Name: "M", Mirror: &jetstream.StreamSource{Name: "O", External: external},
		}))
		sourced := must[jetstream.Stream](t)(far.CreateStream(ctx, jetstream.StreamConfig{
			Name: "S", Sources: []*jetstream.StreamSource{{Name: "O", External: external}},
		}))
		awaitSourced(ctx, t, imported, "imported", n)
		awaitSourced(ctx, t, mirror, "news", n)
		awaitSourced(ctx, t, sourced, "news", n)
	})
}

// A mirror that starts late uses the sequences of its origin from the first message. [J-92]
func TestMirrorBeginsLate(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	k := newPipelinedClient(t, srv)
	k.send(t, "$JS.API.STREAM.CREATE.O", `{"name":"O"}`)
	k.expect(t, "to.1 stream_create")
	k.send(t, "O", "")
	k.send(t, "O", "")
	k.expect(t, "to.1 stored 1", "to.2 stored 2")
	k.send(t, "$JS.API.STREAM.CREATE.M", `{"name":"M","mirror":{"name":"O","opt_start_time":"2099-01-01T00:00:00Z"}}`)
	k.expect(t, "to.1 stream_create")
	harness.WaitUntil(t, "the mirror is where its origin is", func() bool {
		var info struct {
			State struct {
				First uint64 `json:"first_seq"`
				Last  uint64 `json:"last_seq"`
			}
		}
		harness.RequestJSON(t, k.nc, "$JS.API.STREAM.INFO.M", "", &info)
		return info.State.First == 3 && info.State.Last == 2
	})
}

// An account that imports the API and the subjects of a stream uses it as its owner does: messages are delivered with
// their stored subjects, and stored as they were sent. [A-9] [J-36]
func TestStreamOfAnotherAccount(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t)+`
		accounts {
			A { jetstream: enabled, users: [{user: a, password: a}], exports: [
				{service: "$JS.API.>", response_type: stream}, {service: "$JS.ACK.>"}, {service: "s.*"}] }
			B { users: [{user: b, password: b}], imports: [
				{service: {account: A, subject: "$JS.API.>"}, to: "A.API.>"},
				{service: {account: A, subject: "$JS.ACK.>"}}, {service: {account: A, subject: "s.*"}}] }
		}`)
	harness.Request(t, harness.Connect(t, srv, nats.UserInfo("a", "a")), "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.*"]}`)
	nc := harness.Connect(t, srv, nats.UserInfo("b", "b"))
	k := &pipelinedClient{nc: nc, sub: harness.Subscribe(t, nc, "to.*")}
	k.send(t, "s.1", "one")
	k.send(t, "A.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}`)
	k.expect(t, "to.1 stored 1", "to.2 consumer_create")
	k.send(t, "A.API.CONSUMER.MSG.NEXT.S.c", "1")
	m := harness.Next(t, k.sub)
	if m.Subject != "s.1" || string(m.Data) != "one" || len(m.Header) > 0 {
		t.Errorf("got %q on %q with headers %v", m.Data, m.Subject, m.Header)
	}
	harness.Request(t, nc, m.Reply, "")
	var info struct {
		State struct{ Bytes int }
		Acks  struct {
			Stream int `json:"stream_seq"`
		} `json:"ack_floor"`
	}
	harness.RequestJSON(t, nc, "A.API.CONSUMER.INFO.S.c", "", &info)
	harness.RequestJSON(t, nc, "A.API.STREAM.INFO.S", "", &info)
	if info.Acks.Stream != 1 || info.State.Bytes != 30+3+3 { // [jetstream-api.md 8.6]
		t.Errorf("%+v", info)
	}
}

// An account without JetStream that imports another's API unchanged gets that account's information. [J-2]
func TestAPIOfAnotherAccount(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t)+`
		accounts {
			A { jetstream: enabled, users: [{user: a, password: a}], exports: [ {service: "$JS.API.>"}, {service: "$JS.API.INFO"} ] }
			ALL { users: [{user: all, password: p}], imports: [ {service: {account: A, subject: "$JS.API.>"}} ] }
			ONE { users: [{user: one, password: p}], imports: [ {service: {account: A, subject: "$JS.API.INFO"}} ] }
			NONE { users: [{user: none, password: p}] }
		}`)
	as := func(user string) nats.JetStreamContext {
		return must[nats.JetStreamContext](t)(harness.Connect(t, srv, nats.UserInfo(user, "p")).JetStream())
	}
	must[*nats.StreamInfo](t)(as("all").AddStream(&nats.StreamConfig{Name: "S"}))
	for _, user := range []string{"all", "one"} {
		if i := must[*nats.AccountInfo](t)(as(user).AccountInfo()); i.Streams != 1 {
			t.Errorf("%s sees %+v", user, i)
		}
	}
	if _, err := as("one").StreamInfo("S"); !errors.Is(err, nats.ErrNoStreamResponse) &&
		!errors.Is(err, nats.ErrNoResponders) && !errors.Is(err, nats.ErrJetStreamNotEnabled) {
		t.Errorf("a request that is not imported: %v", err)
	}
	if _, err := as("none").AccountInfo(); !errors.Is(err, nats.ErrJetStreamNotEnabledForAccount) {
		t.Errorf("an account without any: %v", err)
	}
}

// A stream's subject transform also applies to sourced messages. [J-90]
func TestSourcedMessagesAreTransformed(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	k := newPipelinedClient(t, srv)
	k.send(t, "$JS.API.STREAM.CREATE.O", `{"name":"O","subjects":["o.*"]}`)
	k.send(t, "$JS.API.STREAM.CREATE.S", `{"name":"S","subject_transform":{"src":"o.*","dest":"t.$1"},"sources":[{"name":"O"}]}`)
	k.expect(t, "to.1 stream_create", "to.2 stream_create")
	k.send(t, "o.1", "")
	k.expect(t, "to.1 stored 1")
	harness.WaitUntil(t, "the sourced message is there under its own subject", func() bool {
		var got struct {
			Message struct{ Subject string }
		}
		harness.RequestJSON(t, k.nc, "$JS.API.STREAM.MSG.GET.S", `{"seq":1}`, &got)
		return got.Message.Subject == "t.1"
	})
}

// The origin is replaced by another stream of its name. A source takes the new messages although it has seen their
// sequences. A mirror, which keeps the sequences of its origin, reports an error. [J-93]
func TestOriginIsReplaced(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	origin := jetstream.StreamConfig{Name: "O", Subjects: []string{"o.>"}}
	fill := func(n int) {
		must[jetstream.Stream](t)(js.CreateStream(ctx, origin))
		for i := range n {
			must[*jetstream.PubAck](t)(js.Publish(ctx, fmt.Sprintf("o.%d", i), fmt.Append(nil, i)))
		}
	}
	fill(5)
	from := &jetstream.StreamSource{Name: "O"}
	sourced := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Sources: []*jetstream.StreamSource{from}}))
	mirror := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "M", Mirror: from}))
	awaitSourced(ctx, t, sourced, "o", 5)
	awaitSourced(ctx, t, mirror, "o", 5)
	check(t, js.DeleteStream(ctx, "O"))
	fill(3)
	harness.WaitUntil(t, "the new messages are sourced", func() bool { return must[*jetstream.StreamInfo](t)(sourced.Info(ctx)).State.Msgs == 8 })
	if m := must[*jetstream.RawStreamMsg](t)(sourced.GetMsg(ctx, 8)); m.Subject != "o.2" {
		t.Errorf("the last one is %q", m.Subject)
	}
	harness.WaitUntil(t, "the mirror says what is wrong", func() bool {
		err := must[*jetstream.StreamInfo](t)(mirror.Info(ctx)).Mirror.Error
		return err != nil && err.ErrorCode == 10225
	})
}

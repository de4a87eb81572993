package server_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// responseTimeout is the timeout for a response that is expected to arrive.
const responseTimeout = 20 * time.Second

func TestRequest(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	server := harness.Connect(t, srv)
	harness.Respond(t, server, "echo", func(m *nats.Msg) []byte { return m.Data })
	styles := map[string][]nats.Option{"muxed inbox": nil, "an inbox each": {nats.UseOldRequestStyle()}}
	for name, options := range styles {
		nc := harness.Connect(t, srv, options...)
		for i := range 100 {
			want := fmt.Sprint(name, i)
			if got := harness.Request(t, nc, "echo", want); string(got.Data) != want {
				t.Fatalf("response %q, want %q", got.Data, want)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), responseTimeout)
		got, err := nc.RequestWithContext(ctx, "echo", []byte("context"))
		cancel()
		if err != nil || string(got.Data) != "context" {
			t.Errorf("%s: response %v (%v)", name, got, err)
		}
	}
}

// Many goroutines share one connection, each gets its own response.
func TestConcurrentRequests(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	server, nc := harness.Connect(t, srv), harness.Connect(t, srv)
	harness.Respond(t, server, "echo", func(m *nats.Msg) []byte { return m.Data })
	var wg sync.WaitGroup
	for g := range 20 {
		wg.Go(func() {
			for i := range 50 {
				want := fmt.Sprint(g, "/", i)
				got, err := nc.Request("echo", []byte(want), responseTimeout)
				if err != nil || string(got.Data) != want {
					t.Errorf("request %s: %v (%v)", want, got, err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// Several responses to one request, gathered until the count is reached.
func TestRequestMany(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	const servers = 5
	for i := range servers {
		harness.Respond(t, harness.Connect(t, srv), "who", func(*nats.Msg) []byte { return fmt.Append(nil, i) })
	}
	nc := harness.Connect(t, srv)
	inbox := nc.NewInbox()
	responses := harness.Subscribe(t, nc, inbox)
	if err := responses.AutoUnsubscribe(servers); err != nil {
		t.Fatal(err)
	}
	if err := nc.PublishRequest("who", inbox, nil); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for m, err := range responses.MsgsTimeout(responseTimeout) {
		if err != nil {
			// The client library says so when the last expected response was read.
			if !errors.Is(err, nats.ErrMaxMessages) {
				t.Fatal(err)
			}
			break
		}
		seen[string(m.Data)] = true
	}
	if len(seen) != servers {
		t.Errorf("responses of %d servers, want %d: %v", len(seen), servers, seen)
	}
}

// A requester receives several responses to one request. The last is an empty message, which marks the end.
func TestRequestManySentinel(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	server, nc := harness.Connect(t, srv), harness.Connect(t, srv)
	_, err := server.Subscribe("count", func(m *nats.Msg) {
		for _, part := range []string{"one", "two", "three", ""} {
			if err := m.Respond([]byte(part)); err != nil {
				t.Errorf("respond: %v", err)
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	harness.Flush(t, server)
	inbox := nc.NewInbox()
	responses := harness.Subscribe(t, nc, inbox)
	if err := nc.PublishRequest("count", inbox, nil); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"one", "two", "three", ""} {
		harness.Expect(t, responses, inbox, want)
	}
}

// A request that nobody listens to fails at once. [P-12]
func TestNoResponders(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	for _, options := range [][]nats.Option{nil, {nats.UseOldRequestStyle()}} {
		nc := harness.Connect(t, srv, options...)
		if _, err := nc.Request("nobody", nil, responseTimeout); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("request: %v, want %v", err, nats.ErrNoResponders)
		}
		inbox := nc.NewInbox()
		sub := harness.Subscribe(t, nc, inbox)
		if err := nc.PublishRequest("nobody", inbox, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := sub.NextMsg(responseTimeout); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("subscription: %v, want %v", err, nats.ErrNoResponders)
		}
	}
}

// A subscriber that does not reply still counts as a responder. Once the last one has left, requests get "no
// responders".
func TestNoRespondersFollowsInterest(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	server, nc := harness.Connect(t, srv), harness.Connect(t, srv)
	sub := harness.QueueSubscribe(t, server, "slow.*", "q")
	ctx, cancel := context.WithCancel(t.Context())
	failed := make(chan error, 1)
	go func() {
		_, err := nc.RequestWithContext(ctx, "slow.one", nil)
		failed <- err
	}()
	harness.Next(t, sub) // the request is here, and no 503 was sent
	cancel()
	if err := harness.Receive(t, "the request ends", failed); !errors.Is(err, context.Canceled) {
		t.Errorf("request: %v, want %v", err, context.Canceled)
	}
	if err := sub.Unsubscribe(); err != nil {
		t.Fatal(err)
	}
	harness.Flush(t, server)
	if _, err := nc.Request("slow.one", nil, responseTimeout); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("request: %v, want %v", err, nats.ErrNoResponders)
	}
}

// The service framework of the client library: discovery, statistics, groups.
func TestMicroService(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	server, nc := harness.Connect(t, srv), harness.Connect(t, srv)
	svc, err := micro.AddService(server, micro.Config{Name: "sum", Version: "1.2.3"})
	if err != nil {
		t.Fatal(err)
	}
	err = svc.AddGroup("math").AddEndpoint("double", micro.HandlerFunc(func(r micro.Request) {
		if err := r.Respond(append(r.Data(), r.Data()...)); err != nil {
			t.Errorf("respond: %v", err)
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	harness.Flush(t, server)
	if got := harness.Request(t, nc, "math.double", "ab"); string(got.Data) != "abab" {
		t.Errorf("response %q", got.Data)
	}
	var info micro.Info
	harness.RequestJSON(t, nc, "$SRV.INFO.sum", "", &info)
	if info.Version != "1.2.3" || len(info.Endpoints) != 1 || info.Endpoints[0].Subject != "math.double" {
		t.Errorf("info %+v", info)
	}
	if err := svc.Stop(); err != nil {
		t.Fatal(err)
	}
	harness.Flush(t, server)
	if _, err := nc.Request("math.double", nil, responseTimeout); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("request to a stopped service: %v", err)
	}
}

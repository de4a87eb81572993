// Package jetstream_test holds what users of streams rely on: both JetStream
// interfaces of the client library, key-value buckets and object stores.
package jetstream_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

func TestMain(m *testing.M) { harness.Main(m) }

// timeout is how long anything may take before a test gives up.
const timeout = 20 * time.Second

// testTimeout limits a context that lasts for a whole test. Thousands of round trips take minutes on a busy machine.
const testTimeout = 5 * time.Minute

// clientTimeout is how long NATS clients wait for a JetStream API response by default. A server may take three
// seconds to refuse a request.
const clientTimeout = 5 * time.Second

// requestPause separates the requests of a busy client. Fake time would otherwise stand still while its own server
// responds.
const requestPause = time.Millisecond

// withStreams returns the configuration of a server with streams in a directory of the test's.
func withStreams(t *testing.T) string {
	return fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir())
}

// open connects, and returns a context for the test and the API of nats.go's jetstream package.
func open(t *testing.T, srv harness.Server) (context.Context, jetstream.JetStream) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	js, err := jetstream.New(harness.Connect(t, srv))
	check(t, err)
	return ctx, js
}

// check ends the test on an error.
func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](t *testing.T) func(T, error) T { return testutil.MustIn[T](t) }

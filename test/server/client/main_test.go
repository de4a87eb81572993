// Package client_test tests the behavior that users of the client library rely on. The scenarios run against both the
// server binary and the embedded server.
package client_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

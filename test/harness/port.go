package harness

import (
	"testing"

	"github.com/midge-nats/midge/test/harness/freeport"
)

// FreePort returns a port of the loopback address on which nobody listens, for a
// server whose address is known before it runs, or is to stay after a restart.
func FreePort(t testing.TB) int {
	t.Helper()
	port, err := freeport.Next()
	if err != nil {
		t.Fatal(err)
	}
	return port
}

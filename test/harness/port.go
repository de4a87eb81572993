package harness

import (
	"testing"

	"github.com/midge-nats/midge/test/harness/freeport"
)

// FreePort returns a port of the loopback address on which nobody listens, for a
// server whose address is known before it runs, or is to stay after a restart.
// No other test gets the port until this one has ended.
func FreePort(t testing.TB) int {
	t.Helper()
	port, err := freeport.Next()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { freeport.Release(port) })
	return port
}

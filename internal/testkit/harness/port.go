package harness

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness/freeport"
)

// FreePort reserves an unused loopback port until the test ends. Use it if a server's address must be known before the
// start, or must survive a restart.
func FreePort(t testing.TB) int {
	t.Helper()
	port, err := freeport.Next()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { freeport.Release(port) })
	return port
}

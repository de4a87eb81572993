package harness

import (
	"net/http"
	"testing"
	"time"
)

// healthTimeout leaves a new cluster time for a second attempt to bootstrap its meta group, on a busy host.
const healthTimeout = 3 * timeout

// AwaitHealthy waits until /healthz passes on each of the servers. A failure shows the last response.
func AwaitHealthy(t testing.TB, servers ...Server) {
	t.Helper()
	began := time.Now()
	for _, srv := range servers {
		for status, body := Get(t, srv, "/healthz"); status != http.StatusOK; status, body = Get(t, srv, "/healthz") {
			if time.Since(began) > healthTimeout {
				t.Fatalf("the server at %s is not healthy after %v: %s", srv.Addr(), healthTimeout, body)
			}
			pauseBetweenPolls(began)
		}
	}
}

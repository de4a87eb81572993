package jetstream_test

import (
	"net/http"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// newUnstartedCluster returns a cluster whose three servers the caller must attach.
func newUnstartedCluster(t *testing.T) *jsCluster { return releaseCluster(t, t.TempDir(), 3) }

func (s *jsCluster) awaitAllHealthy() {
	s.t.Helper()
	for i := range s.servers {
		s.awaitHealth(i, "", http.StatusOK, "ok")
	}
}

// startLastReleaseCluster starts three servers of the last release.
func startLastReleaseCluster(t *testing.T) *jsCluster {
	t.Helper()
	s := newUnstartedCluster(t)
	for i := range s.servers {
		s.attach(i, harness.StartLastRelease(t, s.config(i)))
	}
	s.awaitAllHealthy()
	return s
}

package release_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// outcome is what a server has done with a mix of loads.
type outcome struct {
	numRefusals int64
	numClosed   int    // connections
	numWaiting  int    // pulls
	numStored   uint64 // messages, including those that a limit has removed since
}

// measureMix runs a mix whose loads each ask for the given bytes. It reports whether the server has survived that.
func measureMix(t *testing.T, server *container, mix []string, bytes int) (o outcome, hasSurvived bool) {
	s := newScene(t, server, 0)
	defer s.end()
	s.bytes = bytes
	s.run(mix)
	s.writers.Wait()
	streams := s.js.ListStreams(t.Context())
	for info := range streams.Info() {
		o.numStored += info.State.LastSeq
	}
	if c, err := s.js.Consumer(t.Context(), "PULLS", "C"); err == nil {
		o.numWaiting = c.CachedInfo().NumWaiting
	}
	s.isRefused(streams.Err())
	o.numRefusals = s.numRefusals.Load()
	if !server.state(t).Running {
		return o, false
	}
	host, _, _ := net.SplitHostPort(s.addr)
	response, err := (&http.Client{Timeout: waitTimeout}).Get("http://" + net.JoinHostPort(host, "8222") + "/varz")
	if err != nil {
		return o, false
	}
	defer response.Body.Close()
	var varz struct{ Connections int }
	err = json.NewDecoder(response.Body).Decode(&varz)
	o.numClosed = len(s.conns) + 1 - varz.Connections // s.js has one too
	return o, err == nil && server.state(t).Running
}

// compareMix fails the test if nats-server survives a mix, and midge does worse.
func compareMix(t *testing.T, mib int, mix []string, bytes int) {
	binary := harness.NATSServerBinary(t, harness.CurrentNATS)
	peer := startLimited(t, mib, mixConfig, "-v", binary+":/peer:ro", "--entrypoint", "/peer")
	want, hasSurvived := measureMix(t, peer, mix, bytes)
	docker(t, "stop", "-t", "0", peer.id)
	if !hasSurvived {
		t.Log("nats-server does not survive")
		return
	}
	got, hasSurvived := measureMix(t, startLimited(t, mib, mixConfig), mix, bytes)
	t.Logf("midge: %+v; nats-server: %+v", got, want)
	hasRefusedMore := got.numRefusals > want.numRefusals || got.numClosed > want.numClosed
	if !hasSurvived || hasRefusedMore || got.numStored < want.numStored || got.numWaiting < want.numWaiting {
		t.Errorf("midge does worse; it has survived: %v", hasSurvived)
	}
}

// The server refuses and closes nothing in a mix that nats-server survives. Few mixes of the full size are such, so
// each also runs with smaller loads.
func TestMixedLoadsBesideNATSServer(t *testing.T) {
	eachSeed(t, func(t *testing.T, mib int, mixes [][]string) {
		for _, mix := range mixes {
			for _, divisor := range []int{1, 3, 6} {
				t.Run(fmt.Sprintf("%s at 1:%d", strings.Join(mix, ", "), divisor), func(t *testing.T) { compareMix(t, mib, mix, mib<<20/divisor) })
			}
		}
	})
}

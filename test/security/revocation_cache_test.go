package security_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

const cacheFile = "midge-ocsp.cache"

// Responses outlast a restart, and a revocation counts however old it is. [V-3] [V-5]
func TestCacheOutlastsRestart(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	dir, own := filepath.Join(t.TempDir(), "new"), a.issue("server")
	valid, lost := a.issue("valid"), a.issue("lost").setResponse(respondWith(isRevoked, validFor(-48*time.Hour, -24*time.Hour)))
	config := cacheIn(dir) + own.block(peersWith("allow_when_ca_unreachable: true"))
	srv, neighbor := harness.StartEmbedded(t, config), harness.StartEmbedded(t, config)
	expectAdmitted(t, srv, lost, false)
	expectAdmitted(t, neighbor, valid, true)
	srv.Stop(t)
	neighbor.Stop(t) // must keep the entries that srv has saved

	lost.setResponse(down)
	srv = harness.StartEmbedded(t, config)
	expectAdmitted(t, srv, valid, true)
	if n := valid.requests.Load(); n != 1 {
		t.Errorf("%d requests, want 1", n)
	}
	expectAdmitted(t, srv, lost, false)
	expectAdmitted(t, srv, lost.setResponse(respondWith(validFor(-72*time.Hour, time.Hour))), false) // from before the revocation
	expectAdmitted(t, srv, lost.setResponse(good), true)                                             // a hold was released
}

// An expired response is requested again, also within the clock skew.
func TestExpiredResponseIsNotReused(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	srv := harness.StartEmbedded(t, cacheIn(t.TempDir())+a.issue("server").block(peersWith(`cache_ttl_when_next_update_unset: "50s"`)))
	for _, first := range []responseFunc{
		respondWith(justExpired),
		respondWith(func(d *draft) { d.ThisUpdate, d.NextUpdate = time.Now().Add(-51*time.Second), time.Time{} }),
	} {
		peer := a.issue("peer").setResponse(first)
		expectAdmitted(t, srv, peer, true)
		expectAdmitted(t, srv, peer.setResponse(revoked), false)
	}
}

// The file is written at the interval, and what is read from it is verified. [V-5]
func TestEditedCacheIsNotBelieved(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	dir, lost := t.TempDir(), a.issue("lost")
	revocation := lost.response(isRevoked)
	config := fmt.Sprintf("ocsp_cache { local_store: %q, save_interval: 1 }\n", dir) + a.issue("server").block(verifyPeers)
	srv := harness.StartEmbedded(t, config)
	expectAdmitted(t, srv, lost.setResponse(sends(revocation)), false)
	encode, file := base64.StdEncoding.AppendEncode, filepath.Join(dir, cacheFile)
	var saved []byte
	harness.WaitUntil(t, "the cache is saved", func() bool {
		saved, _ = os.ReadFile(file)
		return bytes.Contains(saved, encode(nil, revocation))
	})
	srv.Stop(t)
	for _, forged := range [][]byte{lost.response(signedBy(lost)), a.issue("valid").response()} {
		testutil.Must(0, os.WriteFile(file, bytes.Replace(saved, encode(nil, revocation), encode(nil, forged), 1), 0o600))
		srv = harness.StartEmbedded(t, config)
		expectAdmitted(t, srv, lost, false)
		srv.Stop(t)
	}
}

// Files that midge did not write stay unchanged, and without a file the cache is in memory. [V-6]
func TestForeignFilesAreLeftAlone(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	const content = `{"not": "midge's"}`
	for _, c := range []struct {
		file, store string
		warns       bool
	}{{"cache.json", "", false}, {cacheFile, "", true}, {"file", "file/below", true}} {
		dir, peer := t.TempDir(), a.issue("peer")
		testutil.Must(0, os.WriteFile(filepath.Join(dir, c.file), []byte(content), 0o600))
		srv := harness.StartEmbedded(t, cacheIn(filepath.Join(dir, c.store))+a.issue("server").block(verifyPeers))
		expectAdmitted(t, srv, peer, true)
		expectAdmitted(t, srv, peer.setResponse(down), true)
		srv.Stop(t)
		if got := testutil.Must(os.ReadFile(filepath.Join(dir, c.file))); string(got) != content {
			t.Errorf("%s now holds %q", c.file, got)
		}
		if c.warns {
			expectLog(t, srv, "OCSP responses are cached in memory only")
		}
	}
}

// A reload moves the cache, and switches it off and on.
func TestReloadCache(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	block, peer := a.issue("server").block(verifyPeers), a.issue("peer")
	one, two := t.TempDir(), t.TempDir()
	srv := harness.StartEmbedded(t, cacheIn(one)+block)
	expectAdmitted(t, srv, peer, true)
	srv.Reload(t, cacheIn(two)+block)
	expectAdmitted(t, srv, peer.setResponse(down), true)
	srv.Reload(t, "ocsp_cache { type: none }\n"+block)
	expectAdmitted(t, srv, peer, false)
	if c := varz(t, srv).OCSPResponseCache; c != nil {
		t.Errorf("/varz has a cache: %+v", c)
	}
	srv.Reload(t, cacheIn(two)+block)
	expectAdmitted(t, srv, peer, true)
	expectLog(t, srv, "Reloaded OCSP peer cache")
}

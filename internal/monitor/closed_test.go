package monitor

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

func TestClosedRecordCutsCredentials(t *testing.T) {
	long := strings.Repeat("x", 1000)
	ci := &connEntry{ConnInfo: ConnInfo{JWT: strings.Repeat("j", 4097), Tags: slices.Repeat([]string{long}, 17)}}
	for range 5 {
		ci.TLSPeerCerts = append(ci.TLSPeerCerts, &TLSPeerCert{Subject: long})
	}
	grantedTags := ci.Tags
	ci.truncate()
	if ci.JWT != "" {
		t.Errorf("%d bytes of the JWT are kept", len(ci.JWT))
	}
	if !slices.Equal(ci.Tags, slices.Repeat([]string{long[:256]}, 16)) {
		t.Errorf("the tags are %q", ci.Tags)
	}
	if grantedTags[0] != long {
		t.Error("the user's own tags are changed")
	}
	if len(ci.TLSPeerCerts) != 4 {
		t.Errorf("%d certificates are kept", len(ci.TLSPeerCerts))
	}
	for _, cert := range ci.TLSPeerCerts {
		if cert.Subject != long[:256] {
			t.Errorf("a certificate's subject has %d bytes", len(cert.Subject))
		}
	}

	ci.JWT = strings.Repeat("j", 4096)
	ci.truncate()
	if len(ci.JWT) != 4096 {
		t.Errorf("a JWT within the limit has %d bytes left", len(ci.JWT))
	}
}

func TestClosedConnsAreShed(t *testing.T) {
	const limit = 1 << 20
	memlimit.SizeBuffers(limit)
	defer memlimit.SizeBuffers(memlimit.None)
	synctest.Test(t, func(t *testing.T) {
		l := newClosedConnList()
		defer l.close()
		for cid := range uint64(1000) {
			l.add(&connEntry{ConnInfo: ConnInfo{Cid: cid}}, 0, 10_000)
		}
		time.Sleep(time.Second)
		if kept := l.all(); len(kept) == 0 || l.bytes > limit/16 || kept[len(kept)-1].Cid != 999 {
			t.Errorf("%d records take %d bytes, or the newest is missing", len(kept), l.bytes)
		}
	})
}

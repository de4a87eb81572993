package revocation

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// A full cache evicts the oldest responses. It evicts revocations last, or never if preserveRevoked is set.
func TestCacheIsBounded(t *testing.T) {
	for _, preserve := range []bool{false, true} {
		c := newCache(new(testutil.Log))
		c.maxBytes = 100 * entryOverheadBytes
		c.configure(cacheSettings{preserveRevoked: preserve})
		cert := func(i int) *x509.Certificate { return &x509.Certificate{Raw: fmt.Append(nil, i)} }
		has := func(i int) bool { _, ok := c.entries[fingerprintOf(cert(i))]; return ok }
		put := func(from, to, status int) {
			for i := from; i < to; i++ {
				c.put(cert(i), &response{status: status, thisUpdate: time.Unix(int64(i), 0)})
				if len(c.entries) > 100 || c.bytes != len(c.entries)*entryOverheadBytes {
					t.Fatalf("%d entries of %d bytes", len(c.entries), c.bytes)
				}
			}
		}
		put(0, 10, ocsp.Revoked)
		put(10, 1000, ocsp.Good)
		if !has(0) || has(10) || !has(999) {
			t.Errorf("preserve %v: revocation %v, oldest %v, newest %v", preserve, has(0), has(10), has(999))
		}
		put(1000, 2000, ocsp.Revoked)
		if has(0) != preserve || has(1999) == preserve {
			t.Errorf("preserve %v: oldest revocation %v, newest %v", preserve, has(0), has(1999))
		}
	}
}

func TestDamagedLinesAreSkipped(t *testing.T) {
	line := string(appendEntry(nil, fingerprint{1}, entry{raw: []byte("der"), status: ocsp.Revoked, thisUpdate: time.Unix(5, 0)}))
	file := cacheHeader + "junk\n" + line + strings.Repeat("x", 3*maxLineBytes) + "\n" + line + line[:70]
	n := 0
	err := readEntries(strings.NewReader(file), func(key fingerprint, e entry) {
		n++
		if key != (fingerprint{1}) || string(e.raw) != "der" || e.status != ocsp.Revoked || e.thisUpdate.Unix() != 5 {
			t.Errorf("read %x: %+v", key, e)
		}
	})
	if err != nil || n != 2 {
		t.Errorf("%d entries, error %v", n, err)
	}
}

// A file is accepted as a cache file only if it begins with the header. Every entry that is read from it can be encoded
// and parsed again.
func FuzzReadEntries(f *testing.F) {
	f.Add([]byte("{}"))
	f.Add(appendEntry([]byte(cacheHeader), fingerprint{1}, entry{raw: []byte("der"), thisUpdate: time.Unix(5, 0)}))
	f.Fuzz(func(t *testing.T, file []byte) {
		err := readEntries(bytes.NewReader(file), func(key fingerprint, e entry) {
			if k, again, ok := parseEntry(appendEntry(nil, key, e)); !ok || k != key || !bytes.Equal(again.raw, e.raw) {
				t.Errorf("%+v is read back as %+v", e, again)
			}
		})
		if errors.Is(err, errNotCacheFile) == bytes.HasPrefix(file, []byte(cacheHeader)) {
			t.Errorf("error %v", err)
		}
	})
}

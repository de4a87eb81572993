package revocation

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/midge-nats/midge/internal/logging"
)

const (
	// maxCacheBytes is the maximum size of a cache. It is enough for about 100,000 responses that are signed by the
	// issuer itself, or 30,000 that include the certificate of a separate signer.
	maxCacheBytes = 64 << 20
	// entryOverheadBytes is the estimated memory that a cache entry takes in addition to its response.
	entryOverheadBytes = 200
)

// fingerprint is the SHA-256 of a certificate.
type fingerprint [sha256.Size]byte

func fingerprintOf(cert *x509.Certificate) fingerprint { return sha256.Sum256(cert.Raw) }

// entry is a cached OCSP response. Revocation checks use only the encoded response in raw, and verify it again each
// time. The other fields are for statistics and eviction.
type entry struct {
	raw        []byte
	status     int
	thisUpdate time.Time // when the responder knew the status to be correct
}

func (e entry) size() int { return len(e.raw) + entryOverheadBytes }

// cacheSettings configure a cache. The zero value describes a cache that is kept only in memory.
type cacheSettings struct {
	disabled        bool
	dir             string // directory of the cache file; empty if there is no file
	preserveRevoked bool   // never evict a response that reports a revocation
}

// cache holds the latest OCSP response for each certificate. An expired response is kept until it is replaced or
// evicted, because a revocation applies no matter how old the response is. [V-3] [V-5]
type cache struct {
	// Immutable after construction.
	log      logging.Logger
	maxBytes int

	// Guarded by fileMu, which is held while the file is read or written.
	fileMu      sync.Mutex
	saveFailing bool // the last save failed, and that was logged

	// Guarded by mu.
	mu       sync.Mutex
	settings cacheSettings
	entries  map[fingerprint]entry
	bytes    int  // total size of the entries
	dirty    bool // entries differ from the file
}

func newCache(log logging.Logger) *cache {
	return &cache{log: log, maxBytes: maxCacheBytes, entries: make(map[fingerprint]entry)}
}

// get returns the cached response for a certificate regardless of its age, or nil if there is none. It verifies the
// response in the same way as a newly fetched response. [V-5]
func (c *cache) get(about certWithIssuer) *response {
	c.mu.Lock()
	e, ok := c.entries[fingerprintOf(about.cert)]
	c.mu.Unlock()
	if !ok {
		return nil
	}
	r, err := about.verify(e.raw)
	if err != nil {
		// The invalid entry stays in the cache until the next response replaces it.
		return nil
	}
	return r
}

// put stores a certificate's response.
func (c *cache) put(cert *x509.Certificate, r *response) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.putLocked(fingerprintOf(cert), entry{r.raw, r.status, r.thisUpdate})
	c.dirty = true
}

func (c *cache) putLocked(key fingerprint, e entry) {
	if c.settings.disabled {
		return
	}
	c.removeLocked(key)
	if c.bytes+e.size() > c.maxBytes {
		c.evictLocked()
	}
	if c.bytes+e.size() <= c.maxBytes {
		c.entries[key] = e
		c.bytes += e.size()
	}
}

func (c *cache) removeLocked(key fingerprint) {
	if e, ok := c.entries[key]; ok {
		c.bytes -= e.size()
		delete(c.entries, key)
	}
}

// evictLocked frees a tenth of the cache at once, so that the cost of sorting is spread over many insertions. It
// evicts the oldest responses first. Responses that report a revocation are evicted last, or never if
// preserve_revoked is set.
func (c *cache) evictLocked() {
	revoked := func(e entry) int {
		if e.status == ocsp.Revoked {
			return 1
		}
		return 0
	}
	candidates := slices.DeleteFunc(slices.Collect(maps.Keys(c.entries)), func(key fingerprint) bool {
		return c.settings.preserveRevoked && c.entries[key].status == ocsp.Revoked
	})
	slices.SortFunc(candidates, func(a, b fingerprint) int {
		x, y := c.entries[a], c.entries[b]
		return cmp.Or(revoked(x)-revoked(y), x.thisUpdate.Compare(y.thisUpdate))
	})
	for _, key := range candidates {
		if c.bytes <= c.maxBytes-c.maxBytes/10 {
			return
		}
		c.removeLocked(key)
	}
}

// countByStatus returns the number of responses by status.
func (c *cache) countByStatus() map[int]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := make(map[int]int64)
	for _, e := range c.entries {
		counts[e.status]++
	}
	return counts
}

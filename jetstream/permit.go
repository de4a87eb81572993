package jetstream

import (
	"crypto/sha256"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
)

const (
	// permitLifetime is how long a permit waits for its request, and so how long it outlasts a revoked permission.
	permitLifetime = 30 * time.Second
	// maxPermits limits the unused permits of an account. A further one replaces the oldest.
	maxPermits = 1024
)

// permit lets one request see the subjects and headers of a stream's messages; see api.PermitDigestHeader. [I-3]
type permit struct {
	stream, digest string
	expires        time.Time
}

// permits holds the unused permits of an account. It is safe for concurrent use.
type permits struct {
	mu     sync.Mutex
	unused []permit // the oldest first
}

func (p *permits) add(stream, digest string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unused = recent.Append(p.unused, permit{stream, digest, time.Now().Add(permitLifetime)}, maxPermits)
}

// take removes the permit for a request, and reports whether there was a valid one.
func (p *permits) take(stream, digest string) (found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.unused = slices.DeleteFunc(p.unused, func(x permit) bool {
		isValid, matches := now.Before(x.expires), x.stream == stream && x.digest == digest
		found = found || (isValid && matches)
		return !isValid || matches
	})
	return found
}

// grantPermit handles a STREAM.MSG.GET that asks for a permit.
func (r *request) grantPermit(digest []byte) *api.Error {
	if len(digest) != 2*sha256.Size {
		return api.ErrBadRequest
	}
	s, err := r.findStream(r.endpoint.streamToken)
	if err == nil {
		r.account.permits.add(s.Name, string(digest))
	}
	return err
}

// takePermit reports whether the response may show the subjects and headers of the stream's messages. Only the first
// call for a request can return true.
func (r *request) takePermit() bool {
	nonce := protocol.HeaderValue(r.header, api.PermitNonceHeader)
	return nonce != nil && r.account.permits.take(r.streamName(), api.PermitDigest(string(nonce), strings.Join(r.tokens, "."), r.payload))
}

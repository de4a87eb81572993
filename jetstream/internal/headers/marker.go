package headers

import (
	"bytes"

	"github.com/midge-nats/midge/protocol"
)

// IsDeleteMarker reports whether a message is a delete marker for its subject.
func IsDeleteMarker(header []byte) bool {
	return IsServerMarker(header) || bytes.Equal(protocol.HeaderValue(header, "KV-Operation"), []byte("PURGE"))
}

// IsServerMarker reports whether a message is a delete marker of the kind that a server stores when a message expires.
func IsServerMarker(header []byte) bool {
	return protocol.HeaderValue(header, "Nats-Marker-Reason") != nil
}

package headers

import (
	"bytes"

	"github.com/midge-nats/midge/protocol"
)

// IsDeleteMarker reports whether a message is a delete marker for its subject.
func IsDeleteMarker(header []byte) bool {
	return protocol.HeaderValue(header, "Nats-Marker-Reason") != nil || bytes.Equal(protocol.HeaderValue(header, "KV-Operation"), []byte("PURGE"))
}

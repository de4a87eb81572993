package headers

import (
	"bytes"

	"github.com/midge-nats/midge/protocol"
)

// IsMarker reports whether a message is a delete marker for its subject.
func IsMarker(header []byte) bool {
	return protocol.HeaderValue(header, "Nats-Marker-Reason") != nil || bytes.Equal(protocol.HeaderValue(header, "KV-Operation"), []byte("PURGE"))
}

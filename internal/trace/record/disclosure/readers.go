package disclosure

import (
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/access"
)

// Readers stands for those who may get the lifecycle events of one stream: whoever could follow a message there now. It
// travels in the envelope of each event, so that a withdrawn right ends at once. [D-40]
//
// The first byte has the flags of a Sender. Then come the stream's name, a dot, and its JetStream domain.
type Readers string

// NewReaders returns the readers of a stream in the given JetStream domain.
func NewReaders(domain, stream string) Readers {
	return Readers(string(Unrestricted) + stream + "." + domain)
}

// Include reports whether a client with the permissions p, which may be nil, is among the readers.
func (r Readers) Include(p *access.Permissions) bool { return r.IncludeLeafnode(p, false) }

// IncludeLeafnode is like Include, for a leafnode connection; see Sender.Through.
func (r Readers) IncludeLeafnode(p *access.Permissions, separatesAPI bool) bool {
	stream, domain, _ := strings.Cut(string(r[1:]), ".")
	return Sender(r[:1]).Through(p, separatesAPI).MayFollow(domain, stream)
}

// Behind returns the readers on the other side of a link.
func (r Readers) Behind(separatesAPI bool) Readers {
	if !separatesAPI {
		return r
	}
	return Readers([]byte{r[0] | hasLeftDomain}) + r[1:]
}

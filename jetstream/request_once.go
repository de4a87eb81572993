package jetstream

import (
	"hash/fnv"
	"strings"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/protocol"
)

// A request that changes a replicated stream or one of its consumers is executed by at most one of the stream's leaders; see
// stream.RequestID. A leader that finds the request executed does not respond, because its predecessor has. [JC-23]

// idFor returns the ID of a request about s. The ID is zero if s is not replicated, or if no service import has generated the
// reply subject: a client may use its own reply subject for several requests.
func (r *request) idFor(s *stream.Stream) stream.RequestID {
	if !r.engine.clustered() || !strings.Contains(r.reply, protocol.ServiceReplyPrefix) || r.account.replica(s) == nil {
		return 0
	}
	h := fnv.New64a() // all servers must compute the same ID, which rules out maphash
	for _, part := range [][]byte{core.TrimGatewayPrefix([]byte(r.reply)), []byte(r.subject), r.payload} {
		h.Write(part)
	}
	return stream.RequestID(h.Sum64())
}

// claimExecution reports whether this leader is the first to execute the request with the given ID, and records that it does.
// Call it on the stream's goroutine.
func (r *request) claimExecution(s *stream.Stream, id stream.RequestID) bool {
	if s.WasExecuted(id) {
		r.responded = true
		return false
	}
	s.RecordExecuted(id)
	return true
}

// callOnce is like stream.Stream.Call, but skips fn if an earlier leader has executed the request. base describes the operation
// in an error.
func (r *request) callOnce(s *stream.Stream, base *api.Error, fn func()) *api.Error {
	id := r.idFor(s)
	if err := s.Call(func() {
		if r.claimExecution(s, id) {
			fn()
		}
	}); err != nil {
		return errorOfCall(base, err)
	}
	return nil
}

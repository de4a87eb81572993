package pullmsg

// A keep request asks a consumer to keep the rest of a pull until its inbox has a subscriber again. A stopping server
// sends it to the pull subject if the client has not reconnected in time. It has no response. [JC-161]

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

const (
	// keepPrefix is invalid JSON, so that a nats-server does not take the request for a pull.
	keepPrefix = "{keep_pull "
	// keepReplySuffix keeps the error of such a server away from the client's inbox.
	keepReplySuffix = ".keep"
	// maxKeepRequestBytes limits the body.
	maxKeepRequestBytes = 4096
)

// EncodeKeepRequest returns the reply subject and the body of a keep request.
func EncodeKeepRequest(rest *Rest) (reply, body []byte) {
	text, _ := json.Marshal(rest) // it has only numbers and strings
	return slices.Concat(rest.Reply, []byte(keepReplySuffix)), append([]byte(keepPrefix), text...)
}

// ParseKeepRequest returns the rest in a keep request, or nil if the message is no valid one. The reply subject must
// match the rest's. That rules out a request through a service import, whose inbox is in another account.
func ParseKeepRequest(reply, body []byte) *Rest {
	if !subject.HasPrefix(body, keepPrefix) || len(body) > maxKeepRequestBytes {
		return nil
	}
	inbox, ok := bytes.CutSuffix(reply, []byte(keepReplySuffix))
	if !ok {
		return nil
	}
	return unmarshalRest(inbox, body[len(keepPrefix):])
}

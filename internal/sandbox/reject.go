package sandbox

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
)

// injectedError returns the JetStream error with the given valid code.
func injectedError(errCode int) *api.Error {
	const detail = "injected fault" // replaces the placeholders in the error's description
	return api.LookupError(errCode).With(detail, detail, detail)
}

// rejectionStatus returns the header block that refuses a request whose sender would take JSON for success, or nil for
// any other request. The subjects are those of the request before and after mapping. [B-5]
//
// The error's own status would often mislead: for a client, 404 means that there is no message, and 400 ends its
// consumer.
func rejectionStatus(errCode int, subjects ...string) []byte {
	e := injectedError(errCode)
	for _, subject := range subjects {
		// The API's prefix differs in a domain, and behind an import.
		isPull, isDirectGet := strings.Contains(subject, "."+api.PullPrefix), strings.Contains(subject, "."+api.DirectPrefix)
		var status int
		switch {
		case strings.HasPrefix(subject, protocol.AckPrefix):
			status = http.StatusServiceUnavailable // clients take any other response for the confirmation
		case !isPull && !isDirectGet:
			continue
		case e.Code == http.StatusServiceUnavailable, e.ErrCode == api.ErrNoMessageFound.ErrCode:
			status = e.Code
		case isPull:
			status = http.StatusConflict
		default:
			status = http.StatusInternalServerError
		}
		return fmt.Appendf(nil, "%s %d %s\r\n\r\n", api.HeaderVersion, status, e.Description)
	}
	return nil
}

package jetstream

import (
	"cmp"
	"encoding/json"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
)

// describeRequester returns who has sent a purge or delete request, or nil if that is unknown. It does not identify the
// clients of other accounts. [I-3] [I-22]
func (r *request) describeRequester() *api.RemovalRequester {
	var info protocol.RequestInfo
	if json.Unmarshal(r.clientInfo, &info) != nil {
		return nil
	}
	if info.Account != r.accountName {
		return &api.RemovalRequester{OtherAccount: true}
	}
	if info.Kind == "" {
		return nil
	}
	return &api.RemovalRequester{Kind: redact.Truncate(info.Kind), Name: redact.Truncate(info.Name), User: redact.Truncate(cmp.Or(info.NameTag, info.User))}
}

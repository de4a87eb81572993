package jetstream

import (
	"encoding/json"

	"github.com/midge-nats/midge/internal/investigate/disclosure"
	"github.com/midge-nats/midge/protocol"
)

// identifyAsker returns who has sent a request of midge explain or midge find. It uses up the request's permit. [I-3]
func (r *request) identifyAsker() disclosure.Asker {
	var info protocol.RequestInfo
	isOwnUser := len(r.clientInfo) == 0 || (json.Unmarshal(r.clientInfo, &info) == nil && info.Account == r.accountName)
	return disclosure.Asker{MayRead: r.takePermit(), IsOwnUser: isOwnUser, SeesTopology: !r.account.core.HidesTopology()}
}

package jetstream

import (
	"cmp"
	"encoding/json"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/protocol"
)

// senderHeader takes what the request's disclosure.Sender says from the proxy to the executor. The first JetStream
// server that gets a request overwrites it, so no client can set it.
const senderHeader = "Midge-Sender"

// The values of senderHeader.
const (
	senderUnknown   = "unknown"
	senderSeesUsers = "users"
	senderImporter  = "importer"
)

// noteSender sets senderHeader, if m is a request of midge explain or midge find.
func (r *request) noteSender(m *core.Msg) {
	if !disclosure.IsInvestigation(m.Subject) {
		return
	}
	value := senderUnknown
	if m.Sender().IsImporter() {
		value = senderImporter
	} else if m.Sender().SeesUsers() {
		value = senderSeesUsers
	}
	r.header = protocol.AppendWithHeader(nil, r.header, senderHeader, value)
}

// identifyAsker returns who has sent a request of midge explain or midge find. It uses up the request's permit. [I-3]
func (r *request) identifyAsker() disclosure.Asker {
	var info protocol.RequestInfo
	isInAccount := len(r.clientInfo) == 0 || (json.Unmarshal(r.clientInfo, &info) == nil && info.Account == r.accountName)
	sender := string(protocol.HeaderValue(r.header, senderHeader))
	a := disclosure.Asker{
		MayRead: r.takePermit(), IsOwnUser: isInAccount && sender != senderImporter,
		SeesTopology: !r.account.core.HidesTopology(), MayListUsers: sender == senderSeesUsers,
	}
	if info.Kind == core.KindClient.String() {
		a.User = cmp.Or(info.NameTag, info.User)
	}
	return a
}

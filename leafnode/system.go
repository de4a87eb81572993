package leafnode

import (
	"bytes"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// This file decides what a leafnode connection of the system account may do with the JetStream API. In the system
// account, the API subjects carry the requests and responses of all accounts. [P-32]

var (
	apiPrefix = []byte(protocol.StreamPrefix + "API.")
	// sampleAPISubject is a sample subject that represents the whole JetStream API in permission checks. A server that
	// cannot receive this request cannot host streams for another server.
	sampleAPISubject = []byte(protocol.StreamPrefix + "API.STREAM.CREATE.S")
)

// setAPIRules records the subjects that the configuration forbids the other server to send, and whether that server
// has JetStream or a JetStream domain. It must be called after setPermissions.
func (c *Conn) setAPIRules(denied []string, peerUsesJetStream bool) error {
	mapped, err := access.NewPermissions(access.Rules{PublishDeny: denied})
	if err != nil {
		return protocol.ErrBadArguments
	}
	c.mappedPermissions, c.peerUsesJetStream = mapped, c.peerUsesJetStream || peerUsesJetStream
	// A hub can change the permissions of an open connection. Stop forwarding API responses if API requests are no
	// longer allowed.
	if !c.mayReceive(sampleAPISubject) {
		c.conn.SetForwardsAPI(false)
	}
	return nil
}

// admitSystemMessage reports whether a message that arrived on a connection of the system account is published.
// unmapped is the message's subject before mappings were applied.
//
// Servers forward the requests of other accounts only on subjects under $JS.API. If a request arrives under a domain's
// prefix or on any other subject, the server that sent it did not recognize it as an API request. Such a request is
// therefore attributed to the system account.
//
// A matching domain does not prove that a leafnode takes part in the API: the leafnode declares the domain itself, and
// may deny the API subjects on its side. This server therefore sends it the API responses for other accounts only after
// the leafnode has forwarded an API request.
func (c *Conn) admitSystemMessage(m *core.Msg, unmapped []byte) bool {
	switch {
	case !m.Account.IsSystemAPI(m.Subject):
		if !c.canSendAPIRequests() {
			m.MarkRemoteEvent()
		}
	case !c.mappedPermissions.MayPublish(core.FinalSubject(m.Subject)):
		return false
	case c.extendsDomain && bytes.HasPrefix(unmapped, apiPrefix) && c.mayReceive(unmapped):
		c.conn.SetForwardsAPI(true)
	default:
		c.infoCorrector.correctAccount(m)
	}
	return true
}

// recordAPIInterest sets peerUsesJetStream if the other server has subscribed to a subject of the JetStream API. This
// is needed because the CONNECT of a nats-server does not say whether it has JetStream.
func (c *Conn) recordAPIInterest(subject []byte) {
	c.peerUsesJetStream = c.peerUsesJetStream || bytes.HasPrefix(subject, apiPrefix)
}

// canSendAPIRequests reports whether this server's JetStream API requests can reach the other server. A server that has
// neither JetStream nor a domain refuses such requests. [L-23]
func (c *Conn) canSendAPIRequests() bool {
	return c.peerUsesJetStream && c.conn.MaySend(sampleAPISubject)
}

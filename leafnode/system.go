package leafnode

import (
	"bytes"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// This file decides what a leafnode connection of the system account may do with the JetStream API. In the system
// account, the API subjects carry the requests and responses of all accounts. [P-32]

var (
	apiPrefix = []byte(protocol.StreamPrefix + "API.")
	// sampleAPISubject is the subject that is checked to find out whether permissions allow the JetStream API. Stream
	// creation is used as the test, because a server that cannot receive that request cannot host streams for another
	// server.
	sampleAPISubject = []byte(protocol.StreamPrefix + "API.STREAM.CREATE.S")
)

// setJetStreamAPIPermissions records the subjects that the peer may not reach through mappings. It must be called
// after setPermissions.
func (c *Conn) setJetStreamAPIPermissions(denied []string) error {
	mapped, err := access.NewPermissions(access.Rules{PublishDeny: denied})
	if err != nil {
		return protocol.ErrBadArguments
	}
	c.mappedPermissions.Store(mapped)
	c.updateStateAccess()
	// The permissions of an open connection can change. Stop forwarding API responses if API requests are no longer
	// allowed.
	if !c.mayReceive(sampleAPISubject) {
		c.conn.SetCarriesJetStreamAPI(false)
	}
	return nil
}

// admitSystemMessage reports whether a message that arrived on a connection of the system account may be published. It
// refuses only JetStream API requests that mappedPermissions deny. unmapped is the message's subject before mappings.
func (c *Conn) admitSystemMessage(m *core.Msg, unmapped []byte) bool {
	switch {
	case !m.Account.IsSystemAPI(m.Subject):
		if !c.canSendAPIRequests() {
			m.MarkExternalServerEvent()
		}
	case !c.mappedPermissions.Load().MayPublish(core.TrimAllGatewayPrefixes(m.Subject)):
		return false
	case c.extendsDomain && bytes.HasPrefix(unmapped, apiPrefix) && c.mayReceive(unmapped):
		// The leafnode forwards other accounts' requests, so it needs their responses. A matching domain alone would
		// not show that: the leafnode declares the domain itself, and may deny the API subjects on its side.
		c.conn.SetCarriesJetStreamAPI(true)
	default:
		// Servers forward other accounts' requests only under $JS.API, so this one is the system account's own.
		c.infoCorrector.correctAccount(m)
	}
	return true
}

// detectPeerJetStream sets peerUsesJetStream if the other server has subscribed to a subject of the JetStream API. This
// is needed because the CONNECT of a nats-server does not say whether it has JetStream.
func (c *Conn) detectPeerJetStream(subject []byte) {
	c.peerUsesJetStream = c.peerUsesJetStream || bytes.HasPrefix(subject, apiPrefix)
}

// canSendAPIRequests reports whether this server's JetStream API requests can reach the other server. A server that has
// neither JetStream nor a domain refuses such requests. [L-23]
func (c *Conn) canSendAPIRequests() bool {
	return c.peerUsesJetStream && c.conn.MaySend(sampleAPISubject)
}

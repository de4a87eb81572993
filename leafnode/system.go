package leafnode

import (
	"bytes"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// This file decides what a link of the system account may do with the JetStream API, which carries
// the requests and responses of all accounts. [P-32]

var (
	apiPrefix = []byte(protocol.StreamPrefix + "API.")
	// createRequest stands for the API in permission checks: a server that does not get this request
	// cannot serve the streams of another.
	createRequest = []byte(protocol.StreamPrefix + "API.STREAM.CREATE.S")
)

// setAPIRules records the subjects that the configuration denies the other server to send, and
// whether that server has JetStream or a domain. Call it after setPermissions.
func (c *Conn) setAPIRules(denied []string, peerExtends bool) error {
	mapped, err := access.NewPermissions(access.Rules{PublishDeny: denied})
	if err != nil {
		return protocol.ErrBadArguments
	}
	c.mappedPermissions, c.peerExtends = mapped, c.peerExtends || peerExtends
	if !c.mayReceive(createRequest) { // a hub may change its permissions
		c.conn.SetRelaysAPI(false)
	}
	return nil
}

// admitSystem reports whether a message of the system account is published. sent is its subject
// before mappings.
//
// Servers relay other accounts' requests under $JS.API only. A request that arrives under a domain's
// prefix or any other name was not recognized by the server that sent it, so it speaks for the system
// account. A leafnode names its domain itself and may deny the API on its side, so it gets other
// accounts' responses only once it has relayed a request.
func (c *Conn) admitSystem(m *core.Msg, sent []byte) bool {
	switch {
	case !m.Account.IsSystemAPI(m.Subject):
		if !c.sendsAPIRequests() {
			m.MarkRemoteEvent()
		}
	case !c.mappedPermissions.MayPublish(core.FinalSubject(m.Subject)):
		return false
	case c.extendsDomain && bytes.HasPrefix(sent, apiPrefix) && c.mayReceive(sent):
		c.conn.SetRelaysAPI(true)
	default:
		c.requesters.correctAccount(m)
	}
	return true
}

// noteAPIInterest records that the other server subscribes to the API. A nats-server's CONNECT does
// not say whether it has JetStream.
func (c *Conn) noteAPIInterest(subject []byte) {
	c.peerExtends = c.peerExtends || bytes.HasPrefix(subject, apiPrefix)
}

// sendsAPIRequests reports whether this server's API requests can reach the other server. One with
// neither JetStream nor a domain refuses them. [L-23]
func (c *Conn) sendsAPIRequests() bool { return c.peerExtends && c.conn.MaySend(createRequest) }

package core

import (
	"slices"
	"strconv"

	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// A link call is a request to the server at the other end of a link, or its response. Servers search each other's
// histories with such calls. Messages would not do: they need interest, which clients could see and imitate, they do
// not tell who has failed to respond, and between JetStream domains they need a system account. [I-23]
//
// A call is written as a message with one queue group, whose name no subscription may have: one of these prefixes, and
// the call's number. Nothing is published, and no statistics count it.
const (
	callRequestPrefix  = envelopePrefix + "?"
	callResponsePrefix = envelopePrefix + "="
)

// LinkCall is a request or a response.
type LinkCall struct {
	ID         uint64 // chosen by the requester, and repeated in the response
	IsResponse bool
	Body       []byte
}

// DropFinder searches the histories of all servers. Its methods are called on read loops. They must not block, and must
// copy what they keep.
type DropFinder interface {
	// ServeClient handles a client's drops.FindRequest.
	ServeClient(c *Conn, reply, body []byte)
	// ServeLink handles a call that has arrived on a link.
	ServeLink(c *Conn, call LinkCall)
	// LinkClosed is called when a link closes, on any goroutine.
	LinkClosed(c *Conn)
}

// SetDropFinder sets the service that answers searches for drops. Call it before the first connection is created.
func (b *Broker) SetDropFinder(f DropFinder) { b.dropFinder = f }

// SetPeerTakesCalls records whether the other server of a link has announced that it takes calls.
func (c *Conn) SetPeerTakesCalls(on bool) { c.peerLimits.takesCalls.Store(on) }

// PeerTakesCalls reports whether the other server of a link takes calls.
func (c *Conn) PeerTakesCalls() bool { return c.peerLimits.takesCalls.Load() }

// SendCall sends a call in the background. It returns false if the other server would not accept it.
func (c *Conn) SendCall(call LinkCall) bool {
	name := []byte(callRequestPrefix)
	if call.IsResponse {
		name = []byte(callResponsePrefix)
	}
	line := protocol.LinkMsg{
		Account: []byte(GlobalAccount), Subject: []byte("call"),
		Queues: [][]byte{strconv.AppendUint(name, call.ID, 10)}, SizeText: appendInt(nil, len(call.Body)),
	}
	if !c.PeerTakesCalls() || c.unsendableReason(&line, len(call.Body)) != "" {
		return false
	}
	c.SendInBackground(append(append(c.style(nil, &line), call.Body...), crlf...))
	return true
}

// ReceiveCall handles the message that p has parsed if it is a call, and reports whether it is. Hot path.
func (c *Conn) ReceiveCall(p *protocol.Parser) bool {
	return len(p.Queues) == 1 && c.receiveCall(p)
}

func (c *Conn) receiveCall(p *protocol.Parser) bool {
	name := p.Queues[0]
	isResponse := subject.HasPrefix(name, callResponsePrefix)
	if (!isResponse && !subject.HasPrefix(name, callRequestPrefix)) || !c.PeerTakesCalls() {
		return false
	}
	if id, err := strconv.ParseUint(string(name[len(callRequestPrefix):]), 10, 64); err == nil && c.broker.dropFinder != nil {
		c.broker.dropFinder.ServeLink(c, LinkCall{ID: id, IsResponse: isResponse, Body: p.Wire[:len(p.Wire)-len(crlf)]})
	}
	return true
}

// findRequestSuffix ends the subject of drops.FindRequest, with or without a domain.
const findRequestSuffix = ".API." + drops.FindRequest

// ServeFindRequest passes a client's message to the DropFinder if it is a drops.FindRequest that the client may send,
// and reports whether it has. The client's own server answers, so no mapping or import applies. Hot path.
func (c *Conn) ServeFindRequest(m *Msg) bool {
	return len(m.Reply) > 0 && m.Subject[0] == '$' && c.serveFindRequest(m)
}

func (c *Conn) serveFindRequest(m *Msg) bool {
	end := len(m.Subject) - len(findRequestSuffix)
	if end < 0 || string(m.Subject[end:]) != findRequestSuffix || c.broker.dropFinder == nil {
		return false
	}
	if start := m.Subject[:end]; string(start) != "$JS" && !subject.Matches(start, "$JS.*") {
		return false
	}
	if !c.Grant().Permissions.MayPublish(m.Subject) || IsReservedReply(m.Reply) || m.HasTraceOnlyHeader() {
		return false
	}
	c.publisher.CountReceived(m.Account, m.Size())
	c.broker.dropFinder.ServeClient(c, m.Reply, m.Payload())
	return true
}

// EstablishedLeafnodes returns the account's leafnode connections whose handshake is complete.
func (a *Account) EstablishedLeafnodes() []*Conn {
	return slices.DeleteFunc(a.Leafnodes(), func(c *Conn) bool { return !c.IsEstablished() })
}

// IsEstablished reports whether the handshake of a link has been completed.
func (c *Conn) IsEstablished() bool { return c.ping.isStarted.Load() }

// LeafnodeAccess returns the values set by SetLeafnodeAccess and SetSendPermissions.
func (c *Conn) LeafnodeAccess() (_ LeafnodeAccess, outgoing *access.Permissions) {
	if a := c.leafnodeAccess.Load(); a != nil {
		return *a, c.sendPermissions.Load()
	}
	return LeafnodeAccess{}, c.sendPermissions.Load()
}

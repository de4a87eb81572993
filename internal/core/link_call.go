package core

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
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

// noticeCallID marks a notice, which needs no response. It is sent as the response to a call that no server makes.
const noticeCallID = 0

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
	// ServeFlows handles a client's flows.Request.
	ServeFlows(c *Conn, reply, body []byte)
	// ServeLink handles a call that has arrived on a link.
	ServeLink(c *Conn, call LinkCall)
	// ServeHistoryNotice handles what the other server of a link has passed to SendHistoryNotice.
	ServeHistoryNotice(c *Conn, body []byte)
	// EraseMessage and PurgeAccount make all servers forget the records of a message, or those of an account up to a
	// time. Any goroutine may call them.
	EraseMessage(e drops.Erasure)
	PurgeAccount(account string, at time.Time)
	// LinkOpened is called when the handshake of a link is complete.
	LinkOpened(c *Conn)
	// LinkClosed is called when a link closes, on any goroutine.
	LinkClosed(c *Conn)
}

// SetDropFinder sets the service that answers searches for drops. Call it before the first connection is created.
func (b *Broker) SetDropFinder(f DropFinder) { b.dropFinder = f }

// FlowCollector returns the place where streams report their flows.
func (b *Broker) FlowCollector() *flows.Collector { return &b.flowCollector }

// EraseFromHistories erases the records of a message, on this server and the others. [I-46]
func (b *Broker) EraseFromHistories(e drops.Erasure) {
	if b.dropFinder == nil {
		b.history.Erase(e)
		return
	}
	b.dropFinder.EraseMessage(e)
}

// PurgeHistories is like EndHistory, on this server and the others. [I-35]
func (b *Broker) PurgeHistories(account string, at time.Time) {
	if b.dropFinder == nil {
		b.EndHistory(account, at)
		return
	}
	b.dropFinder.PurgeAccount(account, at)
}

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
	if !c.PeerIsMidge() || c.unsendableReason(&line, len(call.Body)) != "" {
		return false
	}
	c.SendInBackground(append(append(c.style(nil, &line), call.Body...), crlf...))
	return true
}

// SendHistoryNotice is like SendCall, for a call that needs no response.
func (c *Conn) SendHistoryNotice(body []byte) bool {
	return c.SendCall(LinkCall{ID: noticeCallID, IsResponse: true, Body: body})
}

// ReceiveCall handles the message that p has parsed if it is a call, and reports whether it is. Hot path.
func (c *Conn) ReceiveCall(p *protocol.Parser) bool {
	return isCall(p) && c.receiveCall(p)
}

func isCall(p *protocol.Parser) bool {
	return len(p.Queues) == 1 && (subject.HasPrefix(p.Queues[0], callRequestPrefix) || subject.HasPrefix(p.Queues[0], callResponsePrefix))
}

func (c *Conn) receiveCall(p *protocol.Parser) bool {
	if !c.PeerIsMidge() {
		return false
	}
	name := p.Queues[0]
	isResponse := subject.HasPrefix(name, callResponsePrefix)
	id, err := strconv.ParseUint(string(name[len(callRequestPrefix):]), 10, 64)
	switch body := p.Wire[:len(p.Wire)-len(crlf)]; {
	case err != nil || c.broker.dropFinder == nil:
	case isResponse && id == noticeCallID:
		c.broker.dropFinder.ServeHistoryNotice(c, body)
	default:
		c.broker.dropFinder.ServeLink(c, LinkCall{ID: id, IsResponse: isResponse, Body: body})
	}
	return true
}

// The ends of the subjects of the requests that a DropFinder serves, with or without a domain.
const (
	findRequestSuffix  = ".API." + drops.FindRequest
	flowsRequestSuffix = ".API." + flows.Request
)

// ServeFindRequest passes a client's message to the DropFinder if it is a request for drops or flows that the client
// may send, and reports whether it has. The client's own server answers, so no mapping or import applies. Hot path.
func (c *Conn) ServeFindRequest(m *Msg) bool {
	return len(m.Reply) > 0 && m.Subject[0] == '$' && c.serveFindRequest(m)
}

func (c *Conn) serveFindRequest(m *Msg) bool {
	start, isForDrops := bytes.CutSuffix(m.Subject, []byte(findRequestSuffix))
	if !isForDrops {
		start = bytes.TrimSuffix(m.Subject, []byte(flowsRequestSuffix))
	}
	if len(start) == len(m.Subject) || c.broker.dropFinder == nil {
		return false
	}
	if string(start) != "$JS" && !subject.Matches(start, "$JS.*") {
		return false
	}
	if !c.Grant().Permissions.MayPublish(m.Subject) || IsReservedReply(m.Reply) || m.HasTraceOnlyHeader() {
		return false
	}
	c.publisher.CountReceived(m.Account, m.Size())
	if isForDrops {
		c.broker.dropFinder.ServeClient(c, m.Reply, m.Payload())
	} else {
		c.broker.dropFinder.ServeFlows(c, m.Reply, m.Payload())
	}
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

package sandbox

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// FindServer returns the attached server with the given ID, or nil.
func (sb *Sandbox) FindServer(id string) *Server {
	for _, s := range sb.listServers() {
		if s.ID == id {
			return s
		}
	}
	return nil
}

// Request sends a request in an account and returns the payload of the response. The server itself is the sender, so the
// request needs no credentials, is exempt from injected faults and is not recorded.
func (s *Server) Request(ctx context.Context, account, subject string, body []byte) ([]byte, error) {
	acc := s.Broker.LookupAccount(account)
	if acc == nil {
		return nil, fmt.Errorf("there is no account %q", account)
	}
	inbox, responses := "_INBOX."+rand.Text(), make(chan []byte, 1)
	sub, err := acc.AddHandler(inbox, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		select {
		case responses <- bytes.Clone(m.Payload()):
		default:
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	defer acc.RemoveHandler(sub)
	p := s.Broker.NewPublisher(core.KindAccount)
	p.PublishWithIntent(core.IntentServer, acc, []byte(subject), []byte(inbox), nil, body)
	p.EndBatch()
	select {
	case response := <-responses:
		return response, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("no response on %s: %w", subject, ctx.Err())
	}
}

// DisconnectClients closes the client connections that have the given account and connection name, and returns their
// number. An empty argument matches all connections.
func (s *Server) DisconnectClients(account, name string) (closed int) {
	s.Broker.EachConn(func(c *core.Conn) bool {
		_, isClosed := c.Closed()
		acc := c.Account()
		if c.Kind().IsClient() && !isClosed && acc != nil && (account == "" || acc.Name() == account) && (name == "" || c.Name() == name) {
			c.Close(protocol.Kicked)
			closed++
		}
		return true
	})
	return closed
}

// FlushLinks waits until the other servers have processed what this server has sent to them, or until ctx ends.
func (s *Server) FlushLinks(ctx context.Context) {
	for _, c := range s.Links() {
		select {
		case <-c.Probe():
		case <-ctx.Done():
		}
	}
}

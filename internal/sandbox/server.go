package sandbox

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/inbox"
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

// Request sends a request in an account and returns the payload of the response. The server itself is the sender, so
// the request needs no credentials, is exempt from injected faults and is not recorded.
func (s *Server) Request(ctx context.Context, account, subject string, body []byte) ([]byte, error) {
	acc := s.Broker.LookupAccount(account)
	if acc == nil {
		return nil, fmt.Errorf("there is no account %q", account)
	}
	in, err := inbox.Open(inbox.Config{Account: acc, Prefix: "_INBOX." + rand.Text() + "."})
	if err != nil {
		return nil, err
	}
	defer in.Close()
	response, err := in.AwaitFirst(ctx, func(reply []byte) error {
		p := s.Broker.NewPublisher(core.KindAccount)
		p.PublishWithIntent(core.IntentServer, acc, []byte(subject), reply, nil, body)
		p.EndBatch()
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("no response on %s: %w", subject, err)
	}
	return response, nil
}

// Clients returns the open client connections that have the given account and connection name. An empty argument
// matches all connections.
func (s *Server) Clients(account, name string) (list []*core.Conn) {
	s.Broker.EachConn(func(c *core.Conn) bool {
		_, isClosed := c.Closed()
		acc := c.Account()
		if !c.Kind().IsClient() || isClosed || acc == nil {
			return true
		}
		matchesAccount := account == "" || acc.Name() == account
		matchesName := name == "" || c.Name() == name
		if matchesAccount && matchesName {
			list = append(list, c)
		}
		return true
	})
	return list
}

// describeClient identifies a client of this server in a text for users.
func (s *Server) describeClient(c *core.Conn) string {
	if c.Name() == "" {
		return fmt.Sprintf("client %d on %s", c.ID(), s.Name)
	}
	return fmt.Sprintf("client %.64q on %s", c.Name(), s.Name)
}

// DisconnectClients closes the connections that Server.Clients selects on any server, and returns their number.
func (sb *Sandbox) DisconnectClients(account, name string) int {
	return sb.countClients(account, name, func(c *core.Conn) bool {
		c.Close(protocol.Kicked)
		return true
	})
}

// StallClients stalls the connections that Server.Clients selects on any server, and returns how many were running.
func (sb *Sandbox) StallClients(account, name string) int {
	return sb.countClients(account, name, func(c *core.Conn) bool { return valveOf(c).stall() })
}

// ResumeClients undoes StallClients, and returns how many connections were stalled.
func (sb *Sandbox) ResumeClients(account, name string) int {
	return sb.countClients(account, name, func(c *core.Conn) bool { return valveOf(c).resume() })
}

// countClients calls apply for each selected connection, and returns how often it returned true. It selects them all
// first, so that it does not hit a client again that has reconnected to the next server.
func (sb *Sandbox) countClients(account, name string, apply func(*core.Conn) bool) (n int) {
	var selected []*core.Conn
	for _, s := range sb.listServers() {
		selected = append(selected, s.Clients(account, name)...)
	}
	for _, c := range selected {
		if apply(c) {
			n++
		}
	}
	return n
}

// DescribeStalledClients returns a line for each stalled connection.
func (sb *Sandbox) DescribeStalledClients() (lines []string) {
	for _, s := range sb.listServers() {
		for _, c := range s.Clients("", "") {
			if valveOf(c).isStalled() {
				lines = append(lines, s.describeClient(c))
			}
		}
	}
	return lines
}

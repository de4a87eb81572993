package system

import (
	"encoding/json"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// RequestInfo describes the connection c in the JSON format of the Nats-Request-Info header, with all details. The
// service argument names the account that forwards c's request, or is "" if there is none.
func (s *System) RequestInfo(c *core.Conn, service string) []byte {
	ci := clientInfo(c)
	info := protocol.RequestInfo{
		Start: *ci.Start, Host: ci.Host, ID: ci.ID, Account: ci.Account, Service: service, User: ci.User,
		Name: ci.Name, Lang: ci.Lang, Version: ci.Version, RTT: c.RTT(), Kind: ci.Kind, ClientType: ci.ClientType, ClientID: ci.ClientID,
		JWT: ci.JWT, IssuerKey: ci.IssuerKey, Tags: ci.Tags,
	}
	if g := c.Grant(); g != nil {
		info.NameTag = g.UserName
	}
	if b := s.broker.TraceServerInfo(); b != nil {
		info.Server, info.Cluster = b.Name, b.Cluster
	}
	text, err := json.Marshal(info)
	if err != nil { // cannot happen: info holds only strings and numbers
		return []byte("{}")
	}
	return text
}

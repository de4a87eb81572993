package system

import (
	"errors"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
)

// commandHandlers returns the handlers of the system requests that change a server's state, keyed by the last token of
// the subject. [M-14]
func (s *System) commandHandlers() map[string]handler {
	type target struct {
		CID uint64 `json:"cid"`
	}
	done := func() any { return envelope{"server": s.serverInfoJSON()} }
	return map[string]handler{
		"RELOAD": func(*request) (any, error) {
			if err := s.server.Reload(); err != nil {
				return nil, err
			}
			return done(), nil
		},
		"KICK": func(r *request) (any, error) {
			o, err := decodeOptions[target](r)
			if err != nil {
				return nil, err
			}
			if err := Kick(s.broker, o.CID); err != nil {
				return nil, err
			}
			return done(), nil
		},
		"RESCUE": func(r *request) (any, error) {
			q, err := decodeOptions[api.RescueRequest](r)
			if err != nil {
				return nil, err
			}
			g := s.monitor.RaftGroups()
			if g == nil {
				return nil, errors.New("this server has no replicated streams")
			}
			if err := g.Rescue(q); err != nil {
				return nil, err
			}
			return done(), nil
		},
		"LDM": func(r *request) (any, error) {
			o, err := decodeOptions[target](r)
			if err != nil {
				return nil, err
			}
			if !s.server.SendLameDuck(o.CID) {
				return nil, errors.New("no such client id")
			}
			return done(), nil
		},
	}
}

// Kick closes the client or leafnode connection with the given ID.
func Kick(b *core.Broker, id uint64) error {
	c := b.Conn(id)
	if c == nil || (!c.Kind().IsClient() && !c.Kind().IsLeafnode()) {
		return errors.New("no such client or leafnode id")
	}
	c.Close(protocol.Kicked)
	return nil
}

package callout

import (
	"cmp"
	"errors"
	"strings"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/operator"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// maxReasonBytes limits the reason for a refusal in the log and in events.
const maxReasonBytes = 1024

// service is one authorization service, with or without an operator. It implements auth.Callout.
type service struct {
	operator.CalloutAccount
	requester *Requester
}

// ForAccount returns the authorization service of an account in operator mode.
func (k *Requester) ForAccount(a operator.CalloutAccount) auth.Callout { return &service{a, k} }

// Authorize implements auth.Callout. It blocks the peer's read loop while it waits.
func (s *service) Authorize(c *core.Conn, proven *auth.Identity, claim *protocol.Connect) (*auth.Identity, error) {
	report := func(err error) { s.reportRefusal(c, claim, err) }
	id, err := s.requestIdentity(c, proven, claim)
	if err != nil {
		report(err)
		if _, ok := errors.AsType[*protocol.Error](err); ok {
			return nil, err // the peer gets this one
		}
		return nil, errors.New("not authorized by the auth callout")
	}
	id.OnRefused = report
	return id, nil
}

func (s *service) requestIdentity(c *core.Conn, proven *auth.Identity, claim *protocol.Connect) (*auth.Identity, error) {
	u, err := s.requester.requestUser(describeClient(c, proven, claim), &s.CalloutAccount)
	if err != nil {
		return nil, err
	}
	id, err := s.Admit(c, u)
	if err != nil {
		return nil, err
	}
	id.Method = auth.ByCallout
	nameUser(id, c.Broker(), proven, claim)
	return id, nil
}

// nameUser replaces the name of an issued user, which is a key that the server has made up for this login. In its place
// comes the name that the service gave, or else the configured user that the peer has proved, or else the peer's claim.
func nameUser(id *auth.Identity, b *core.Broker, proven *auth.Identity, claim *protocol.Connect) {
	// A service may accept a token as the user name, and name the user after it. A placeholder would give different
	// users the same name.
	unlessSecret := func(name string) string {
		if b.ShownName(name, claim) != name {
			return ""
		}
		return name
	}
	u := id.User
	u.JWT.DisplayName = unlessSecret(operator.UserOf(id).Claims.Name)
	name := cmp.Or(u.JWT.DisplayName, configuredName(proven))
	if name == "" {
		name = unlessSecret(cmp.Or(claim.NKey, claim.User))
		id.IsNameClaimed = name != ""
	}
	u.Name = cmp.Or(name, u.Name)
}

// configuredName returns the name or nkey of the configured user that id has proved, or "" if there is none.
func configuredName(id *auth.Identity) string {
	if id.User == nil || id.User.JWT != nil {
		return ""
	}
	return id.User.Name
}

// reportRefusal logs why a peer is refused and reports it to Config.OnRefused, because the peer is not told. [M-20]
func (s *service) reportRefusal(c *core.Conn, claim *protocol.Connect, err error) {
	if refusal, ok := errors.AsType[refusalError](err); ok {
		err = refusal
	}
	reason := c.Broker().ShownName(err.Error(), claim) // the service may quote the client's credentials
	reason = strings.ToValidUTF8(strings.Clone(reason[:min(len(reason), maxReasonBytes)]), "")
	c.Broker().Log().Warnf("%s - auth callout failed: %q", c, reason)
	s.requester.OnRefused(s.Account, c, reason)
}

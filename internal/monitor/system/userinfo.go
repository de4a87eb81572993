package system

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
)

// UserInfo is the response to a user's request about itself. [M-13]
type UserInfo struct {
	User        string           `json:"user"`
	Account     string           `json:"account"`
	AccountName string           `json:"account_name"`
	UserName    string           `json:"user_name,omitempty"`
	Permissions *UserPermissions `json:"permissions,omitempty"`
	Expires     time.Duration    `json:"expires,omitempty"` // time left until the credentials expire
}

// UserPermissions are a user's permissions as configured.
type UserPermissions struct {
	Publish   *AllowDeny `json:"publish,omitempty"`
	Subscribe *AllowDeny `json:"subscribe,omitempty"`
	Responses *Responses `json:"responses,omitempty"`
}

// Responses holds a user's allow_responses permission: the limits on replying to subjects that the user may not
// otherwise publish to.
type Responses struct {
	Max int           `json:"max"`
	TTL time.Duration `json:"ttl"`
}

// AllowDeny holds the allowed and the denied subjects of one permission, publish or subscribe.
type AllowDeny struct {
	Allow []string `json:"allow,omitempty"`
	Deny  []string `json:"deny,omitempty"`
}

// userInfo handles a user info request. Only the server that the requester is connected to responds, and those
// that the request reaches over a leafnode connection of the requester's own account. They describe that connection's
// user.
func (s *System) userInfo(r *request) (any, error) {
	if r.conn == nil || r.conn.Grant() == nil || r.isRelayed {
		return nil, errNoResponse
	}
	g := r.conn.Grant()
	if r.conn.Kind().IsLink() && r.subject != userInfoSubject && r.subject != userInfoSubjectOf(g.Account) {
		return nil, errNoResponse
	}
	u := &UserInfo{User: g.User, Account: g.Account.Name(), AccountName: g.Account.DisplayName(), UserName: g.UserName}
	if g.Permissions != nil {
		rules := g.Permissions.Rules()
		u.Permissions = &UserPermissions{
			Publish:   allowDeny(rules.PublishAllow, rules.PublishDeny),
			Subscribe: allowDeny(rules.SubscribeAllow, rules.SubscribeDeny),
		}
	}
	if p := u.Permissions; p != nil && g.Permissions.Rules().Responses != nil {
		r := g.Permissions.Rules().Responses
		p.Responses = &Responses{Max: cmp.Or(r.Max, access.DefaultMaxResponses), TTL: cmp.Or(r.Expires, access.DefaultResponseExpires)}
	}
	if !g.Expires.IsZero() {
		u.Expires = time.Until(g.Expires)
	}
	return u, nil
}

// userInfoSubjectOf returns the subject that the user info requests of acc have in the system account.
func userInfoSubjectOf(acc *core.Account) string { return "$SYS.REQ.USER." + acc.Name() + ".INFO" }

func allowDeny(allow, deny []string) *AllowDeny {
	if len(allow) == 0 && len(deny) == 0 {
		return nil
	}
	return &AllowDeny{allow, deny}
}

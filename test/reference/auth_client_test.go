package reference_test

import (
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// connect connects a client that is closed when the run ends.
func (n *node) connect(options ...nats.Option) *nats.Conn {
	return harness.ConnectTo(n.t, "nats://"+n.addr(n.name), append(options, nats.NoReconnect())...)
}

// tryConnect is like connect, but returns nil if the client is refused.
func (n *node) tryConnect(options ...nats.Option) *nats.Conn {
	c, err := harness.DialTo("nats://"+n.addr(n.name), append(options, nats.NoReconnect())...)
	if err != nil {
		return nil
	}
	n.t.Cleanup(c.Close)
	return c
}

// as presents a user whose password is "pw".
func as(user string) nats.Option { return nats.UserInfo(user, "pw") }

func presentJWT(token string, holder *key) nats.Option {
	return nats.UserJWT(func() (string, error) { return token, nil }, holder.Sign)
}

// asUserOf presents a new user JWT of an account.
func asUserOf(account *key, edit func(*jwt.UserClaims)) nats.Option {
	return presentJWT(userJWT(account, holderKey, edit), holderKey)
}

// pending returns the messages that the server has sent to a subscription so far.
func (r *run) pending(c *nats.Conn, sub *nats.Subscription) (messages []*nats.Msg) {
	harness.Flush(r.t, c)
	count, _, err := sub.Pending()
	testutil.Check(r.t, err)
	for range count {
		messages = append(messages, harness.Next(r.t, sub))
	}
	return messages
}

func subjectsOf(messages []*nats.Msg) (subjects []string) {
	for _, m := range messages {
		subjects = append(subjects, m.Subject)
	}
	return subjects
}

// The outcomes for a connection after a change.
const (
	stays  = "stays"
	closed = "closed"
)

// stateOf returns a text that says whether the server still serves a client.
func stateOf(c *nats.Conn) string { return choose(c.FlushTimeout(waitTimeout) == nil, stays, closed) }

package consumer

import (
	"bytes"
	"cmp"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
)

// The tokens that follow a consumer's identifier in its subjects.
const (
	plainAckTokens = core.PlainAckTokens
	fullAckTokens  = ".*.*.*.*.>"
	flowTokens     = ".*"
)

// identifiers returns the two forms of the tokens that identify the named consumer after "$JS.ACK." and "$JS.FC.". The
// plain form is <stream>.<consumer>. The full form puts the domain and account first, to distinguish consumers with
// the same name in connected accounts or domains. Deliveries use one form; acknowledgements are accepted in both.
// [J-110]
func (env *Env) identifiers(name string) (plain, full string) {
	plain = env.Stream + "." + name
	return plain, cmp.Or(env.Domain, "_") + "." + token.HashName(env.Account.Name(), 8) + "." + plain
}

// ackAddress returns the form of identifiers that deliveries and flow control requests use.
func (c *Consumer) ackAddress() string {
	if isFull := c.env.FullAckSubjects; isFull != nil && isFull.Load() {
		return c.fullAddress
	}
	return c.plainAddress
}

// PullSubject returns the subject of the named consumer's pull requests.
func (env *Env) PullSubject(name string) string {
	return api.Prefix + api.PullPrefix + env.Stream + "." + name
}

// WildcardSubjects returns the subjects that match the messages to all consumers of the stream.
func (env *Env) WildcardSubjects() []string {
	plain, full := env.identifiers("*")
	return []string{
		env.PullSubject("*"), protocol.AckPrefix + plain + plainAckTokens, protocol.AckPrefix + full + fullAckTokens,
		api.FlowPrefix + plain + flowTokens, api.FlowPrefix + full + flowTokens,
	}
}

// ParseSubject returns the consumer's name in a subject that matches one of Env.WildcardSubjects, and the kind of the
// message. The name is empty for most other subjects.
func ParseSubject(subj []byte) (name string, kind MessageKind) {
	if _, consumer := acksubject.Names(subj); consumer != nil {
		return string(consumer), ackMessage
	}
	const plainFlowLen, plainName, fullName = 5, 3, 5
	switch tokens := bytes.Split(subj, []byte(".")); {
	case bytes.HasPrefix(subj, []byte(api.Prefix+api.PullPrefix)):
		return string(tokens[len(tokens)-1]), pullMessage
	case !bytes.HasPrefix(subj, []byte(api.FlowPrefix)):
		return "", ackMessage
	case len(tokens) == plainFlowLen:
		return string(tokens[plainName]), flowMessage
	case len(tokens) > fullName:
		return string(tokens[fullName]), flowMessage
	}
	return "", flowMessage
}

// IsPull reports whether m asks for messages, as a pull request or as the acknowledgement +NXT.
func (m *Message) IsPull() bool {
	if m.IsAck() {
		return len(m.Reply) > 0 && bytes.HasPrefix(m.Payload, ackNext)
	}
	return len(m.Reply) > 0 && m.Kind != flowMessage
}

// IsAck reports whether m is an acknowledgement of any kind.
func (m *Message) IsAck() bool { return m.Kind == ackMessage || m.Kind == keptAckMessage }

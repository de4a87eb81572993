package link

import (
	"errors"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// complaints are the log texts for invalid input, by operation.
var complaints = map[protocol.Dialect]map[string]string{
	protocol.Leaf: {
		"LS+": "processLeafSub Parse Error", "LS-": "processLeafUnsub Parse Error",
		"LMSG": "processLeafMsgArgs Parse Error", "HMSG": "processLeafHeaderMsgArgs Parse Error",
	},
	protocol.Route: {
		"RS+": "processRemoteSub Parse Error", "LS+": "processRemoteSub Parse Error",
		"RS-": "processRemoteUnsub parse error", "LS-": "processRemoteUnsub parse error",
		"RMSG": "processRoutedMsgArgs Parse Error", "HMSG": "processRoutedHeaderMsgArgs Parse Error",
		"LMSG": "processRoutedOriginClusterMsgArgs Parse Error",
	},
}

// LogRefused logs the parser's error that closes a link. It is not sent to the other
// server. [leafnode.md 1]
func LogRefused(log core.Logger, c *core.Conn, err error, p *protocol.Parser) {
	if e, ok := errors.AsType[*protocol.Error](err); ok && e.Text != "" {
		log.Errorf("%s - %s", c, e.Text)
		return
	}
	dialect := p.Dialect
	if dialect == protocol.Gateway {
		dialect = protocol.Route
	}
	what := complaints[dialect][p.Verb]
	if what == "" {
		what = p.Verb + " Parse Error"
	}
	log.Errorf("%s - %s: '%s'", c, what, p.Arg)
}

// Logged logs an error that is going to be sent to another server, and returns it.
func Logged(log core.Logger, c *core.Conn, err error) error {
	if e, ok := errors.AsType[*protocol.Error](err); ok && e.Text != "" {
		log.Errorf("%s - %s", c, e.Text)
	}
	return err
}

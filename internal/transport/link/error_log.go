package link

import (
	"errors"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// parseErrorTexts holds the text that is logged when an operation cannot be parsed, by dialect and operation name.
var parseErrorTexts = map[protocol.Dialect]map[string]string{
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

// LogParseError logs the parse error for which a link is being closed. The error is not sent to the other server.
// [leafnode.md 1]
func LogParseError(log core.Logger, c *core.Conn, err error, p *protocol.Parser) {
	if e, ok := errors.AsType[*protocol.Error](err); ok && e.Text != "" {
		log.Errorf("%s - %s", c, e.Text)
		return
	}
	dialect := p.Dialect
	if dialect == protocol.Gateway {
		dialect = protocol.Route
	}
	what := parseErrorTexts[dialect][p.Verb]
	if what == "" {
		what = p.Verb + " Parse Error"
	}
	log.Errorf("%s - %s: '%s'", c, what, redact.Truncate(redact.Keys(string(p.Arg))))
}

// LogSentError logs err if it is a protocol error whose text will be sent to the other server. It returns err
// unchanged.
func LogSentError(log core.Logger, c *core.Conn, err error) error {
	if e, ok := errors.AsType[*protocol.Error](err); ok && e.Text != "" {
		log.Errorf("%s - %s", c, e.Text)
	}
	return err
}

package protocol

// Hot path: this code runs for every control line that the general parser reads.

import "slices"

// verb describes a keyword that can begin a control line, such as PUB.
type verb struct {
	word           string // upper case
	op             Op
	needsSeparator bool // a space or tab must follow the word
	fromLeaf       bool // the operation originates from a leafnode: LS+, LS-, LMSG
	sizeArgCount   int  // number of size arguments that end a message's control line
}

// verbs lists the verbs of each dialect, with the most frequent first. Within a dialect, no verb is a prefix of
// another.
//
// CONNECT and INFO need no blank before their JSON, and any text after PING, PONG and +OK is ignored. [client.md 1]
var verbs = [...][]verb{
	Client: {
		{word: "PUB", op: OpPub, needsSeparator: true},
		{word: "HPUB", op: OpHPub, needsSeparator: true},
		{word: "SUB", op: OpSub, needsSeparator: true},
		{word: "PING", op: OpPing},
		{word: "PONG", op: OpPong},
		{word: "UNSUB", op: OpUnsub, needsSeparator: true},
		{word: "CONNECT", op: OpConnect},
		{word: "INFO", op: OpInfo},
		{word: "+OK", op: OpOK},
		{word: "-ERR", op: OpErr, needsSeparator: true},
	},
	Route: {
		{word: "RMSG", op: OpMsg, needsSeparator: true, sizeArgCount: 1},
		{word: "HMSG", op: OpHMsg, needsSeparator: true, sizeArgCount: 2},
		{word: "LMSG", op: OpHMsg, needsSeparator: true, sizeArgCount: 2, fromLeaf: true},
		{word: "RS+", op: OpSubscribe, needsSeparator: true},
		{word: "RS-", op: OpUnsubscribe, needsSeparator: true},
		{word: "LS+", op: OpSubscribe, needsSeparator: true, fromLeaf: true},
		{word: "LS-", op: OpUnsubscribe, needsSeparator: true, fromLeaf: true},
		{word: "PING", op: OpPing},
		{word: "PONG", op: OpPong},
		{word: "CONNECT", op: OpConnect},
		{word: "INFO", op: OpInfo},
		{word: "A+", op: OpAccountSub, needsSeparator: true},
		{word: "A-", op: OpAccountUnsub, needsSeparator: true},
		{word: "+OK", op: OpOK},
		{word: "-ERR", op: OpErr, needsSeparator: true},
		// The following verbs are parsed, but have no effect on a route. [route.md 11]
		{word: "PUB", op: OpPub, needsSeparator: true},
		{word: "HPUB", op: OpHPub, needsSeparator: true},
		{word: "SUB", op: OpSub, needsSeparator: true},
		{word: "UNSUB", op: OpUnsub, needsSeparator: true},
	},
	Gateway: {
		{word: "RMSG", op: OpMsg, needsSeparator: true, sizeArgCount: 1},
		{word: "HMSG", op: OpHMsg, needsSeparator: true, sizeArgCount: 2},
		{word: "RS+", op: OpSubscribe, needsSeparator: true},
		{word: "RS-", op: OpUnsubscribe, needsSeparator: true},
		{word: "PING", op: OpPing},
		{word: "PONG", op: OpPong},
		{word: "CONNECT", op: OpConnect},
		{word: "INFO", op: OpInfo},
		{word: "A+", op: OpAccountSub, needsSeparator: true},
		{word: "A-", op: OpAccountUnsub, needsSeparator: true},
		{word: "+OK", op: OpOK},
		{word: "-ERR", op: OpErr, needsSeparator: true},
	},
	// On leafnode links, SUB and RS+ are synonyms of LS+, and MSG and RMSG are synonyms of LMSG. PUB is parsed but
	// has no effect. [leafnode.md 1]
	Leaf: {
		{word: "LMSG", op: OpMsg, needsSeparator: true, sizeArgCount: 1, fromLeaf: true},
		{word: "HMSG", op: OpHMsg, needsSeparator: true, sizeArgCount: 2, fromLeaf: true},
		{word: "LS+", op: OpSubscribe, needsSeparator: true, fromLeaf: true},
		{word: "LS-", op: OpUnsubscribe, needsSeparator: true, fromLeaf: true},
		{word: "PING", op: OpPing},
		{word: "PONG", op: OpPong},
		{word: "CONNECT", op: OpConnect},
		{word: "INFO", op: OpInfo},
		{word: "+OK", op: OpOK},
		{word: "-ERR", op: OpErr, needsSeparator: true},
		{word: "MSG", op: OpMsg, needsSeparator: true, sizeArgCount: 1, fromLeaf: true},
		{word: "RMSG", op: OpMsg, needsSeparator: true, sizeArgCount: 1, fromLeaf: true},
		{word: "SUB", op: OpSubscribe, needsSeparator: true, fromLeaf: true},
		{word: "UNSUB", op: OpUnsubscribe, needsSeparator: true, fromLeaf: true},
		{word: "RS+", op: OpSubscribe, needsSeparator: true, fromLeaf: true},
		{word: "RS-", op: OpUnsubscribe, needsSeparator: true, fromLeaf: true},
		{word: "PUB", op: OpPub, needsSeparator: true},
		{word: "HPUB", op: OpHPub, needsSeparator: true},
	},
}

// gatewayOriginVerbs lists the gateway verbs plus LMSG, which carries a message's origin cluster. The list is used if
// both ends of a gateway link support that extension (Parser.GatewayOrigin).
var gatewayOriginVerbs = append(slices.Clone(verbs[Gateway]), verb{word: "LMSG", op: OpHMsg, needsSeparator: true, sizeArgCount: 2, fromLeaf: true})

// verbs returns the verbs that the peer may send.
func (p *Parser) verbs() []verb {
	switch {
	case p.GatewayOrigin:
		return gatewayOriginVerbs
	case int(p.Dialect) >= len(verbs):
		return nil
	}
	return verbs[p.Dialect]
}

// findVerb returns the verb that buf starts with, ignoring case. It returns nil and no error if buf ends in the middle
// of a verb, which means that more input is needed. [P-1]
func findVerb(list []verb, buf []byte) (*verb, error) {
	err := ErrUnknownOp
	for i := range list {
		v := &list[i]
		if toUpper(buf[0]) != v.word[0] {
			continue
		}
		n := min(len(buf), len(v.word))
		same := 1
		for same < n && toUpper(buf[same]) == v.word[same] {
			same++
		}
		if same == len(v.word) {
			return v, nil
		}
		if same == len(buf) {
			err = nil
		}
	}
	// Return a literal nil: a nil *Error stored in an error interface would not compare equal to nil.
	if err == nil {
		return nil, nil
	}
	return nil, err
}

func toUpper(c byte) byte {
	if 'a' <= c && c <= 'z' {
		return c - 'a' + 'A'
	}
	return c
}

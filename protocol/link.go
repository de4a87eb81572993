package protocol

// This file is on the hot path of message handling.

// maxKeptQueues is the largest capacity of Parser.Queues that is reused for the next message, so that one line with
// thousands of queue names does not hold on to memory.
const maxKeptQueues = 256

// expectsOriginAndAccount reports whether an origin cluster and an account precede the subject on this link. The origin
// cluster is present if verbHasOrigin is set and the link is either a route or a gateway with GatewayOrigin. The
// account is present on all links except leafnode links and dedicated routes. [route.md 11, leafnode.md 1]
func (p *Parser) expectsOriginAndAccount(verbHasOrigin bool) (hasOrigin, hasAccount bool) {
	if p.Dialect == Leaf {
		return false, false
	}
	return verbHasOrigin && (p.Dialect == Route || p.GatewayOrigin), !p.Dedicated
}

// parseOriginAndAccount parses the origin cluster and the account, if this link has them, from the front of arg. It
// returns the remaining arguments.
func (p *Parser) parseOriginAndAccount(origin bool, arg []byte) (rest []byte, ok bool) {
	hasOrigin, hasAccount := p.expectsOriginAndAccount(origin)
	p.Origin, p.Account = nil, nil
	if hasOrigin {
		p.Origin, arg = nextToken(arg)
		if p.Origin == nil {
			return nil, false
		}
	}
	if hasAccount {
		p.Account, arg = nextToken(arg)
		if p.Account == nil {
			return nil, false
		}
	}
	return arg, true
}

// parseMessageArgs parses the arguments of a message on a link. Between the subject and the sizes there is nothing, a
// reply subject, or an indicator ("|" or "+") that introduces a list of queue groups:
//
//	<subject> <sizes>
//	<subject> <reply> <sizes>
//	<subject> | <queue>... <sizes>
//	<subject> + <reply> <queue>... <sizes>
//
// The number of arguments determines the form, so in "s | 2" the "|" is a reply subject, not an indicator. [RT-5]
func (p *Parser) parseMessageArgs(v *verb, arg []byte) error {
	arg, ok := p.parseOriginAndAccount(v.fromLeaf, arg)
	if !ok {
		return ErrBadArguments
	}
	p.Subject, arg = nextToken(arg)
	if p.Subject == nil {
		return ErrBadArguments
	}
	total, arg := lastToken(arg)
	var hdr []byte
	if v.sizeArgCount == 2 {
		hdr, arg = lastToken(arg)
		if hdr == nil {
			return ErrBadArguments
		}
	}
	if !p.parseReplyAndQueues(arg) {
		return ErrBadArguments
	}
	return p.setSizes(hdr, total)
}

// clearQueues empties p.Queues. It keeps the backing array for reuse, unless the array is large.
func (p *Parser) clearQueues() {
	if cap(p.Queues) > maxKeptQueues {
		p.Queues = nil
	}
	p.Queues = p.Queues[:0]
}

// parseReplyAndQueues parses the reply subject and the queue groups from the arguments between the subject and the
// sizes. It reports whether they are well-formed.
func (p *Parser) parseReplyAndQueues(arg []byte) bool {
	p.clearQueues()
	p.Reply = nil
	first, arg := nextToken(arg)
	if first == nil {
		return true
	}
	second, rest := nextToken(arg)
	if second == nil {
		p.Reply = first
		return true
	}
	switch {
	case len(first) == 1 && first[0] == '+':
		p.Reply = second
	case len(first) == 1 && first[0] == '|':
		p.Queues = append(p.Queues, second)
	default:
		return false
	}
	for {
		var queue []byte
		queue, rest = nextToken(rest)
		if queue == nil {
			return true
		}
		p.Queues = append(p.Queues, queue)
	}
}

// parseLinkSubArgs parses the arguments of RS+ and LS+: a subject, optionally followed by a queue group and its weight.
// A weight that is not a positive number counts as 1. [route.md 9.3]
func (p *Parser) parseLinkSubArgs(v *verb, arg []byte) error {
	key, arg, ok := p.parseKeyOriginAndAccount(v, true, arg)
	if !ok {
		return ErrBadArguments
	}
	var tokens [3][]byte
	switch splitArgs(arg, tokens[:]) {
	case 1:
		p.Subject = tokens[0]
		p.Queue = nil
		p.Weight = 0
	case 3:
		p.Subject, p.Queue = tokens[0], tokens[1]
		p.Weight = max(1, parseNumber(tokens[2]))
		_, key = lastToken(key)
	default:
		return ErrBadArguments
	}
	p.Key = trimSeparators(key)
	return nil
}

// parseLinkUnsubArgs parses the arguments of RS- and LS-: a subject and an optional queue group. On a route, LS-
// includes the origin cluster only if both sides advertised support for it.
func (p *Parser) parseLinkUnsubArgs(v *verb, arg []byte) error {
	key, arg, ok := p.parseKeyOriginAndAccount(v, p.UnsubOrigin, arg)
	if !ok {
		return ErrBadArguments
	}
	var tokens [2][]byte
	switch splitArgs(arg, tokens[:]) {
	case 1:
		p.Subject, p.Queue = tokens[0], nil
	case 2:
		p.Subject, p.Queue = tokens[0], tokens[1]
	default:
		return ErrBadArguments
	}
	p.Weight = 0
	p.Key = trimSeparators(key)
	return nil
}

// parseKeyOriginAndAccount parses the origin cluster and the account from the front of arg. The result key is the part
// of arg from which Parser.Key is taken. It includes the origin only if this link also sends the origin in LS-, so that
// a subscription and its removal have the same key.
func (p *Parser) parseKeyOriginAndAccount(v *verb, origin bool, arg []byte) (key, rest []byte, ok bool) {
	rest, ok = p.parseOriginAndAccount(v.fromLeaf && origin, arg)
	key = arg
	if p.Origin != nil && !p.UnsubOrigin {
		_, key = nextToken(arg)
	}
	return key, rest, ok
}

// parseAccountArgs parses the single argument of A+ and A-, an account name.
func (p *Parser) parseAccountArgs(arg []byte) error {
	var tokens [1][]byte
	if splitArgs(arg, tokens[:]) != 1 {
		return ErrBadArguments
	}
	p.Account = tokens[0]
	return nil
}

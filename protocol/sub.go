package protocol

// parseSubArgs reads the arguments of a client's SUB: <subject> [queue] <sid>.
func (p *Parser) parseSubArgs(arg []byte) error {
	var tokens [3][]byte
	switch splitArgs(arg, tokens[:]) {
	case 2:
		p.Subject = tokens[0]
		p.Queue = nil
		p.SID = tokens[1]
	case 3:
		p.Subject = tokens[0]
		p.Queue = tokens[1]
		p.SID = tokens[2]
	default:
		return ErrBadArguments
	}
	return nil
}

// parseUnsubArgs parses the arguments of a client's UNSUB: <sid> [max]. A max that is not a number is ignored, so the
// subscription ends immediately. [client.md 5.1]
func (p *Parser) parseUnsubArgs(arg []byte) error {
	var tokens [2][]byte
	n := splitArgs(arg, tokens[:])
	if n != 1 && n != 2 {
		return ErrBadArguments
	}
	p.SID = tokens[0]
	p.Max = 0
	p.HasMax = false
	if n == 2 {
		if limit := parseNumber(tokens[1]); limit >= 0 {
			p.Max, p.HasMax = limit, true
		}
	}
	return nil
}

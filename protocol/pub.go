package protocol

// Hot path: this code runs for every message that is received.

// parsePubFast is the fast path for PUB. It parses a complete, ordinary PUB in one pass over its bytes:
//
//	PUB SP <subject> SP [<reply> SP] <#bytes> CRLF <payload> CRLF
//
// It returns the number of bytes consumed. If it returns 0, the caller must use the general parser, which also reports
// any error. The simpler designs are slower: finding the line end first and then splitting the line takes more than
// twice as long, and one function for both PUB and HPUB takes a third longer.
func (p *Parser) parsePubFast(buf []byte) int {
	const head = 4 // "PUB "
	if len(buf) < head+4 || buf[0]|0x20 != 'p' || buf[1]|0x20 != 'u' || buf[2]|0x20 != 'b' || buf[3] != ' ' {
		return 0
	}
	return p.parseHeaderlessFast(buf, head, head)
}

// parseMsgFast is like parsePubFast, for a message without headers or queue groups that arrives on a link:
//
//	RMSG SP <account> SP <subject> SP [<reply> SP] <#bytes> CRLF <payload> CRLF
//	LMSG SP <subject> SP [<reply> SP] <#bytes> CRLF <payload> CRLF
//
// The second form is used on leafnode links.
func (p *Parser) parseMsgFast(buf []byte) int {
	const head = 5 // "RMSG "
	word := byte('r')
	if p.Dialect == Leaf {
		word = 'l'
	}
	if len(buf) < head+4 || buf[0]|0x20 != word || buf[1]|0x20 != 'm' || buf[2]|0x20 != 's' || buf[3]|0x20 != 'g' || buf[4] != ' ' {
		return 0
	}
	start := head
	var account []byte
	if p.Dialect != Leaf && !p.Dedicated {
		end := tokenEnd(buf, head)
		if end == head || end == len(buf) || buf[end] != ' ' {
			return 0
		}
		account, start = buf[head:end:end], end+1
	}
	n := p.parseHeaderlessFast(buf, head, start)
	if n > 0 {
		p.FromLeaf = p.Dialect == Leaf
		p.Origin = nil
		p.Account = account
		p.clearQueues()
	}
	return n
}

// parseHeaderlessFast is the part of the fast path that parsePubFast and parseMsgFast share. It parses a message
// without headers. The line's first argument begins at buf[argsStart], and the subject at buf[subjectStart].
func (p *Parser) parseHeaderlessFast(buf []byte, argsStart, subjectStart int) int {
	subjectEnd := tokenEnd(buf, subjectStart)
	var reply []byte
	start := subjectEnd + 1
	size, end := parseSizeFast(buf, start)
	// If no size follows the subject, try to parse a reply subject there.
	if end == 0 {
		if start >= len(buf) {
			return 0
		}
		replyEnd := tokenEnd(buf, start)
		if replyEnd == start || replyEnd >= len(buf) || buf[replyEnd] != ' ' {
			return 0
		}
		reply = buf[start:replyEnd:replyEnd]
		start = replyEnd + 1
		size, end = parseSizeFast(buf, start)
		if end == 0 {
			return 0
		}
	}
	total := end + 2 + size + 2
	if subjectEnd == subjectStart || buf[subjectEnd] != ' ' || end-argsStart > p.controlLineLimit() {
		return 0
	}
	if (p.enforcesMaxPayload() && int64(size) > p.MaxPayload) || !isLineEnd(buf, total-2) {
		return 0
	}
	p.Subject = buf[subjectStart:subjectEnd:subjectEnd]
	p.Reply = reply
	p.HdrLen, p.HdrText = 0, nil
	p.Size, p.SizeText = size, buf[start:end:end]
	p.Wire = buf[end+2 : total : total]
	p.controlLine = buf[:end+2]
	return total
}

// parseSizeFast parses a decimal size followed by CRLF at index i. The result end is the index of the CR, or 0 if the
// input at i has a different form. The function is just small enough to be inlined.
func parseSizeFast(buf []byte, i int) (size, end int) {
	for end = i; uint(end) < uint(len(buf)) && buf[end]-'0' <= 9; end++ {
		size = size*10 + int(buf[end]-'0')
	}
	if uint(end-i-1) >= maxDigits || !isLineEnd(buf, end) { // no digit, or too many
		return 0, 0
	}
	return size, end
}

// isLineEnd reports whether buf has CRLF at i.
func isLineEnd(buf []byte, i int) bool {
	return i+1 < len(buf) && buf[i] == '\r' && buf[i+1] == '\n'
}

// parseHPubFast is like parsePubFast, for HPUB:
//
//	HPUB SP <subject> SP [<reply> SP] <#hdr> SP <#total> CRLF <headers><payload> CRLF
func (p *Parser) parseHPubFast(buf []byte) int {
	const head = 5 // "HPUB "
	if !p.Headers || len(buf) < head+6 {
		return 0
	}
	if buf[0]|0x20 != 'h' || buf[1]|0x20 != 'p' || buf[2]|0x20 != 'u' || buf[3]|0x20 != 'b' || buf[4] != ' ' {
		return 0
	}
	subjectEnd := tokenEnd(buf, head)
	var reply []byte
	start := subjectEnd + 1
	hdr, hdrEnd, size, end := parseSizesFast(buf, start)
	// If no sizes follow the subject, try to parse a reply subject there.
	if end == 0 {
		if start >= len(buf) {
			return 0
		}
		replyEnd := tokenEnd(buf, start)
		if replyEnd == start || replyEnd >= len(buf) || buf[replyEnd] != ' ' {
			return 0
		}
		reply = buf[start:replyEnd:replyEnd]
		start = replyEnd + 1
		hdr, hdrEnd, size, end = parseSizesFast(buf, start)
		if end == 0 {
			return 0
		}
	}
	total := end + 2 + size + 2
	if subjectEnd == head || buf[subjectEnd] != ' ' || end-head > p.controlLineLimit() {
		return 0
	}
	if hdr == 0 || hdr > size {
		return 0
	}
	if (p.MaxPayload >= 0 && int64(size) > p.MaxPayload) || !isLineEnd(buf, total-2) {
		return 0
	}
	p.Subject = buf[head:subjectEnd:subjectEnd]
	p.Reply = reply
	p.HdrLen, p.HdrText = hdr, buf[start:hdrEnd:hdrEnd]
	p.Size, p.SizeText = size, buf[hdrEnd+1:end:end]
	p.Wire = buf[end+2 : total : total]
	p.controlLine = buf[:end+2]
	return total
}

// parseSizesFast parses "<#hdr> SP <#total> CRLF" at index i, and returns the two numbers as hdr and size. The result
// hdrEnd is the index of the SP, and end is the index of the CR. If the input at i has a different form, end is 0.
func parseSizesFast(buf []byte, i int) (hdr, hdrEnd, size, end int) {
	start := i
	for i < len(buf) {
		d := buf[i] - '0'
		if d > 9 {
			break
		}
		hdr = hdr*10 + int(d)
		i++
		if i-start > maxDigits {
			return 0, 0, 0, 0
		}
	}
	if i == start || i == len(buf) || buf[i] != ' ' {
		return 0, 0, 0, 0
	}
	size, end = parseSizeFast(buf, i+1)
	return hdr, i, size, end
}

// parsePubArgs reads the arguments of PUB and HPUB.
//
//	PUB  <subject> [reply] <#bytes>
//	HPUB <subject> [reply] <#hdr> <#total>
func (p *Parser) parsePubArgs(op Op, arg []byte) error {
	var tokens [4][]byte
	n := splitArgs(arg, tokens[:])
	sizes := 1
	if op == OpHPub {
		if !p.Headers && p.Dialect == Client {
			return ErrHeadersNotNegotiated
		}
		sizes = 2
	}
	if n != sizes+1 && n != sizes+2 {
		return ErrBadArguments
	}
	p.Subject, p.Reply = tokens[0], nil
	if n == sizes+2 {
		p.Reply = tokens[1]
	}
	var hdr []byte
	if sizes == 2 {
		hdr = tokens[n-2]
	}
	return p.setSizes(hdr, tokens[n-1])
}

// setSizes parses and validates the sizes on a message's control line, and stores them in p. The parameter hdr is nil
// if the verb has no header size. Headers plus payload may be at most MaxPayload bytes, which is checked before the
// body arrives. [P-9]
func (p *Parser) setSizes(hdr, total []byte) error {
	p.HdrLen, p.HdrText = 0, nil
	p.SizeText = total
	p.Size = parseNumber(total)
	if p.Size < 0 {
		return ErrBadArguments
	}
	if hdr != nil {
		p.HdrLen = parseNumber(hdr)
		if p.HdrLen < 0 || p.HdrLen > p.Size {
			return ErrBadArguments
		}
		// HdrText stays nil for an empty header block, so that the message is delivered as MSG.
		if p.HdrLen > 0 {
			p.HdrText = hdr
		}
	}
	if p.enforcesMaxPayload() && int64(p.Size-min(p.HdrLen, p.HeaderAllowance)) > p.MaxPayload && !p.fitsInternalMQTTLimit() {
		return ErrMaxPayload
	}
	return nil
}

// fitsInternalMQTTLimit reports whether the current message is an internal MQTT message that is within the higher size
// limit for such messages.
func (p *Parser) fitsInternalMQTTLimit() bool {
	return p.Dialect == Leaf && IsMQTTHousekeeping(p.Subject) && int64(p.Size) <= MaxMQTTHousekeepingBytes(p.MaxPayload)
}

// enforcesMaxPayload reports whether the parser enforces MaxPayload. It does so only for clients and leafnodes.
func (p *Parser) enforcesMaxPayload() bool {
	return p.MaxPayload >= 0 && (p.Dialect == Client || p.Dialect == Leaf)
}

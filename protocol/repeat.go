package protocol

// Hot path.

// Lead returns the beginning of the message that Next has read: its control line up to the sizes. Messages
// that begin with the same bytes are read by [Parser.Repeat]. It returns nil if there is a reply, or if more
// than one blank is around the sizes. It points into the buffer that Next was given.
func (p *Parser) Lead() []byte {
	line := p.control
	end := len(line) - len("\r\n") - len(p.SizeText)
	if p.Reply != nil || end < 1 || line[len(line)-2] != '\r' || isSeparator(line[len(line)-3]) {
		return nil
	}
	if p.HdrLen > 0 {
		hdr := end - 1 - len(p.HdrText)
		if hdr < 1 || line[end-1] != ' ' || isSeparator(line[end-2]) {
			return nil
		}
		end = hdr
	}
	return line[:end:end]
}

// Repeat reads a complete message that begins with lead, which Lead has returned for an earlier one; headers
// is whether that one had a header block. It sets HdrLen, Size, Wire and Rest, and leaves the other fields
// as they were. It returns the number of bytes consumed; after 0 the caller must use Next instead.
func (p *Parser) Repeat(buf, lead []byte, headers bool) int {
	start := len(lead)
	if len(buf) < start || string(buf[:start]) != string(lead) {
		return 0
	}
	var hdr, size, end int
	if headers {
		hdr, _, size, end = quickSizes(buf, start)
	} else {
		size, end = quickSize(buf, start)
	}
	total := end + 2 + size + 2
	if end == 0 || headers && hdr == 0 || hdr > size || end > p.limit() ||
		p.limitsPayload() && int64(size) > p.MaxPayload ||
		!isLineEnd(buf, total-2) {
		return 0
	}
	p.HdrLen, p.Size = hdr, size
	p.Wire = buf[end+2 : total : total]
	p.Rest = buf[start:total:total]
	return total
}

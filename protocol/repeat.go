package protocol

// Hot path: this code runs for every message in a series with the same subject.

// Lead returns the leading bytes of the message that Next parsed last: its control line up to, but not including, the
// sizes. [Parser.Repeat] can then parse later messages that begin with the same bytes. Lead returns nil if the message
// has a reply subject, or if its control line has extra whitespace between or after the sizes. The result points into
// the buffer that was passed to Next.
func (p *Parser) Lead() []byte {
	line := p.controlLine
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

// Repeat is the fast path for a complete message whose control line differs from an earlier message's only in the
// sizes. The lead argument is the common prefix, as returned by Lead. The headers argument is true if the earlier
// message had a header block. Repeat sets HdrLen, Size, Wire and Rest, and leaves the other fields unchanged. It
// returns the number of bytes consumed; if that is 0, the caller must use Next instead.
func (p *Parser) Repeat(buf, lead []byte, headers bool) int {
	start := len(lead)
	if len(buf) < start || string(buf[:start]) != string(lead) {
		return 0
	}
	var hdr, size, end int
	if headers {
		hdr, _, size, end = parseSizesFast(buf, start)
	} else {
		size, end = parseSizeFast(buf, start)
	}
	total := end + 2 + size + 2
	if end == 0 || end > p.controlLineLimit() {
		return 0
	}
	if (headers && hdr == 0) || hdr > size {
		return 0
	}
	if (p.enforcesMaxPayload() && int64(size) > p.MaxPayload) || !isLineEnd(buf, total-2) {
		return 0
	}
	p.HdrLen, p.Size = hdr, size
	p.Wire = buf[end+2 : total : total]
	p.Rest = buf[start:total:total]
	return total
}

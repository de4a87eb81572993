package protocol

import (
	"bytes"
	"strconv"

	"github.com/midge-nats/midge/internal/pubsub/header"
)

// A header block has the following format, and Parser.HdrLen counts all of its bytes:
//
//	NATS/1.0 [SP status [SP text]] CRLF     status line
//	Name: value CRLF                        any number of lines
//	CRLF                                    end
//
// The server forwards header blocks without validating them, so a block may be malformed in any way. [P-11] The
// helpers below read lines that end in CRLF, stop at the first empty line, and preserve any bytes that they cannot
// parse.

const (
	plainStatusLine = "NATS/1.0\r\n"
	crlf            = "\r\n"
)

// HeaderValue returns the value of the first header with the given name in the block hdr, without surrounding
// whitespace. It returns nil if there is no such header, and a non-nil empty slice if the value is empty. Names are
// case-sensitive. The result points into hdr.
func HeaderValue(hdr []byte, name string) []byte {
	for at := nextLine(hdr, 0); at > 0 && at < len(hdr); {
		end := nextLine(hdr, at)
		if end == 0 || end-at == len(crlf) {
			break
		}
		if line := hdr[at : end-len(crlf)]; hasHeaderName(line, name) {
			return trimSeparators(line[len(name)+1:])
		}
		at = end
	}
	return nil
}

// AppendWithHeader appends the header block hdr to dst with the named header set to value: it drops all existing
// lines with that name, and adds a new line at the end of the block. If hdr is empty, it appends a new block with
// only that header. The caller must recompute the sizes on the control line from the result. [trace.md 2.4]
//
// All other lines are copied unchanged. CR, LF and NUL in value are replaced by spaces.
func AppendWithHeader(dst, hdr []byte, name, value string) []byte {
	if len(hdr) == 0 {
		dst = append(dst, plainStatusLine...)
		dst = appendHeader(dst, name, value)
		return append(dst, crlf...)
	}
	dst, rest := appendLinesWithout(dst, hdr, name)
	if !bytes.HasPrefix(rest, []byte(crlf)) { // the block is truncated
		noCompleteLine := len(rest) == len(hdr) // even the status line is truncated
		if len(rest) > 0 && (noCompleteLine || !hasHeaderName(rest, name)) {
			dst = append(append(dst, rest...), crlf...)
		}
		rest = []byte(crlf)
	}
	dst = appendHeader(dst, name, value)
	return append(dst, rest...)
}

// AppendReplacingHeader is like AppendWithHeader, but replaces the first line with the given name in place, and keeps
// any further lines with that name.
func AppendReplacingHeader(dst, hdr []byte, name, value string) []byte {
	for at := nextLine(hdr, 0); at > 0 && at < len(hdr); {
		end := nextLine(hdr, at)
		if end == 0 || end-at == len(crlf) {
			break
		}
		if hasHeaderName(hdr[at:end], name) {
			return append(appendHeader(append(dst, hdr[:at]...), name, value), hdr[end:]...)
		}
		at = end
	}
	return AppendWithHeader(dst, hdr, name, value)
}

// AppendWithIdentity is like AppendWithHeader, for a header that identifies the sender and so must not be forged. It
// removes every line that a lenient header parser could mistake for that header: lines with the name in a different
// case, surrounded by whitespace or wrapped for MQTT, and lines with a bare CR or LF, which many libraries treat as a
// line end. It also removes a truncated last line. [A-10]
func AppendWithIdentity(dst, hdr []byte, name, value string) []byte {
	at := nextLine(hdr, 0)
	if at == 0 || mayHaveHeaderName(hdr[:at], name) {
		dst = append(dst, plainStatusLine...)
	} else {
		dst = append(dst, hdr[:at]...)
	}
	rest := []byte(crlf)
	for at > 0 && at < len(hdr) {
		end := nextLine(hdr, at)
		if end == 0 {
			break
		}
		if end-at == len(crlf) {
			rest = hdr[at:]
			break
		}
		if !mayHaveHeaderName(hdr[at:end], name) {
			dst = append(dst, hdr[at:end]...)
		}
		at = end
	}
	return append(appendHeader(dst, name, value), rest...)
}

// HasIdentity reports whether hdr has a line that a lenient header parser could read as the named header. It is meant
// for headers that identify the sender, and so must not be forged. AppendWithIdentity removes such lines.
func HasIdentity(hdr []byte, name string) bool {
	for len(hdr) > 0 {
		end := nextLine(hdr, 0)
		if end == 0 {
			return mayHideHeader(hdr, name)
		}
		if end == len(crlf) {
			return false
		}
		line := hdr[:end-len(crlf)]
		if isHeaderLine(line, name) || (bytes.ContainsAny(line, crlf) && mayHideHeader(line, name)) {
			return true
		}
		hdr = hdr[end:]
	}
	return false
}

// mayHideHeader reports whether a malformed line may hold the named header, plain or wrapped.
func mayHideHeader(line []byte, name string) bool {
	return containsFold(line, name) || containsFold(line, header.Wrapper)
}

// containsFold reports whether text contains name, ignoring case.
func containsFold(text []byte, name string) bool {
	for ; len(text) >= len(name); text = text[1:] {
		if bytes.EqualFold(text[:len(name)], []byte(name)) {
			return true
		}
	}
	return false
}

// AppendWithoutHeader appends the header block hdr to dst, omitting all lines with the given name.
func AppendWithoutHeader(dst, hdr []byte, name string) []byte {
	dst, rest := appendLinesWithout(dst, hdr, name)
	return append(dst, rest...)
}

// AppendNoResponders appends the header block of a "no responders" response to a request on subject. NoRespondersLen
// gives the block's length. The message has no payload, but the caller must still append the CRLF that ends the
// message. [P-12]
func AppendNoResponders(dst, subject []byte) []byte {
	dst = append(dst, "NATS/1.0 503\r\nNats-Subject: "...)
	dst = append(dst, subject...)
	return append(dst, "\r\n\r\n"...)
}

// NoRespondersLen returns the length in bytes of the header block that AppendNoResponders appends for a subject of
// the given length.
func NoRespondersLen(subjectBytes int) int { return 32 + subjectBytes }

// AppendNoRespondersMsg appends a complete "no responders" message: the HMSG line, the header block and the final
// CRLF. The parameter sid identifies the requester's subscription to the reply subject. [client.md 4.4]
func AppendNoRespondersMsg(dst, subject, sid, reply []byte) []byte {
	var text [20]byte
	size := strconv.AppendInt(text[:0], int64(NoRespondersLen(len(subject))), 10)
	dst = AppendHMsg(dst, reply, sid, nil, size, size)
	dst = AppendNoResponders(dst, subject)
	return append(dst, crlf...)
}

// appendLinesWithout appends to dst the status line of hdr and all header lines that do not have the given name. The
// second result is the remainder of hdr. Normally it starts with the empty line that ends the block; if the block is
// truncated, it is the incomplete last line.
func appendLinesWithout(dst, hdr []byte, name string) (_, rest []byte) {
	at := 0
	for at < len(hdr) {
		end := nextLine(hdr, at)
		if end == 0 || (at > 0 && end-at == len(crlf)) {
			return dst, hdr[at:]
		}
		if at == 0 || !hasHeaderName(hdr[at:end], name) {
			dst = append(dst, hdr[at:end]...)
		}
		at = end
	}
	return dst, nil
}

func appendHeader(dst []byte, name, value string) []byte {
	dst = append(dst, name...)
	dst = append(dst, ": "...)
	dst = appendOneLine(dst, value)
	return append(dst, crlf...)
}

// nextLine returns the index just after the CRLF that ends the line starting at i, or 0 if the line has no CRLF.
func nextLine(b []byte, i int) int {
	// On lines of this length, bytes.IndexByte is much faster than bytes.Index.
	for at := i; ; {
		n := bytes.IndexByte(b[at:], '\n')
		if n < 0 {
			return 0
		}
		at += n + 1
		if n > 0 && b[at-len(crlf)] == '\r' {
			return at
		}
	}
}

func hasHeaderName(line []byte, name string) bool {
	return len(line) > len(name) && line[len(name)] == ':' && string(line[:len(name)]) == name
}

// mayHaveHeaderName reports whether a very lenient header parser could read line as a header with the given name. Any
// line with a bare CR or LF qualifies, because such a parser may treat that byte as a line end.
func mayHaveHeaderName(line []byte, name string) bool {
	line = line[:len(line)-len(crlf)]
	return bytes.ContainsAny(line, crlf) || isHeaderLine(line, name)
}

// isHeaderLine reports whether line is the named header, in any spelling.
func isHeaderLine(line []byte, name string) bool {
	var buf [128]byte
	return header.NameOfLine(buf[:], line).Is(name)
}

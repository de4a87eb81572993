package protocol

// This file is on the hot path of message handling.

import "bytes"

const (
	// defaultControlLine is the default of max_control_line, in bytes.
	defaultControlLine = 4096
	// linkControlLineFactor is the factor by which max_control_line is multiplied on links, whose control lines can
	// carry lists of queue groups. [client.md 1.1]
	linkControlLineFactor = 16
)

// Parser parses operations from the bytes of one connection. It buffers no input and keeps no parsing state between
// calls: the caller keeps unconsumed bytes at the front of its read buffer, and calls Next again when more bytes have
// arrived.
//
// A Parser belongs to one read loop and is not safe for concurrent use. The result slices point into the buffer
// passed to Next, or are nil.
type Parser struct {
	// The following settings are set by the caller, and may change between calls.

	// MaxControlLine is the configured max_control_line in bytes. It limits only the arguments of a line, not the
	// verb. On links the limit is 16 times this value. [P-2]
	MaxControlLine int
	// MaxConnectLine, if positive, takes the place of MaxControlLine for a client's CONNECT. On links it can only raise
	// the limit. [P-2]
	MaxConnectLine int
	// MaxPayload is the maximum size in bytes of headers plus payload. It applies to PUB and HPUB, and to messages on
	// leafnode links. A negative value means unlimited. [P-9]
	MaxPayload int64
	// HeaderAllowance is the number of header bytes in a link's message that do not count against MaxPayload. It
	// allows for headers that the sending server has added.
	HeaderAllowance int
	// Dialect is the set of operations that the peer may send.
	Dialect Dialect
	// Headers is set if the client has enabled headers, which allows it to send HPUB.
	Headers bool
	// ConnectFirst is set while the peer has not authenticated. The next operation must then be CONNECT, or INFO on a
	// leafnode link; anything else yields ErrAuthorization. The caller clears the field.
	ConnectFirst bool
	// Dedicated is set if this route is dedicated to one account, whose name is left
	// out of every control line. [route.md 7.4]
	Dedicated bool
	// UnsubOrigin is set if LS- carries the origin cluster on this route, which is the case if both sides advertised
	// the INFO key "lnocu" or "ln".
	UnsubOrigin bool
	// GatewayOrigin is set if this gateway link carries LMSG with an origin cluster, as a route does. That is the case
	// if both sides advertised the INFO key "midge_origin". [G-41]
	GatewayOrigin bool

	// Results, valid until the next call. An operation sets the fields that
	// belong to it and leaves the others as they were.

	// Subject is the subject of PUB, HPUB, SUB, OpMsg, OpHMsg, OpSubscribe and OpUnsubscribe.
	Subject []byte
	// Reply is the reply subject of PUB, HPUB, OpMsg and OpHMsg, or nil if there is none.
	Reply []byte
	// Queue is the queue group of SUB, OpSubscribe and OpUnsubscribe, or nil if there is none.
	Queue []byte
	// SID is the subscription ID of SUB and UNSUB.
	SID []byte
	// HdrLen is the size of the header block in bytes, or 0 if there is none.
	HdrLen int
	// Size is the size of header block and payload in bytes, as announced.
	Size int
	// HdrText is the header size as it appeared on the control line, or nil if there are no headers. It is forwarded
	// verbatim.
	HdrText []byte
	// SizeText is the total size as it appeared on the control line. It is forwarded verbatim. [P-3]
	SizeText []byte
	// Wire is the body of a message as it was on the wire: the header block, the payload and the final CRLF. If Next
	// returns ErrMaxPayload, Wire holds only the part of the header block that has arrived so far.
	Wire []byte
	// Rest is the tail of a message: it starts at the size arguments of the control line and ends with the final CRLF.
	// These bytes are the same in every delivery of the message. Rest is set by [Parser.Repeat].
	Rest []byte
	// Max is the maximum message count of UNSUB, or 0 if that argument is absent or not a number.
	Max int
	// HasMax is set if UNSUB came with a valid count.
	HasMax bool
	// FromLeaf is set if the verb was LS+, LS- or LMSG.
	FromLeaf bool
	// Arg is the JSON text of CONNECT and INFO, or the text of -ERR without its quotes. After an error in a line's
	// arguments, Verb is the line's verb and Arg is everything that followed it.
	Arg  []byte
	Verb string
	// Account is the account of a link operation. It is nil on leafnode links and dedicated routes.
	Account []byte
	// Origin is the origin cluster of LS+, LS- and LMSG on a route, or nil if there is none.
	Origin []byte
	// Queues lists the queue groups on the control line of a link's message. The backing array is reused.
	Queues [][]byte
	// Weight is the number of queue group members in OpSubscribe. It is at least 1 for a queue subscription, and 0
	// for a plain subscription.
	Weight int
	// Key holds the arguments of OpSubscribe and OpUnsubscribe, without the trailing weight. Links use it to match an
	// unsubscribe to its subscription. [route.md 9.3]
	Key []byte

	controlLine []byte // the control line of the last message that Next parsed
}

// ForgetInput clears the results that point into the input, so that they do not keep its memory alive.
func (p *Parser) ForgetInput() {
	clear(p.Queues[:cap(p.Queues)])
	for _, b := range [...]*[]byte{
		&p.Subject, &p.Reply, &p.Queue, &p.SID, &p.HdrText, &p.SizeText, &p.Wire, &p.Rest, &p.Arg, &p.Account, &p.Origin, &p.Key, &p.controlLine,
	} {
		*b = nil
	}
}

// Next parses one operation from the front of buf.
//
// If it returns OpNone and a nil error, the operation is incomplete, and n is the number of further bytes needed, at
// least 1. That number can be as large as the size that the peer announced, up to 999,999,999 if payloads are not
// limited, so the caller should not grow its buffer by n before the bytes have arrived.
//
// For any other operation, n is the number of bytes consumed.
//
// Every error is an *Error and is returned with OpNone; parsing cannot continue after it. An error is detected at the
// first byte that makes the input invalid, regardless of how the input was split into reads.
func (p *Parser) Next(buf []byte) (op Op, n int, err error) {
	if len(buf) == 0 {
		return OpNone, 1, nil
	}
	if p.ConnectFirst && !p.isAllowedBeforeAuth(buf[0]) {
		return OpNone, 0, ErrAuthorization
	}
	if p.Dialect != Client {
		if n := p.parseMsgFast(buf); n > 0 {
			return OpMsg, n, nil
		}
	} else if n := p.parsePubFast(buf); n > 0 {
		return OpPub, n, nil
	} else if n := p.parseHPubFast(buf); n > 0 {
		return OpHPub, n, nil
	}
	v, err := findVerb(p.verbs(), buf)
	if err != nil {
		return OpNone, 0, err
	}
	if v == nil {
		return OpNone, 1, nil
	}
	arg, n, err := p.scanControlLine(v, buf)
	if err != nil {
		return OpNone, 0, err
	}
	if n == 0 {
		return OpNone, 1, nil
	}
	return p.parseArgsAndBody(v, arg, buf, n)
}

// isAllowedBeforeAuth reports whether an operation whose first byte is c is allowed before authentication: CONNECT, or
// INFO on a leafnode link, because a leafnode may announce compression before its CONNECT. If the following bytes do
// not form a valid verb, Next returns ErrUnknownOp. [client.md 3, leafnode.md 5]
func (p *Parser) isAllowedBeforeAuth(c byte) bool {
	c |= 0x20
	return c == 'c' || (c == 'i' && p.Dialect == Leaf)
}

// controlLineLimit returns the number of argument bytes that this peer may send on a line.
func (p *Parser) controlLineLimit() int {
	limit := p.MaxControlLine
	if limit <= 0 {
		limit = defaultControlLine
	}
	if p.Dialect != Client {
		limit *= linkControlLineFactor
	}
	return limit
}

// lineLimitOf is like controlLineLimit, but also knows the limit of CONNECT.
func (p *Parser) lineLimitOf(v *verb) int {
	switch {
	case v.op != OpConnect || p.MaxConnectLine <= 0:
		return p.controlLineLimit()
	case p.Dialect == Client:
		return p.MaxConnectLine
	}
	return max(p.controlLineLimit(), p.MaxConnectLine)
}

// scanControlLine returns the arguments of the control line at the front of buf, whose verb is v. The result n is the
// length of the whole line, or 0 if the line is incomplete or invalid.
//
// The control line limit applies from the first non-blank byte after the verb to the end of the line, excluding the CR.
// Blanks before the arguments do not count against it, but are capped at twice the limit. nats-server limits neither
// these blanks nor the text after PING, PONG and +OK, because it discards such bytes as it reads them. In midge they
// stay in the read buffer, so they need a limit. [P-2]
func (p *Parser) scanControlLine(v *verb, buf []byte) (arg []byte, n int, err error) {
	start := len(v.word)
	if v.needsSeparator {
		if start == len(buf) {
			return nil, 0, nil
		}
		if !isBlank(buf[start]) {
			return nil, 0, ErrUnknownOp
		}
	}
	limit := p.lineLimitOf(v)
	first := start
	for first < len(buf) && isBlank(buf[first]) {
		first++
	}
	if first-start > 2*limit {
		return nil, 0, ErrMaxControlLine
	}
	rest := buf[first:]
	if len(rest) > limit+2 { // the limit plus CR and LF
		rest = rest[:limit+2]
	}
	end := bytes.IndexByte(rest, '\n')
	whole := end >= 0
	if !whole {
		end = len(rest)
	}
	arg = rest[:end]
	if end > 0 && arg[end-1] == '\r' {
		arg = arg[:end-1]
	}
	if len(arg) > limit {
		return nil, 0, ErrMaxControlLine
	}
	if !whole {
		return nil, 0, nil
	}
	return arg, first + end + 1, nil
}

// parseArgsAndBody parses the arguments of verb v and, for a message, its body. The parameter n is the length of the
// control line.
func (p *Parser) parseArgsAndBody(v *verb, arg, buf []byte, n int) (Op, int, error) {
	p.FromLeaf, p.controlLine = v.fromLeaf, buf[:n]
	var err error
	switch v.op {
	case OpPub, OpHPub:
		err = p.parsePubArgs(v.op, arg)
		if err == nil {
			return p.parseBody(v.op, buf, n)
		}
	case OpMsg, OpHMsg:
		err = p.parseMessageArgs(v, arg)
		if err == nil {
			return p.parseBody(v.op, buf, n)
		}
	case OpSub:
		err = p.parseSubArgs(arg)
	case OpUnsub:
		err = p.parseUnsubArgs(arg)
	case OpSubscribe:
		err = p.parseLinkSubArgs(v, arg)
	case OpUnsubscribe:
		err = p.parseLinkUnsubArgs(v, arg)
	case OpAccountSub, OpAccountUnsub:
		err = p.parseAccountArgs(arg)
	case OpConnect, OpInfo:
		p.Arg = trimSeparators(arg)
		if len(p.Arg) == 0 {
			err = ErrBadArguments
		}
	case OpErr:
		p.Arg = trimQuotes(trimSeparators(arg))
		if p.Dialect == Client {
			err = ErrClientError
		}
	}
	if err != nil {
		if err == ErrMaxPayload {
			p.Wire = buf[n:min(len(buf), n+p.HdrLen)]
		}
		p.Verb, p.Arg = v.word, arg
		return OpNone, 0, err
	}
	return v.op, n, nil
}

// parseBody parses the body of a message: the p.Size bytes that follow the control line of length n, and the CRLF that
// must follow them.
func (p *Parser) parseBody(op Op, buf []byte, n int) (Op, int, error) {
	end := n + p.Size
	if len(buf) <= end {
		return OpNone, end + 2 - len(buf), nil
	}
	if buf[end] != '\r' {
		return OpNone, 0, ErrUnknownOp
	}
	if len(buf) == end+1 {
		return OpNone, 1, nil
	}
	if buf[end+1] != '\n' {
		return OpNone, 0, ErrUnknownOp
	}
	p.Wire = buf[n : end+2 : end+2]
	return op, end + 2, nil
}

package core

// This file reads from a response what has become of its request. It is on the hot path of message handling.

import (
	"bytes"
	"slices"

	"github.com/midge-nats/midge/internal/flows/meter"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// ordinaryErrors has the codes of "not found", "wrong last msg ID" and the two of "wrong last sequence". They are
// answers like any other: that is how a client learns that a lock is held.
var ordinaryErrors = []string{`404,`, `400,"err_code":10070,`, `400,"err_code":10071,`, `400,"err_code":10164,`}

// describeResponse sets what m says, if it is the error of a service or a server, or a stream's response to a publish.
func (m *Msg) describeResponse(x *meter.Response) {
	if m.HdrLen > 0 {
		x.Outcome, x.Code = classifyHeader(m.Header())
	} else if m.Wire[0] == '{' {
		describePubAck(x, m.Wire)
	}
}

func classifyHeader(h []byte) (_ meter.Outcome, code uint16) {
	status, hasStatus := cutPrefix(h, "NATS/1.0 ")
	if hasStatus {
		code = parseCode(status)
	}
	switch {
	case code == 503:
		return meter.NoResponders, code
	case code == 429 || code >= 500:
	case bytes.Contains(h, []byte("\nNats-Service-Error")):
		code = parseCode(protocol.HeaderValue(h, "Nats-Service-Error-Code"))
	default:
		return meter.Success, 0
	}
	return classifyCode(code), code
}

func classifyCode(code uint16) meter.Outcome {
	if code/100 == 4 {
		return meter.Rejected
	}
	return meter.Failed
}

// parseCode returns the number of three digits with which text begins, or 0.
func parseCode(text []byte) (code uint16) {
	digits := text[:len(text)-len(bytes.TrimLeft(text, "0123456789"))]
	if len(digits) != 3 {
		return 0
	}
	for _, digit := range digits {
		code = 10*code + uint16(digit-'0')
	}
	return code
}

func describePubAck(x *meter.Response, body []byte) {
	const maxAckBytes = 512
	if rest, isError := cutPrefix(body, `{"error":{"code":`); isError {
		if !slices.ContainsFunc(ordinaryErrors, func(codes string) bool { return subject.HasPrefix(rest, codes) }) {
			x.Code = parseCode(rest)
			x.Outcome = classifyCode(x.Code)
		}
		if bytes.Contains(rest, []byte("maximum messages per subject")) { // that is how a job queue takes each job once
			x.Outcome = meter.Rejected
		}
		return
	}
	rest, isAck := cutPrefix(body, `{"stream":"`)
	if !isAck || len(rest) > maxAckBytes {
		return
	}
	end := max(bytes.IndexByte(rest, '"'), 0)
	if end == 0 || !bytes.Contains(rest[end:], []byte(`"seq":`)) {
		return
	}
	x.Stream = rest[:end]
	if bytes.Contains(rest[end:], []byte(`"duplicate":true`)) {
		x.Outcome = meter.Duplicate
	}
}

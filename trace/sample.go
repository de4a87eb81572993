package trace

import "bytes"

// SampledTraceparent reports whether the value of a W3C traceparent header requests tracing. The value must have four
// dash-separated parts. The last part must be two characters that parse as a signed 8-bit hexadecimal number with bit
// 0 set. As in nats-server, the other parts are not checked, a plus sign is accepted, and the flags 80 to ff are
// rejected. [T-9]
func SampledTraceparent(value []byte) bool {
	if len(value) == 0 {
		return false
	}
	// Check the last digit first: it holds the sampled bit, and rules out most values.
	if low, ok := hexDigit(value[len(value)-1]); !ok || low&1 == 0 || bytes.Count(value, dash) != 3 {
		return false
	}
	flags := value[bytes.LastIndexByte(value, '-')+1:]
	if len(flags) != 2 {
		return false
	}
	// After a sign there is only one digit, which was checked above. The sign cannot be a minus, because that would
	// have counted as a separator.
	if flags[0] == '+' {
		return true
	}
	high, ok := hexDigit(flags[0])
	return ok && high < 8
}

var dash = []byte{'-'}

func hexDigit(c byte) (byte, bool) {
	switch {
	case '0' <= c && c <= '9':
		return c - '0', true
	case 'a' <= c|0x20 && c|0x20 <= 'f':
		return c | 0x20 - 'a' + 10, true
	}
	return 0, false
}

// Sampled decides whether to trace a message for which only a traceparent header requests tracing. sampling is the
// account's sampling percentage. Values of 0 or less and of 100 or more mean that every message is traced, and the draw
// function is then not called. Otherwise draw must return a uniformly distributed number from 0 to 99.
//
// A message is traced if draw() < sampling, so the rate is exactly the percentage. In nats-server the rate is one
// percentage point higher; the specification allows either. [trace.md 2.5] [T-11]
func Sampled(sampling int, draw func() int) bool {
	if sampling <= 0 || sampling >= 100 {
		return true
	}
	return draw() < sampling
}

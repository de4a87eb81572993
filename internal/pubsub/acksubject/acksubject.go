// Package acksubject parses the subjects that acknowledge a JetStream delivery. They have two forms: [J-36] [J-110]
//
//	$JS.ACK.<stream>.<consumer>.<deliveries>.<stream seq>.<consumer seq>.<time>.<pending>
//	$JS.ACK.<domain>.<account hash>.<stream>.<consumer>.<the same numbers>[.<anything>]
//
// The package is on the hot path, and allocates nothing.
package acksubject

import (
	"bytes"
	"math"

	"github.com/midge-nats/midge/protocol"
)

// The numbers of dots in the two forms.
const (
	ShortDots   = 8
	minLongDots = 10
)

var dot = []byte(".")

// Numbers are the numbers in an ack subject.
type Numbers struct {
	Deliveries, StreamSeq, ConsumerSeq uint64
	Time                               int64 // when the message was stored, in nanoseconds since 1970
	Pending                            uint64
}

// Names returns the stream and the consumer in an ack subject, or in a filter for such subjects. Both are nil if subj
// is neither.
func Names(subj []byte) (stream, consumer []byte) {
	names, _, _ := split(subj)
	return cutToken(names)
}

// JoinedNames returns the part "<stream>.<consumer>" of subj, or nil if subj has neither form.
func JoinedNames(subj []byte) []byte {
	if names, _, hasForm := split(subj); hasForm {
		return names
	}
	return nil
}

// Parse returns the numbers in subj, and reports whether it is an ack subject.
func Parse(subj []byte) (Numbers, bool) {
	_, rest, hasForm := split(subj)
	if !hasForm {
		return Numbers{}, false
	}
	var n [5]uint64
	for i := range n {
		var ok bool
		n[i], rest, ok = cutNumber(rest)
		if !ok {
			return Numbers{}, false
		}
	}
	if n[3] > math.MaxInt64 {
		return Numbers{}, false
	}
	return Numbers{n[0], n[1], n[2], int64(n[3]), n[4]}, true
}

// split returns "<stream>.<consumer>" and what follows, and reports whether subj has the tokens of either form.
func split(subj []byte) (names, rest []byte, hasForm bool) {
	names, isAck := bytes.CutPrefix(subj, []byte(protocol.AckPrefix))
	if !isAck {
		return nil, nil, false
	}
	dots := bytes.Count(subj, dot)
	if dots >= minLongDots {
		names = skipTwoTokens(names)
	}
	rest = skipTwoTokens(names)
	if rest != nil {
		names = names[:len(names)-len(rest)-1]
	}
	return names, rest, dots == ShortDots || dots >= minLongDots
}

func skipTwoTokens(subj []byte) []byte {
	_, subj = cutToken(subj)
	_, subj = cutToken(subj)
	return subj
}

func cutToken(subj []byte) (token, rest []byte) {
	if i := bytes.IndexByte(subj, '.'); i >= 0 {
		return subj[:i], subj[i+1:]
	}
	return subj, nil
}

// cutNumber parses the first token of subj as a decimal number, and returns the tokens after it. It is faster than
// bytes.Cut and strconv.ParseUint, and each acknowledgement needs it five times.
func cutNumber(subj []byte) (n uint64, rest []byte, ok bool) {
	for i, c := range subj {
		if c == '.' {
			return n, subj[i+1:], i > 0
		}
		digit := uint64(c - '0')
		if digit > 9 || n > math.MaxUint64/10 || n*10 > math.MaxUint64-digit {
			return 0, nil, false
		}
		n = n*10 + digit
	}
	return n, nil, len(subj) > 0
}

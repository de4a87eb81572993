package drops

// This file has the fixed texts in records, and in place of a rule's position or of a name.

import (
	"fmt"
	"strings"

	"github.com/midge-nats/midge/trace"
)

// Comparison is how a Duplicate compares with the original. Headers are not compared, because a retry may have another
// traceparent.
type Comparison string

// The comparisons.
const (
	DuplicateSame         Comparison = "same"
	DuplicateOtherSubject Comparison = "other_subject"
	DuplicateOtherPayload Comparison = "other_payload"
	DuplicateOriginalGone Comparison = "original_gone"
	DuplicateUnreadable   Comparison = "unreadable"
	DuplicateNotCompared  Comparison = "not_compared"
)

var comparisonTexts = map[Comparison]string{
	DuplicateSame:         "it has the subject and payload of the original",
	DuplicateOtherSubject: "its subject differs from the original's",
	DuplicateOtherPayload: "its payload differs from the original's",
	DuplicateOriginalGone: "it was not compared with the original, which is gone",
	DuplicateUnreadable:   "it was not compared with the original, which could not be read",
	DuplicateNotCompared:  "it was not compared with the original, because too many duplicates came",
}

// Describe returns the detail for a record with this comparison.
func (c Comparison) Describe() string { return comparisonTexts[c] }

const (
	// LateAckDetail is the detail of a record with IsLateAck.
	LateAckDetail = "its acknowledgement came after that, so it is not lost"
	// OnSystemLink is the detail of a record with IsOnSystemLink.
	OnSystemLink = "the link carried only the system account"
	// WrongLastIDCause follows the stream's error in the detail of a message that has expected another last id.
	WrongLastIDCause = "its Nats-Expected-Last-Msg-Id is another"
)

// In operator mode a permission has no file and line. One of these stands in their place. [I-10]
const (
	RuleInUserJWT         = "the user's JWT"
	RuleInScope           = "the scope of the user's signing key"
	RuleInAccountDefaults = "the account's default permissions"
)

// NameResponder returns the name under which a stream responds.
func NameResponder(stream string) string { return "stream " + stream }

// JWT is a kind of JWT that permissions come from.
type JWT struct {
	NSCEdit string // the command that changes them
	IsUsers bool   // otherwise it is the account's
}

var jwts = map[string]*JWT{
	RuleInUserJWT:         {"nsc edit user NAME", true},
	RuleInScope:           {"nsc edit signing-key --sk KEY", false},
	RuleInAccountDefaults: {"nsc edit account NAME", false},
}

// FindJWT returns the JWT that rule names, or nil if it is empty or a place in a file.
func FindJWT(rule string) *JWT { return jwts[rule] }

// IsRetry reports whether x is a duplicate that is known to equal the original.
func (x *Record) IsRetry() bool { return x.Comparison == DuplicateSame }

// IsOtherMessage reports whether x is a duplicate that is known to be no retry: it shares only its id with the
// original, and is lost.
func (x *Record) IsOtherMessage() bool {
	return x.Comparison == DuplicateOtherSubject || x.Comparison == DuplicateOtherPayload
}

// SetError sets the fields that tell of a stream's error, which has the words of nats-server.
func (x *Record) SetError(description string) {
	x.ErrorKind = Classify(trace.JetStreamType, description).Kind
	if id, isQuoted := strings.CutPrefix(description, "wrong last msg ID: "); isQuoted {
		x.LastID = id
	}
}

// IsConflict reports whether a stream has refused the message because another was first: its expected last sequence or
// id did not hold. That is how a lock or an update of a key is meant to fail, and the publisher gets the error.
func (e *Entry) IsConflict() bool {
	return e.Reason == StreamRefused.String() && e.ErrorKind == wrongLast
}

// DescribeTooLarge returns the detail for a message whose header and payload have more bytes than its stream's
// max_msg_size.
func DescribeTooLarge(size, limit int) string {
	return fmt.Sprintf(tooLargeFormat, limit, size)
}

const tooLargeFormat = "message size exceeds maximum allowed: max_msg_size is %d, and it has %d bytes with its headers"

// Describe returns the gap in words.
func (g Gap) Describe() string {
	if g.IsDescribed {
		return g.Server + ": " + g.Why
	}
	return "server " + g.Server + ": " + g.Why
}

package drops

// Version 0.6.0 saves and sends some facts only as words: in the Detail of a record, in place of a rule's position or
// of a name, and at the end of an error. This file alone reads them back, so these texts must not change.

import (
	"fmt"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// The details of a Duplicate, which say how it compares with the original. Headers are not compared, because a retry
// may have another traceparent.
const (
	DuplicateSame         = "it has the subject and payload of the original"
	DuplicateOtherSubject = "its subject differs from the original's"
	DuplicateOtherPayload = "its payload differs from the original's"
	DuplicateOriginalGone = "it was not compared with the original, which is gone"
	DuplicateUnreadable   = "it was not compared with the original, which could not be read"
	DuplicateNotCompared  = "it was not compared with the original, because too many duplicates came"
)

const (
	// LateAckDetail marks a record that takes back an earlier one of MaxDeliveries, Expired or StreamLimits. [I-21]
	LateAckDetail = "its acknowledgement came after that, so it is not lost"
	// OnSystemLink is the detail of messages that were lost with a link which carried only the system account. They are
	// nearly always the servers' own.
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

// detailErrors are the errors of a stream to which a detail adds what was lacking.
var detailErrors = []knownError{
	{"resource limits exceeded for account: the account's max_store", accountStoreLimit},
	{"insufficient resources: the server's max_", sharedLimit},
	{"insufficient resources: the server's disk", diskFull},
	{"insufficient resources: the disks of", diskFull},
	{"insufficient resources: the memory of", Cause{Reason: StreamLimits, Label: "no space", remedy: "Raise the memory limit of the container."}},
	{"insufficient resources: the stream is read only", Cause{
		Reason: StreamLimits, Label: "read only", remedy: "Repair the disk of the stream's server, and restart that server. Its log has the error.",
	}},
}

// NameResponder returns the name under which a stream responds. Nothing else in a trace or a watch's result says that a
// response is a stream's.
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
func (x *Record) IsRetry() bool { return x.Detail == DuplicateSame }

// IsOtherMessage reports whether x is a duplicate that is known to be no retry: it shares only its id with the
// original, and is lost.
func (x *Record) IsOtherMessage() bool {
	return x.Detail == DuplicateOtherSubject || x.Detail == DuplicateOtherPayload
}

// RemovedBy returns the limit that has removed a message whose reason is StreamLimits or Expired.
func (x *Record) RemovedBy() api.RemovalCause { return api.RemovalCause(x.Detail) }

// IsOnSystemLink reports whether the messages were lost with a link that carried only the system account.
func (x *Record) IsOnSystemLink() bool { return x.Detail == OnSystemLink }

// IsLateAck reports whether x says that a given-up or removed message was acknowledged after all.
func (x *Record) IsLateAck() bool { return x.Detail == LateAckDetail }

// IsDrop reports whether x stands for a dropped message. The other records say that a message which is gone is not
// lost.
func (x *Record) IsDrop() bool { return !x.IsLateAck() && x.FiredSeq == 0 }

// findCause returns the meaning of the stream's error with which the detail of a refused message begins.
func (x *Record) findCause() Cause { return Classify(trace.JetStreamType, x.Detail) }

// IsConflict reports whether a stream has refused the message because another was first: its expected last sequence or
// id did not hold. That is how a lock or an update of a key is meant to fail, and the publisher gets the error.
func (e *Entry) IsConflict() bool {
	return e.Reason == StreamRefused.String() && e.findCause().isConflict
}

// DescribeTooLarge returns the detail for a message whose header and payload have more bytes than its stream's
// max_msg_size.
func DescribeTooLarge(size, limit int) string {
	return fmt.Sprintf(tooLargeFormat, limit, size)
}

const tooLargeFormat = "message size exceeds maximum allowed: max_msg_size is %d, and it has %d bytes with its headers"

// ExceededSize returns the max_msg_size for which a stream has refused the message, and whether it has.
func (x *Record) ExceededSize() (limit int, ok bool) {
	_, err := fmt.Sscanf(x.Detail, tooLargeFormat, &limit, new(int))
	return limit, err == nil
}

// QuotedID returns the id of a stream's last message if the stream's error or a record's detail quotes it, or else "".
func QuotedID(text string) string {
	id, isQuoted := strings.CutPrefix(text, "wrong last msg ID: ")
	if !isQuoted {
		return ""
	}
	return strings.TrimSuffix(id, ": "+WrongLastIDCause)
}

// Describe returns the gap in words. Server is either a name, or words such as "the cluster east".
func (g Gap) Describe() string {
	if strings.Contains(g.Server, " ") {
		return g.Server + ": " + g.Why
	}
	return "server " + g.Server + ": " + g.Why
}

// FindDeletion returns when and why a consumer was deleted, if the error for its explanation says so, or else "".
func FindDeletion(notFound *api.Error) string {
	_, deletion, _ := strings.Cut(notFound.Description, ": ")
	return deletion
}

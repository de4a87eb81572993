package drops

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// The longest texts in a record, which clients control.
const (
	// MaxSubjectBytes is the default max_control_line, so that permissions can nearly always be checked against the
	// whole subject.
	MaxSubjectBytes = protocol.DefaultControlLine
	maxNameBytes    = 64
	maxIDBytes      = 256
	maxDetailBytes  = 256
)

// IDHeader is the header that holds a message's id.
const IDHeader = "Nats-Msg-Id"

// Record is one discarded message, or several that were lost at once.
type Record struct {
	Time time.Time `json:"time"`
	// Subject is empty for messages that were lost because their connection closed.
	Subject string `json:"subject,omitempty"`
	// StoredSubject is set for a consumer's delivery. It is the message's subject in its stream, and Subject is where
	// it was sent.
	StoredSubject string `json:"stored_subject,omitempty"`
	// Mapping is set if a mapping of the account has given the message its Subject.
	Mapping *Renaming `json:"mapping,omitempty"`
	// Imported is set if a service import has brought the message into the account. The subject that it had before is
	// another account's, and is not recorded. [I-3]
	Imported bool `json:"imported,omitempty"`
	// Messages is the number of messages that were lost together, or 0 for a single message.
	Messages int64 `json:"messages,omitempty"`
	// From is the sender, To the intended receiver, as far as they are known.
	From *Party `json:"from,omitempty"`
	To   *Party `json:"to,omitempty"`

	// ID is the message's Nats-Msg-Id, which a history keeps as its ShortID. TraceID is the trace id of its
	// traceparent. [I-30]
	ID      string `json:"id,omitempty"`
	TraceID string `json:"trace_id,omitempty"`
	// Stream and Seq locate a stored message. For a duplicate, Seq is the sequence of the original.
	Stream string `json:"stream,omitempty"`
	Seq    uint64 `json:"seq,omitempty"`
	// FirstSeq is set for ConsumerDeleted and Removed if the record stands for any messages from there to Seq. Subject
	// is then a filter, or empty.
	FirstSeq uint64 `json:"first_seq,omitempty"`
	// Consumer is a consumer of Stream that has lost the message. [I-33]
	Consumer string `json:"consumer,omitempty"`
	// OriginSeq is set for a copy that Stream has discarded. It is the sequence of the original in the stream From.
	OriginSeq uint64 `json:"origin_seq,omitempty"`
	// FiredSeq is set for ScheduleFired. It is the sequence of the message that the schedule has produced.
	FiredSeq uint64 `json:"fired_seq,omitempty"`
	// RemovedBy is the cause of the removal by which the message is lost. IsJob is set if that was from a work queue.
	RemovedBy api.RemovalCause `json:"removed_by,omitempty"`
	IsJob     bool             `json:"job,omitempty"`
	// IsLateAck is set if the record takes back an earlier one: the given-up or removed message was acknowledged after
	// all. [I-21]
	IsLateAck bool `json:"late_ack,omitempty"`
	// LostIf is set for some records of Unlisted.
	LostIf Condition `json:"lost_if,omitempty"`
	// IsOnSystemLink is set if the messages were lost with a link that carried only the system account. They are nearly
	// always the servers' own.
	IsOnSystemLink bool `json:"system_link,omitempty"`
	// Comparison is set for Duplicate.
	Comparison Comparison `json:"comparison,omitempty"`
	// ErrorKind is set for some errors with which a stream refuses a message. LastID is the id of the stream's last
	// message if the error quotes it, and is kept like ID.
	ErrorKind ErrorKind `json:"error_kind,omitempty"`
	LastID    string    `json:"last_id,omitempty"`
	// MaxMsgSize is the stream's max_msg_size, if the message was refused for that.
	MaxMsgSize int `json:"max_msg_size,omitempty"`
	// IsInMemory is set if Stream has made the record, and has memory storage. It is not sent.
	IsInMemory bool `json:"-"`
	// Detail adds to the reason, for example the stream's error or the limit that removed the message.
	Detail string `json:"detail,omitempty"`
}

// Overlaps reports whether x is about one of the sequences from first to last.
func (x *Record) Overlaps(first, last uint64) bool {
	return x.Seq >= first && cmp.Or(x.FirstSeq, x.Seq) <= last
}

// RemoveDetail removes Detail and the fields that say the same, unless they are all that tells x from a drop.
func (x *Record) RemoveDetail() {
	if !x.IsLateAck {
		x.Detail = ""
		x.RemovedBy = ""
		x.Comparison = ""
		x.ErrorKind = ""
		x.LastID = ""
		x.MaxMsgSize = 0
		x.IsOnSystemLink = false
	}
}

// SetIDs sets ID and TraceID from a message's header block, which may be nil.
func (x *Record) SetIDs(header []byte) {
	x.ID, x.TraceID = string(protocol.HeaderValue(header, IDHeader)), ""
	for line := range bytes.Lines(header) {
		// Unlike Nats-Msg-Id, traceparent counts in any letter case. [T-9]
		if name, value, _ := bytes.Cut(line, []byte(":")); bytes.EqualFold(name, []byte(trace.TraceparentHeader)) {
			x.SetTraceparent(string(bytes.TrimSpace(value)))
			return
		}
	}
}

// SetTraceparent sets TraceID from the value of a traceparent header, if that is valid.
func (x *Record) SetTraceparent(value string) {
	if c, ok := trace.ParseTraceparent(value); ok {
		x.TraceID = c.TraceID.String()
	}
}

// LooksLikeResponse reports whether the subject is an inbox with one of the customary prefixes, and no consumer has
// sent to it.
func (x *Record) LooksLikeResponse() bool {
	return x.StoredSubject == "" && x.Consumer == "" && hasInboxPrefix([]byte(x.Subject))
}

// digestMark separates the beginning of a shortened id from the digest of the whole id.
const digestMark = "...sha256:"

// ShortID returns the form in which a history keeps an id. An id that is too long, or that JSON would change, becomes
// its beginning and its digest. So does one that looks like such a form. Different ids therefore have different
// results.
func ShortID(id string) string {
	if len(id) <= maxIDBytes && utf8.ValidString(id) && !strings.Contains(id, digestMark) {
		return id
	}
	sum := sha256.Sum256([]byte(id))
	return strings.ToValidUTF8(id[:min(len(id), maxIDBytes/2)], "?") + digestMark + hex.EncodeToString(sum[:])
}

// Party identifies the sender or intended receiver of a dropped message: a connection, a stream or a consumer.
type Party struct {
	Kind string `json:"kind"` // as in log lines: Client, Router, Gateway, Leafnode, Stream, Consumer
	ID   uint64 `json:"cid,omitempty"`
	Name string `json:"name,omitempty"` // truncated to 64 bytes
	User string `json:"user,omitempty"` // set only for clients; truncated to 64 bytes
	// Account is the account of a client or leafnode. A history keeps it only if it is not the record's, as after an
	// import.
	Account string `json:"acc,omitempty"`
}

// prepare shortens the texts of a record of the given account. It copies the parties, which the caller may share.
func (x *Record) prepare(account string) {
	x.Subject = truncate(x.Subject, MaxSubjectBytes)
	x.Detail = truncate(x.Detail, maxDetailBytes)
	x.ID, x.LastID = ShortID(x.ID), ShortID(x.LastID)
	x.StoredSubject = truncate(x.StoredSubject, MaxSubjectBytes)
	x.Mapping = x.Mapping.truncate(MaxSubjectBytes)
	x.From, x.To = x.From.copyFor(account), x.To.copyFor(account)
}

func (p *Party) copyFor(account string) *Party {
	if p == nil {
		return nil
	}
	c := *p
	c.Name, c.User = truncate(p.Name, maxNameBytes), truncate(p.User, maxNameBytes)
	if c.Account == account {
		c.Account = ""
	}
	return &c
}

// truncate shortens text to the given number of bytes. A shortened result is a copy, so that the long original can be
// garbage collected.
func truncate(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	return strings.Clone(text[:maxBytes])
}

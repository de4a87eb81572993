package store

import (
	"errors"
	"fmt"
)

// Errors returned by reads. A sequence is in exactly one of these states: present, never assigned or beyond the last
// sequence (ErrNotFound), removed (ErrDeleted), or damaged (ErrLost). [J-66]
var (
	// ErrNotFound means that there is no such sequence, or that no further message matches the filter.
	ErrNotFound = errors.New("message not found")
	// ErrDeleted means that the message was removed by a limit, a purge or a delete, or that its sequence was
	// skipped.
	ErrDeleted = errors.New("message was deleted")
	// ErrLost means that the message was stored but can no longer be read back.
	ErrLost = errors.New("message is damaged on disk")
	// ErrUnreadable means that a read failed for a reason that may be temporary. The message may still exist, and a
	// later read may succeed. See ReadFailure.
	ErrUnreadable = errors.New("message cannot be read at the moment")
	// ErrReplicasUnavailable means that the message is damaged on this replica, and another replica that may have it
	// does not respond. It wraps ErrLost.
	ErrReplicasUnavailable = fmt.Errorf("%w, and the other replicas do not respond", ErrLost)
)

// Errors that explain why the store refused a message. Their texts are the descriptions of JetStream API error 10077.
// [J-22]
var (
	// ErrMaxMsgs means that the stream has reached max_msgs and its discard policy is "new".
	ErrMaxMsgs = errors.New("maximum messages exceeded")
	// ErrMaxBytes means that storing the message would exceed max_bytes.
	ErrMaxBytes = errors.New("maximum bytes exceeded")
	// ErrMaxMsgsPerSubject means that the subject has reached max_msgs_per_subject and the stream has
	// discard_new_per_subject set.
	ErrMaxMsgsPerSubject = errors.New("maximum messages per subject exceeded")
	// ErrTooLarge means that the record is larger than MaxRecordBytes.
	ErrTooLarge = errors.New("message too large")
	// ErrSequence means that a sequence chosen by the caller is not above the stream's last sequence.
	ErrSequence = errors.New("sequence is not above the last sequence")
)

// Errors about the condition of the store.
var (
	// ErrFull means that the disk is full, or that the system has run out of another resource, such as file
	// descriptors; the wrapped error says which. Nothing was changed, and the operation can be retried. [J-70]
	ErrFull = errors.New("the system has run out of a resource that the store needs")
	// ErrUncommitted means that the operation must wait until Raft has committed all proposed entries.
	ErrUncommitted = errors.New("the stream has uncommitted changes")
	// ErrFailed means that a write or sync has failed. The stream is read-only until it is reopened. [J-70]
	ErrFailed = errors.New("stream store is read only after a write error")
	// ErrClosed means that the store is closed.
	ErrClosed = errors.New("stream store is closed")
	// ErrKey means that the data is encrypted and none of the configured keys decrypts it. [J-127]
	ErrKey = errors.New("encryption key does not match the stream")
	// ErrMeta means that neither the current nor the previous version of a metadata file can be read. The stream or
	// consumer must stay offline, and nothing may be deleted because of this error. [J-68]
	ErrMeta = errors.New("metadata is damaged")
	// ErrConsumer means that there is no such consumer.
	ErrConsumer = errors.New("consumer not found")
)

// ReadFailure maps the error of a read to the error that a client should get: ErrLost or ErrUnreadable. It returns
// nil if the read succeeded or only found that there is no such message. [J-66]
func ReadFailure(err error) error {
	switch {
	case err == nil, errors.Is(err, ErrNotFound), errors.Is(err, ErrDeleted):
		return nil
	case errors.Is(err, ErrLost):
		return ErrLost
	}
	return ErrUnreadable
}

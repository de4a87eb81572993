package store

import (
	"errors"
	"fmt"
)

// The errors of a read. A sequence is in exactly one of these states: present, never assigned or beyond the
// last (ErrNotFound), removed (ErrDeleted), or damaged (ErrLost). [J-66]
var (
	// ErrNotFound: no such sequence, or nothing (more) matches the filter.
	ErrNotFound = errors.New("message not found")
	// ErrDeleted: the message was removed by a limit, a purge or a delete, or
	// its sequence was skipped.
	ErrDeleted = errors.New("message was deleted")
	// ErrLost: the message was stored and cannot be read back any more.
	ErrLost = errors.New("message is damaged on disk")
	// ErrUnreadable: the message may be there, and a later read may work. See ReadFailure.
	ErrUnreadable = errors.New("message cannot be read at the moment")
	// ErrReplicasUnavailable is an ErrLost on one replica, while another replica that may have the message does not
	// respond.
	ErrReplicasUnavailable = fmt.Errorf("%w, and other copies of it do not answer", ErrLost)
)

// Why a message is refused. The texts are those of the 10077 error. [J-22]
var (
	// ErrMaxMsgs: the stream holds max_msgs and discards new ones.
	ErrMaxMsgs = errors.New("maximum messages exceeded")
	// ErrMaxBytes: the message does not fit into max_bytes.
	ErrMaxBytes = errors.New("maximum bytes exceeded")
	// ErrMaxMsgsPerSubject: the subject holds max_msgs_per_subject and new
	// ones are discarded per subject.
	ErrMaxMsgsPerSubject = errors.New("maximum messages per subject exceeded")
	// ErrTooLarge: the record is above MaxRecordBytes.
	ErrTooLarge = errors.New("message too large")
	// ErrSequence: an explicit sequence is not above the last one.
	ErrSequence = errors.New("sequence is not above the last sequence")
)

// Operating errors.
var (
	// ErrFull: the disk is full, or the system has run out of another resource, such as file descriptors;
	// the wrapped error says which. Nothing was changed and the next call tries again. [J-70]
	ErrFull = errors.New("the system has run out of what storing takes")
	// ErrUncommitted means that the operation must wait until all proposed entries are committed.
	ErrUncommitted = errors.New("the stream has uncommitted changes")
	// ErrAhead is the former name of ErrUncommitted.
	//
	// Deprecated: Use ErrUncommitted.
	ErrAhead = ErrUncommitted
	// ErrFailed: a write or sync has failed; the stream is read only until it
	// is opened again. [J-70]
	ErrFailed = errors.New("stream store is read only after a write error")
	// ErrClosed: the store is closed.
	ErrClosed = errors.New("stream store is closed")
	// ErrKey: the data is encrypted and none of the keys fits. [J-127]
	ErrKey = errors.New("encryption key does not match the stream")
	// ErrMeta: no generation of a metadata file can be read. The asset must stay offline; nothing may be
	// deleted because of this error. [J-68]
	ErrMeta = errors.New("metadata is damaged")
	// ErrConsumer: no such consumer.
	ErrConsumer = errors.New("consumer not found")
)

// ReadFailure returns the error that a client gets for a failed read: ErrLost or ErrUnreadable. It returns
// nil if the read has succeeded or has shown that there is no such message. [J-66]
func ReadFailure(err error) error {
	switch {
	case err == nil, errors.Is(err, ErrNotFound), errors.Is(err, ErrDeleted):
		return nil
	case errors.Is(err, ErrLost):
		return ErrLost
	}
	return ErrUnreadable
}

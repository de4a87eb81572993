package api

import (
	"cmp"
	"slices"
	"time"
)

// The names, after the API's prefix, of the requests about failed messages. The stream and the consumer follow. [J-184]
const (
	FailedPrefix = "CONSUMER.FAILED."
	RetryPrefix  = "CONSUMER.RETRY."
)

// MaxBatchMessages is the most messages that one RetryRequest acts on.
const MaxBatchMessages = 100_000

// SeqRange is the first and the last of some stream sequences.
type SeqRange [2]uint64

// MaxRangeBytes is the most that a SeqRange takes in a JSON list.
const MaxRangeBytes = 44

// MergeRanges sorts ranges, and returns them without overlaps.
func MergeRanges(ranges []SeqRange) (merged []SeqRange) {
	slices.SortFunc(ranges, func(a, b SeqRange) int { return cmp.Compare(a[0], b[0]) })
	for _, r := range ranges {
		if n := len(merged); n > 0 && r[0] <= merged[n-1][1] {
			merged[n-1][1] = max(merged[n-1][1], r[1])
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

// FailedRequest is the body of CONSUMER.FAILED. It may be empty.
type FailedRequest struct {
	From  uint64 `json:"from,omitempty"`  // the lowest sequence to list
	Limit int    `json:"limit,omitempty"` // 100 if it is 0; a response may have fewer
	// Batch asks for the Progress of a retry, instead of a list.
	Batch *RetryBatch `json:"batch,omitempty"`
}

// FailedCounts counts the messages that a consumer has given up or terminated, and that nobody has acknowledged or
// dismissed since.
type FailedCounts struct {
	Total         uint64 `json:"total"` // the sum of the next three
	MaxDeliveries uint64 `json:"max_deliveries,omitempty"`
	Terminated    uint64 `json:"terminated,omitempty"`
	Unlisted      uint64 `json:"unlisted,omitempty"` // the oldest, past the limit of the list
	Retrying      uint64 `json:"retrying,omitempty"` // those of them that are being retried
	// IsPartial is set if others may have failed without being counted, under a server that has kept no list.
	IsPartial bool `json:"partial,omitempty"`
}

// FailedResponse is the response to CONSUMER.FAILED.
type FailedResponse struct {
	Response
	FailedCounts
	Failed []FailedMessage `json:"failed,omitempty"` // in the order of the stream
	// Next is the From of the request for the next page, or 0.
	Next uint64 `json:"next,omitempty"`
	// UnknownUpTo is the last sequence to which IsPartial refers.
	UnknownUpTo uint64 `json:"unknown_up_to,omitempty"`
	// Redacted is set if subjects and ids are left out, because the request had no permit. [I-3]
	Redacted bool           `json:"redacted,omitempty"`
	Progress *RetryProgress `json:"progress,omitempty"`
}

// IsRedacted reports whether a permit would add something.
func (r *FailedResponse) IsRedacted() bool { return r.Redacted }

// FailedMessage is a message that a consumer has given up or terminated.
type FailedMessage struct {
	Seq        uint64        `json:"seq"`
	Cause      DeliveryState `json:"cause"` // StateMaxDeliveries or StateTerminated
	Deliveries uint64        `json:"deliveries,omitempty"`
	Retrying   bool          `json:"retrying,omitempty"`
	// Stored is set if the stream still has the message. Only then are the other members known.
	Stored  bool      `json:"stored"`
	Time    time.Time `json:"time,omitzero"` // when it was stored
	Subject string    `json:"subject,omitempty"`
	ID      string    `json:"id,omitempty"`
	// Truncated is set if the end of Subject or ID was cut off, so that the response fits.
	Truncated bool `json:"truncated,omitempty"`
}

// RetryRequest is the body of CONSUMER.RETRY. It needs either All or Ranges.
type RetryRequest struct {
	All    bool       `json:"all,omitempty"`
	Ranges []SeqRange `json:"ranges,omitempty"`
	From   uint64     `json:"from,omitempty"` // leaves out lower sequences
	// Dismiss takes the messages off the list, instead of delivering them.
	Dismiss bool `json:"dismiss,omitempty"`
	// MaxRanges limits the ranges of the Batch, so that a request can carry it.
	MaxRanges int `json:"max_ranges,omitempty"`
}

// RetryResult is what one RetryRequest has done.
type RetryResult struct {
	Retried   uint64 `json:"retried"` // with those that were being retried already
	NotStored uint64 `json:"not_stored"`
	Dismissed uint64 `json:"dismissed,omitempty"`
	Unlisted  uint64 `json:"unlisted,omitempty"` // those that All has left out; see FailedCounts
	// Next is the From with which to repeat the request for the remaining messages, or 0.
	Next  uint64     `json:"next,omitempty"`
	Batch RetryBatch `json:"batch"`
}

// RetryResponse is the response to CONSUMER.RETRY.
type RetryResponse struct {
	Response
	RetryResult
}

// RetryBatch names the failed messages that a RetryRequest has selected.
type RetryBatch struct {
	Ranges        []SeqRange `json:"ranges"`
	Created       time.Time  `json:"created"` // of the consumer
	ForgottenUpTo uint64     `json:"forgotten_up_to,omitempty"`
}

// RetryProgress says what has become of the messages of a RetryBatch.
type RetryProgress struct {
	Acknowledged uint64 `json:"acknowledged"`
	Failed       uint64 `json:"failed"` // again, or dismissed
	Open         uint64 `json:"open"`
	NotStored    uint64 `json:"not_stored"`
}

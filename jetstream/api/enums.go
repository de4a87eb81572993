package api

import (
	"encoding/json"
	"fmt"
	"slices"
)

// Retention is a stream's retention policy, which determines whether messages are removed only by limits or also once
// they are consumed. [jetstream-api.md 8.7]
type Retention string

// The retention policies.
const (
	LimitsRetention    Retention = "limits"
	InterestRetention  Retention = "interest"
	WorkQueueRetention Retention = "workqueue"
)

// Discard determines what a stream does when it reaches a limit: remove old messages or reject the new message.
type Discard string

// The discard policies.
const (
	DiscardOld Discard = "old"
	DiscardNew Discard = "new"
)

// Storage is the type of storage that a stream keeps its messages in.
type Storage string

// The storage types.
const (
	FileStorage   Storage = "file"
	MemoryStorage Storage = "memory"
)

// Compression is the algorithm that a file store uses to compress messages.
type Compression string

// The compression algorithms.
const (
	NoCompression Compression = "none"
	S2Compression Compression = "s2"
)

// PersistMode determines whether a publish may be acknowledged before the message is persisted.
type PersistMode string

// The persist modes.
const (
	DefaultPersist PersistMode = "" // empty, so that it is omitted from JSON
	AsyncPersist   PersistMode = "async"
	defaultPersist PersistMode = "default" // accepted in JSON as an alias of DefaultPersist
)

// DeliverPolicy determines at which message of the stream a consumer starts. [jetstream-consumers.md 6]
type DeliverPolicy string

// The deliver policies.
const (
	DeliverAll             DeliverPolicy = "all"
	DeliverLast            DeliverPolicy = "last"
	DeliverNew             DeliverPolicy = "new"
	DeliverByStartSequence DeliverPolicy = "by_start_sequence"
	DeliverByStartTime     DeliverPolicy = "by_start_time"
	DeliverLastPerSubject  DeliverPolicy = "last_per_subject"
	deliverUndefined       DeliverPolicy = "undefined" // accepted in JSON as an alias of DeliverAll
)

// AckPolicy determines how a consumer's messages must be acknowledged.
type AckPolicy string

// The ack policies.
const (
	AckNone        AckPolicy = "none"
	AckAll         AckPolicy = "all"
	AckExplicit    AckPolicy = "explicit"
	AckFlowControl AckPolicy = "flow_control"
)

// ReplayPolicy determines whether stored messages are delivered as fast as possible or at their original pace.
type ReplayPolicy string

// The replay policies.
const (
	ReplayInstant  ReplayPolicy = "instant"
	ReplayOriginal ReplayPolicy = "original"
)

// PriorityPolicy determines which pull requests of a priority group are served. [jetstream-consumers.md 10]
type PriorityPolicy string

// The priority policies.
const (
	PriorityNone        PriorityPolicy = "" // empty, so that it is omitted from JSON
	PriorityOverflow    PriorityPolicy = "overflow"
	PriorityPinned      PriorityPolicy = "pinned_client"
	PriorityPrioritized PriorityPolicy = "prioritized"
	priorityNone        PriorityPolicy = "none" // accepted in JSON as an alias of PriorityNone
)

// Action specifies whether a ConsumerRequest may create a consumer, update one, or do either.
// [jetstream-consumers.md 4]
type Action string

// The actions of a ConsumerRequest.
const (
	CreateOrUpdate Action = ""
	CreateOnly     Action = "create"
	UpdateOnly     Action = "update"
)

// decodeEnum decodes a JSON string that must be one of the allowed values. JSON null is an error, even if "" is
// allowed.
func decodeEnum[T ~string](b []byte, to *T, allowed ...T) error {
	if n := len(b); n >= 2 && b[0] == '"' && b[n-1] == '"' { // only a value with escapes needs the decoder
		if i := slices.IndexFunc(allowed, func(v T) bool { return string(v) == string(b[1:n-1]) }); i >= 0 {
			*to = allowed[i]
			return nil
		}
	}
	var s *string
	if err := json.Unmarshal(b, &s); err == nil && s != nil && slices.Contains(allowed, T(*s)) {
		*to = T(*s)
		return nil
	}
	return fmt.Errorf("can not unmarshal %q", b)
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *Retention) UnmarshalJSON(b []byte) error {
	return decodeEnum(b, v, LimitsRetention, InterestRetention, WorkQueueRetention)
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *Discard) UnmarshalJSON(b []byte) error { return decodeEnum(b, v, DiscardOld, DiscardNew) }

// UnmarshalJSON implements json.Unmarshaler.
func (v *Storage) UnmarshalJSON(b []byte) error {
	return decodeEnum(b, v, FileStorage, MemoryStorage)
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *Compression) UnmarshalJSON(b []byte) error {
	if decodeEnum(b, v, NoCompression, S2Compression) != nil {
		return fmt.Errorf("unknown compression algorithm")
	}
	return nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *PersistMode) UnmarshalJSON(b []byte) error {
	err := decodeEnum(b, v, DefaultPersist, defaultPersist, AsyncPersist)
	if *v == defaultPersist {
		*v = DefaultPersist
	}
	return err
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *DeliverPolicy) UnmarshalJSON(b []byte) error {
	err := decodeEnum(b, v, DeliverAll, DeliverLast, DeliverNew, DeliverByStartSequence, DeliverByStartTime, DeliverLastPerSubject, deliverUndefined)
	if *v == deliverUndefined {
		*v = DeliverAll
	}
	return err
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *AckPolicy) UnmarshalJSON(b []byte) error {
	return decodeEnum(b, v, AckNone, AckAll, AckExplicit, AckFlowControl)
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *ReplayPolicy) UnmarshalJSON(b []byte) error {
	return decodeEnum(b, v, ReplayInstant, ReplayOriginal)
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *PriorityPolicy) UnmarshalJSON(b []byte) error {
	err := decodeEnum(b, v, priorityNone, PriorityOverflow, PriorityPinned, PriorityPrioritized)
	if *v == priorityNone {
		*v = PriorityNone
	}
	return err
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *Action) UnmarshalJSON(b []byte) error {
	if decodeEnum(b, v, CreateOrUpdate, CreateOnly, UpdateOnly) != nil {
		return fmt.Errorf("unknown consumer action: %s", b)
	}
	return nil
}

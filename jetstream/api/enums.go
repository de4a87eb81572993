package api

import (
	"encoding/json"
	"fmt"
	"slices"
)

// Retention is what removes messages besides limits. [jetstream-api.md 8.7]
type Retention string

// The retention policies.
const (
	LimitsRetention    Retention = "limits"
	InterestRetention  Retention = "interest"
	WorkQueueRetention Retention = "workqueue"
)

// Discard is what is dropped at a limit: old messages or the new one.
type Discard string

// The discard policies.
const (
	DiscardOld Discard = "old"
	DiscardNew Discard = "new"
)

// Storage is where messages are kept.
type Storage string

// The storage types.
const (
	FileStorage   Storage = "file"
	MemoryStorage Storage = "memory"
)

// Compression is how a file store compresses messages.
type Compression string

// The compressions.
const (
	NoCompression Compression = "none"
	S2Compression Compression = "s2"
)

// PersistMode is when a publish is acknowledged.
type PersistMode string

// The persist modes.
const (
	DefaultPersist PersistMode = "" // so that it is not shown
	AsyncPersist   PersistMode = "async"
	defaultPersist PersistMode = "default"
)

// DeliverPolicy is where a consumer begins. [jetstream-consumers.md 6]
type DeliverPolicy string

// The deliver policies.
const (
	DeliverAll             DeliverPolicy = "all"
	DeliverLast            DeliverPolicy = "last"
	DeliverNew             DeliverPolicy = "new"
	DeliverByStartSequence DeliverPolicy = "by_start_sequence"
	DeliverByStartTime     DeliverPolicy = "by_start_time"
	DeliverLastPerSubject  DeliverPolicy = "last_per_subject"
	deliverUndefined       DeliverPolicy = "undefined"
)

// AckPolicy is which messages a consumer wants acknowledged.
type AckPolicy string

// The ack policies.
const (
	AckNone        AckPolicy = "none"
	AckAll         AckPolicy = "all"
	AckExplicit    AckPolicy = "explicit"
	AckFlowControl AckPolicy = "flow_control"
)

// ReplayPolicy is how fast stored messages are delivered.
type ReplayPolicy string

// The replay policies.
const (
	ReplayInstant  ReplayPolicy = "instant"
	ReplayOriginal ReplayPolicy = "original"
)

// PriorityPolicy is which of the pulls of a group is served. [jetstream-consumers.md
// 10]
type PriorityPolicy string

// The priority policies.
const (
	PriorityNone        PriorityPolicy = "" // so that it is not shown
	PriorityOverflow    PriorityPolicy = "overflow"
	PriorityPinned      PriorityPolicy = "pinned_client"
	PriorityPrioritized PriorityPolicy = "prioritized"
	priorityNone        PriorityPolicy = "none"
)

// Action is what a consumer request may do. [jetstream-consumers.md 4]
type Action string

// The actions.
const (
	CreateOrUpdate Action = ""
	CreateOnly     Action = "create"
	UpdateOnly     Action = "update"
)

// decodeEnum decodes one of the allowed strings. It refuses null, even where "" is allowed.
func decodeEnum[T ~string](b []byte, to *T, allowed ...T) error {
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

package api

import "time"

// StreamConfig is the configuration of a stream. Durations are in nanoseconds and sizes in bytes; -1 means unlimited.
// [jetstream-api.md 5.1]
type StreamConfig struct {
	Name                   string               `json:"name"`
	Description            string               `json:"description,omitempty"`
	Subjects               []string             `json:"subjects,omitempty"`
	Retention              Retention            `json:"retention"`
	MaxConsumers           int                  `json:"max_consumers"`
	MaxMsgs                int64                `json:"max_msgs"`
	MaxBytes               int64                `json:"max_bytes"`
	MaxAge                 time.Duration        `json:"max_age"`
	MaxMsgsPerSubject      int64                `json:"max_msgs_per_subject"`
	MaxMsgSize             int32                `json:"max_msg_size,omitempty"`
	Discard                Discard              `json:"discard"`
	Storage                Storage              `json:"storage"`
	Replicas               int                  `json:"num_replicas"`
	NoAck                  bool                 `json:"no_ack,omitempty"`
	Duplicates             time.Duration        `json:"duplicate_window,omitempty"` // how long message IDs are remembered to detect duplicates
	Placement              *Placement           `json:"placement,omitempty"`
	Mirror                 *StreamSource        `json:"mirror,omitempty"`
	Sources                []*StreamSource      `json:"sources,omitempty"`
	Compression            Compression          `json:"compression"`
	FirstSeq               uint64               `json:"first_seq,omitempty"`
	SubjectTransform       *SubjectTransform    `json:"subject_transform,omitempty"`
	RePublish              *RePublish           `json:"republish,omitempty"`
	AllowDirect            bool                 `json:"allow_direct"`
	MirrorDirect           bool                 `json:"mirror_direct"` // a mirror also serves direct gets for its origin
	DiscardNewPerSubject   bool                 `json:"discard_new_per_subject,omitempty"`
	Sealed                 bool                 `json:"sealed"`
	DenyDelete             bool                 `json:"deny_delete"`
	DenyPurge              bool                 `json:"deny_purge"`
	AllowRollup            bool                 `json:"allow_rollup_hdrs"`
	ConsumerLimits         StreamConsumerLimits `json:"consumer_limits"`
	AllowMsgTTL            bool                 `json:"allow_msg_ttl"`
	SubjectDeleteMarkerTTL time.Duration        `json:"subject_delete_marker_ttl,omitempty"`
	AllowMsgCounter        bool                 `json:"allow_msg_counter,omitempty"`
	AllowAtomicPublish     bool                 `json:"allow_atomic,omitempty"`
	AllowBatchPublish      bool                 `json:"allow_batched,omitempty"`
	AllowMsgSchedules      bool                 `json:"allow_msg_schedules,omitempty"`
	PersistMode            PersistMode          `json:"persist_mode,omitempty"`
	Metadata               map[string]string    `json:"metadata,omitempty"`
}

// StreamRequest is the body of a request to create or update a stream.
type StreamRequest struct {
	StreamConfig
	Pedantic bool `json:"pedantic,omitempty"` // reject values that would otherwise be corrected
}

// Placement restricts which servers may host a stream's replicas. A standalone server stores the placement but
// ignores it.
type Placement struct {
	Cluster   string   `json:"cluster,omitempty"`
	Tags      []string `json:"tags,omitempty"`
	Preferred string   `json:"preferred,omitempty"` // preferred leader; not allowed in a stream configuration
}

// StreamSource is the configuration of a mirror or source: the origin stream, and which of its messages to read.
// [jetstream-api.md 9]
type StreamSource struct {
	Name              string             `json:"name"`
	OptStartSeq       uint64             `json:"opt_start_seq,omitempty"`
	OptStartTime      *time.Time         `json:"opt_start_time,omitempty"`
	FilterSubject     string             `json:"filter_subject,omitempty"`
	SubjectTransforms []SubjectTransform `json:"subject_transforms,omitempty"`
	External          *ExternalStream    `json:"external,omitempty"`
	Consumer          *SourceConsumer    `json:"consumer,omitempty"`
}

// SourceConsumer names a durable consumer that a source reads from.
type SourceConsumer struct {
	Name           string `json:"name,omitempty"`
	DeliverSubject string `json:"deliver_subject,omitempty"`
}

// ExternalStream holds the subject prefixes for reaching a stream in another account or domain.
type ExternalStream struct {
	APIPrefix     string `json:"api"`
	DeliverPrefix string `json:"deliver"`
}

// SubjectTransform rewrites subjects that match Source according to Destination.
type SubjectTransform struct {
	Source      string `json:"src"`
	Destination string `json:"dest"`
}

// RePublish configures a stream to publish each stored message again, on another subject. [jetstream-api.md 8.13]
type RePublish struct {
	Source      string `json:"src,omitempty"`
	Destination string `json:"dest"`
	HeadersOnly bool   `json:"headers_only,omitempty"`
}

// StreamConsumerLimits holds upper limits for the settings of a stream's consumers. The limits also serve as
// defaults.
type StreamConsumerLimits struct {
	InactiveThreshold time.Duration `json:"inactive_threshold,omitempty"`
	MaxAckPending     int           `json:"max_ack_pending,omitempty"`
}

// setDefaultDuplicateWindow sets the default duplicate window: two minutes, or the server's limit or max_age if one of
// those is shorter.
func setDefaultDuplicateWindow(c *StreamConfig, env *StreamEnv) *Error {
	c.Duplicates = 2 * time.Minute
	for _, l := range []struct {
		most time.Duration
		why  string
	}{
		{env.MaxDuplicate, "duplicate window limits are higher than current limits"},
		{c.MaxAge, "duplicate window cannot be bigger than max age"},
	} {
		if l.most <= 0 || l.most >= c.Duplicates {
			continue
		}
		if env.pedantic {
			return ErrPedantic.With(l.why)
		}
		c.Duplicates = l.most
	}
	return nil
}

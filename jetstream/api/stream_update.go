package api

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// CheckUpdate returns an error if a stream's configuration may not be changed from old to next. Both configurations
// must have passed Prepare. [J-12] [jetstream-api.md 5.4]
func CheckUpdate(old, next *StreamConfig) *Error {
	const prefix = "stream configuration update can not "
	switch {
	case next.Storage != old.Storage:
		return errInvalid(prefix + "change storage type")
	case next.Retention != old.Retention && (next.Retention == WorkQueueRetention || old.Retention == WorkQueueRetention):
		return errInvalid(prefix + "change retention policy to/from workqueue")
	case old.Sealed && !next.Sealed:
		return errInvalid(prefix + "unseal a sealed stream")
	case old.DenyDelete && !next.DenyDelete:
		return errInvalid(prefix + "cancel deny message deletes")
	case old.DenyPurge && !next.DenyPurge:
		return errInvalid(prefix + "cancel deny purge")
	case next.Mirror != nil && !equalAsJSON(old.Mirror, next.Mirror):
		return ErrStreamMirrorNotUpdatable
	// A mirror that became an ordinary stream keeps the flag, and clients send back the configuration that they have
	// read.
	case next.MirrorDirect && next.Mirror == nil && !old.MirrorDirect && old.Mirror == nil:
		return errInvalid("stream has no mirror but does have mirror direct")
	case old.AllowMsgTTL && !next.AllowMsgTTL:
		return errInvalid("message TTL status can not be disabled")
	case old.AllowMsgCounter != next.AllowMsgCounter:
		return errInvalid(prefix + "change message counter setting")
	case old.AllowMsgSchedules && !next.AllowMsgSchedules:
		return errInvalid("message schedules can not be disabled")
	case old.PersistMode != next.PersistMode:
		return errInvalid(prefix + "change persist mode")
	}
	return nil
}

// Seal applies the settings that sealing a stream implies.
func (c *StreamConfig) Seal() {
	c.MaxAge, c.Discard = 0, DiscardNew
	c.DenyDelete = true
	c.DenyPurge = true
	c.AllowRollup = false
}

// Equal reports whether two configurations are the same, ignoring the metadata keys that servers add.
func (c *StreamConfig) Equal(o *StreamConfig) bool {
	a, b := *c, *o
	a.Metadata, b.Metadata = userMetadata(a.Metadata), userMetadata(b.Metadata)
	return equalAsJSON(a, b)
}

// Equal reports whether two configurations are the same, ignoring the metadata keys that servers add.
func (c *ConsumerConfig) Equal(o *ConsumerConfig) bool {
	a, b := *c, *o
	a.Metadata, b.Metadata = userMetadata(a.Metadata), userMetadata(b.Metadata)
	return equalAsJSON(a, b)
}

// equalAsJSON reports whether two values have the same JSON encoding. Comparing the encodings makes an empty list
// equal to a missing list, and a time equal to the same time read back from storage.
func equalAsJSON(a, b any) bool {
	x, errA := json.Marshal(a)
	y, errB := json.Marshal(b)
	return errA == nil && errB == nil && bytes.Equal(x, y)
}

// The metadata keys that servers add to stream and consumer configurations. [jetstream-api.md 5.5]
const (
	metadataKeyLevel         = "_nats.level"
	metadataKeyRequiredLevel = "_nats.req.level"
	metadataKeyVersion       = "_nats.ver"
)

// userMetadata returns a copy of m without the keys that servers add, or nil if no keys remain.
func userMetadata(m map[string]string) map[string]string {
	var out map[string]string
	for k, v := range m {
		if k == metadataKeyLevel || k == metadataKeyRequiredLevel || k == metadataKeyVersion {
			continue
		}
		if out == nil {
			out = make(map[string]string)
		}
		out[k] = v
	}
	return out
}

// withRequiredAPILevel returns a copy of the user's metadata in m, with level added as the required API level.
func withRequiredAPILevel(m map[string]string, level int) map[string]string {
	out := userMetadata(m)
	if out == nil {
		out = make(map[string]string, 1)
	}
	out[metadataKeyRequiredLevel] = strconv.Itoa(level)
	return out
}

// withServerVersion returns a copy of m with this server's version and API level added, for use in responses.
func withServerVersion(m map[string]string) map[string]string {
	out := maps.Clone(m)
	if out == nil {
		out = make(map[string]string, 2)
	}
	out[metadataKeyLevel], out[metadataKeyVersion] = strconv.Itoa(Level), Version
	return out
}

// Stamp records in the metadata the minimum API level that the stream's features require. [J-16]
func (c *StreamConfig) Stamp() {
	level := 0
	if c.AllowMsgTTL || c.SubjectDeleteMarkerTTL > 0 {
		level = 1
	}
	if c.AllowMsgCounter || c.AllowAtomicPublish || c.AllowMsgSchedules || c.PersistMode == AsyncPersist {
		level = 2
	}
	if c.AllowBatchPublish {
		level = 4
	}
	c.Metadata = withRequiredAPILevel(c.Metadata, level)
}

// Shown returns a copy of the configuration for create, update and info responses. Its metadata includes this
// server's version and API level.
func (c *StreamConfig) Shown() *StreamConfig {
	n := *c
	n.Metadata = withServerVersion(c.Metadata)
	return &n
}

// Stamp records in the metadata the minimum API level that the consumer's features require.
func (c *ConsumerConfig) Stamp() {
	level := 0
	usesPause := c.PauseUntil != nil && !c.PauseUntil.IsZero()
	usesPriorities := len(c.PriorityGroups) > 0 || c.PriorityPolicy != PriorityNone
	if usesPause || usesPriorities {
		level = 1
	}
	if c.AckPolicy == AckFlowControl {
		level = 4
	}
	c.Metadata = withRequiredAPILevel(c.Metadata, level)
}

// Shown returns a copy of the configuration for create and info responses. Its metadata includes this server's
// version and API level.
func (c *ConsumerConfig) Shown() *ConsumerConfig {
	n := *c
	n.Metadata = withServerVersion(c.Metadata)
	return &n
}

// RequiredLevel returns the minimum API level that is recorded in the metadata of a stream or consumer, or 0 if there
// is none.
func RequiredLevel(m map[string]string) int {
	n, err := strconv.Atoi(m[metadataKeyRequiredLevel])
	if err != nil {
		return 0
	}
	return n
}

// Captures reports whether the stream has a subject that overlaps the given subject filter. An empty filter matches
// every stream.
func (c *StreamConfig) Captures(filter string) bool {
	if filter == "" {
		return true
	}
	return slices.ContainsFunc(c.Subjects, func(s string) bool { return subject.Overlaps(s, filter) })
}

// Overlap reports whether two streams would capture the same message.
func (c *StreamConfig) Overlap(o *StreamConfig) bool {
	return slices.ContainsFunc(c.Subjects, o.Captures)
}

// HasPathSeparator reports whether a name contains a slash or a backslash. Request handlers check this before they
// validate the name in other ways.
func HasPathSeparator(name string) bool { return strings.ContainsAny(name, `\/`) }

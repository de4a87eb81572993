package api

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// The maximum sizes of names, descriptions and metadata, in bytes, and the maximum replica count.
const (
	maxNameLen        = 255
	maxDescriptionLen = 4096
	maxMetadataBytes  = 128 << 10
	MaxReplicas       = 5
)

// StreamEnv holds the server and account settings that are needed to validate a stream configuration.
type StreamEnv struct {
	Account      AccountLimits
	MaxDuplicate time.Duration // the server's limit on the duplicate window, or 0 for the default
	MaxPayload   int64
	MaxSubject   int // maximum subject length in bytes; 0 disables the check, as for a stored configuration
	// Origin returns the configuration of the named stream in the same account, or nil if there is no such stream.
	Origin func(name string) *StreamConfig

	pedantic bool // reject values that would otherwise be corrected silently
}

// errInvalid returns ErrStreamInvalidConfig (err_code 10052) with a formatted description.
func errInvalid(format string, args ...any) *Error {
	return ErrStreamInvalidConfig.With(fmt.Sprintf(format, args...))
}

// streamCheck is one step in the validation of a stream configuration. Validation stops at the first error.
type streamCheck func(c *StreamConfig, env *StreamEnv) *Error

var streamChecks = []streamCheck{
	checkStreamBasics, checkStreamSubjectSizes, setStreamDefaults, checkReplicas, normalizeLimits, checkMaxAgeAndDuplicates, checkRollupAllowed, checkCounter,
	checkDiscardPerSubject, checkDeleteMarkers, checkSchedules, checkPersistMode, checkMirror, checkSources, checkSourcingCycles, checkSubjects, checkMaxBytes,
	checkTransform, checkRePublish, checkPlacement,
}

// Prepare fills in defaults and checks the configuration in the same order as nats-server. [J-9] [J-10]
// [jetstream-api.md 5.2]
func (c *StreamConfig) Prepare(env *StreamEnv, pedantic bool) *Error {
	in := *env
	in.pedantic = pedantic
	for _, f := range streamChecks {
		if err := f(c, &in); err != nil {
			return err
		}
	}
	return nil
}

// ValidName reports whether name is a valid stream or consumer name.
func ValidName(name string) bool {
	return name != "" && !strings.ContainsAny(name, " \t\r\n\f.*>\\/\x00")
}

// MaxSeq is the highest sequence at which a stream may be set to start or continue. It is half the range of a uint64,
// which leaves enough sequences for later messages.
const MaxSeq = math.MaxInt64

func checkStreamBasics(c *StreamConfig, _ *StreamEnv) *Error {
	switch {
	case !ValidName(c.Name):
		return errInvalid(`stream name is required and can not contain '.', '*', '>', '\', '/'`)
	case len(c.Name) > maxNameLen:
		return errInvalid("stream name is too long, maximum allowed is %d", maxNameLen)
	case len(c.Description) > maxDescriptionLen:
		return errInvalid("stream description is too long, maximum allowed is %d", maxDescriptionLen)
	case metadataSize(c.Metadata) > maxMetadataBytes:
		return errInvalid("stream metadata exceeds maximum size of %d bytes", maxMetadataBytes)
	case c.FirstSeq > MaxSeq:
		return errInvalid("stream first sequence is too large, maximum allowed is %d", uint64(MaxSeq))
	}
	return nil
}

func metadataSize(m map[string]string) int {
	n := 0
	for k, v := range m {
		n += len(k) + len(v)
	}
	return n
}

// setStreamDefaults sets the defaults that do not depend on the server or the account.
func setStreamDefaults(c *StreamConfig, _ *StreamEnv) *Error {
	if len(c.Subjects) == 0 && c.Mirror == nil && len(c.Sources) == 0 {
		c.Subjects = []string{c.Name}
	}
	setDefault(&c.Retention, LimitsRetention)
	setDefault(&c.Discard, DiscardOld)
	setDefault(&c.Storage, FileStorage)
	setDefault(&c.Compression, NoCompression)
	if p := c.Placement; p != nil && p.Cluster == "" && len(p.Tags) == 0 && p.Preferred == "" {
		c.Placement = nil
	}
	return nil
}

func setDefault[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

func checkReplicas(c *StreamConfig, _ *StreamEnv) *Error {
	setDefault(&c.Replicas, 1)
	if c.Replicas > MaxReplicas {
		return errInvalid("maximum replicas is %d", MaxReplicas)
	}
	if c.Replicas < 0 {
		return ErrReplicasCountCannotBeNegative
	}
	return nil
}

// normalizeLimits sets every limit that is zero or negative to -1, which means unlimited.
func normalizeLimits(c *StreamConfig, env *StreamEnv) *Error {
	size, consumers := int64(c.MaxMsgSize), int64(c.MaxConsumers)
	for _, l := range []struct {
		field string
		v     *int64
	}{
		{"max_msgs", &c.MaxMsgs}, {"max_msgs_per_subject", &c.MaxMsgsPerSubject}, {"max_bytes", &c.MaxBytes},
		{"max_msg_size", &size}, {"max_consumers", &consumers},
	} {
		if *l.v < -1 && env.pedantic {
			return ErrPedantic.With(l.field + " must be set to -1")
		}
		if *l.v <= 0 {
			*l.v = -1
		}
	}
	c.MaxMsgSize, c.MaxConsumers = int32(size), int(consumers)
	return nil
}

// minAge is the smallest max_age or duplicate window that a stream may set, other than zero.
const minAge = 100 * time.Millisecond

// checkMaxAgeAndDuplicates validates max_age and the duplicate window, and sets the default duplicate window.
func checkMaxAgeAndDuplicates(c *StreamConfig, env *StreamEnv) *Error {
	if c.MaxAge < 0 {
		return errInvalid("max age can not be negative")
	}
	if c.MaxAge > 0 && c.MaxAge < minAge {
		return errInvalid("max age needs to be >= 100ms")
	}
	limit := env.MaxDuplicate
	if c.Duplicates == 0 && c.Mirror == nil && len(c.Sources) == 0 {
		if err := setDefaultDuplicateWindow(c, env); err != nil {
			return err
		}
	}
	switch d := c.Duplicates; {
	case d < 0:
		return errInvalid("duplicates window can not be negative")
	case c.MaxAge > 0 && d > c.MaxAge:
		return errInvalid("duplicates window can not be larger then max age")
	case limit > 0 && d > limit:
		return errInvalid("duplicates window can not be larger then server limit of %v", limit)
	case d > 0 && d < minAge:
		return errInvalid("duplicates window needs to be >= 100ms")
	}
	return nil
}

func checkRollupAllowed(c *StreamConfig, _ *StreamEnv) *Error {
	if c.DenyPurge && c.AllowRollup {
		return errInvalid("roll-ups require the purge permission")
	}
	return nil
}

func checkCounter(c *StreamConfig, _ *StreamEnv) *Error {
	switch {
	case !c.AllowMsgCounter:
		return nil
	case c.Discard == DiscardNew && !c.Sealed: // sealing sets that policy
		return errInvalid("counter stream cannot use discard new")
	case c.AllowMsgTTL:
		return errInvalid("counter stream cannot use message TTLs")
	case c.AllowMsgSchedules:
		return errInvalid("counter stream cannot use message schedules")
	case c.Retention != LimitsRetention:
		return errInvalid("counter stream can only use limits retention")
	}
	return nil
}

func checkDiscardPerSubject(c *StreamConfig, _ *StreamEnv) *Error {
	switch {
	case !c.DiscardNewPerSubject:
		return nil
	case c.Discard != DiscardNew:
		return errInvalid("discard new per subject requires discard new policy to be set")
	case c.MaxMsgsPerSubject <= 0:
		return errInvalid("discard new per subject requires max msgs per subject > 0")
	}
	return nil
}

// checkDeleteMarkers validates the TTL of subject delete markers. It enables per-message TTLs and rollups, which the
// markers require. [J-98]
func checkDeleteMarkers(c *StreamConfig, env *StreamEnv) *Error {
	switch d := c.SubjectDeleteMarkerTTL; {
	case d == 0:
		return nil
	case d < 0:
		return errInvalid("subject delete marker TTL must not be negative")
	case d < time.Second:
		return errInvalid("subject delete marker TTL must be at least 1 second")
	case c.Sealed && c.AllowMsgTTL: // sealing turns rollups off, and denies purges for good
		return nil
	}
	if env.pedantic && !c.AllowMsgTTL {
		return errInvalid("subject delete marker cannot be set if message TTLs are disabled")
	}
	if env.pedantic && (!c.AllowRollup || c.DenyPurge) {
		return errInvalid("subject delete marker cannot be set if roll-ups are disabled")
	}
	c.AllowMsgTTL = true
	c.AllowRollup = true
	c.DenyPurge = false
	return nil
}

func checkSchedules(c *StreamConfig, env *StreamEnv) *Error {
	if !c.AllowMsgSchedules || c.Sealed { // sealing sets discard new, and turns rollups off
		return nil
	}
	if c.Discard == DiscardNew {
		return errInvalid("message scheduling cannot use discard new")
	}
	if env.pedantic && (!c.AllowRollup || c.DenyPurge) {
		return errInvalid("message scheduling cannot be set if roll-ups are disabled")
	}
	c.AllowRollup, c.DenyPurge = true, false
	return nil
}

func checkPersistMode(c *StreamConfig, _ *StreamEnv) *Error {
	switch {
	case c.PersistMode != AsyncPersist:
		return nil
	case c.Storage == MemoryStorage:
		return errInvalid("async persist mode is only supported on file storage")
	case c.Replicas > 1:
		return errInvalid("async persist mode is not supported on replicated streams")
	case c.AllowAtomicPublish:
		return errInvalid("async persist mode is not supported with atomic batch publish")
	}
	return nil
}

func checkMaxBytes(c *StreamConfig, env *StreamEnv) *Error {
	if env.Account.MaxBytesRequired && c.MaxBytes <= 0 {
		return ErrStreamMaxBytesRequired
	}
	limit := env.Account.StoreMaxStreamBytes
	if c.Storage == MemoryStorage {
		limit = env.Account.MemoryMaxStreamBytes
	}
	if limit > 0 && c.MaxBytes > limit {
		return ErrStreamMaxStreamBytesExceeded
	}
	return nil
}

// checkTransform validates the subject transform that the stream applies to incoming messages.
func checkTransform(c *StreamConfig, _ *StreamEnv) *Error {
	t := c.SubjectTransform
	if t == nil {
		return nil
	}
	if t.Source != "" && !subject.Valid(t.Source) {
		return ErrStreamTransformInvalidSource.With(fmt.Sprintf("invalid subject %s", t.Source))
	}
	if _, err := NewTransform(*t); err != nil {
		return ErrStreamTransformInvalidDestination.With(err)
	}
	return nil
}

// NewTransform compiles a subject transform. An empty Source matches every subject.
func NewTransform(t SubjectTransform) (*subject.Transform, error) {
	setDefault(&t.Source, ">")
	return subject.NewTransform(t.Source, t.Destination)
}

func checkRePublish(c *StreamConfig, env *StreamEnv) *Error {
	r := c.RePublish
	if r == nil {
		return nil
	}
	if r.Source == "" {
		if env.pedantic {
			return ErrPedantic.With("republish source can not be empty")
		}
		r.Source = ">"
	}
	if c.hasRepublishLoop() {
		return errInvalid("stream configuration for republish destination forms a cycle")
	}
	if _, err := subject.NewTransform(r.Source, r.Destination); err != nil {
		return errInvalid("stream configuration for republish with transform from '%s' to '%s' not valid", r.Source, r.Destination)
	}
	return nil
}

// hasRepublishLoop reports whether the stream could capture a message that it has republished.
func (c *StreamConfig) hasRepublishLoop() bool {
	meets := func(subj string) bool {
		return slices.ContainsFunc(c.Subjects, func(s string) bool { return subject.Overlaps(subj, s) })
	}
	r, t := c.RePublish, c.SubjectTransform
	if !meets(r.Destination) {
		return false
	}
	if t == nil || r.Source != r.Destination {
		return true
	}
	// Here the republish source equals the destination, so republishing does not change the subject. The message goes
	// out on the subject that the stream's transform produced. There is no loop if two conditions hold: the transform
	// applies to all of the stream's subjects, and the stream captures none of the transformed subjects.
	covers := func(s string) bool { return t.Source == "" || subject.IsSubset(s, t.Source) }
	return slices.ContainsFunc(c.Subjects, func(s string) bool { return !covers(s) }) || meets(destinationPattern(t.Destination))
}

// destinationPattern returns a wildcard pattern that matches every subject that the transform destination dest can
// produce.
func destinationPattern(dest string) string {
	var tokens []string
	for t := range subject.Tokens(dest) {
		call := strings.ToLower(strings.ReplaceAll(t, " ", ""))
		switch {
		// The split and slice functions can produce any number of tokens.
		case strings.Contains(call, "{{split") || strings.Contains(call, "{{slice"):
			return strings.Join(append(tokens, ">"), ".")
		case strings.Contains(t, "{{") || strings.HasPrefix(t, "$"):
			t = "*"
		}
		tokens = append(tokens, t)
	}
	return strings.Join(tokens, ".")
}

func checkPlacement(c *StreamConfig, _ *StreamEnv) *Error {
	if c.Placement != nil && c.Placement.Preferred != "" {
		return errInvalid("preferred server not permitted in placement")
	}
	return nil
}

// reservedSubjects lists the subject patterns that a stream may capture only if it sets no_ack. In each entry, "free"
// is the part of the pattern that is exempt from this rule, and "why" is the error text.
var reservedSubjects = []struct{ pattern, free, why string }{
	{"$JS.>", "$JS.EVENT.>", "subjects that overlap with jetstream api require no-ack to be true"},
	{"$JSC.>", "", "subjects that overlap with jetstream api require no-ack to be true"},
	{"$NRG.>", "", "subjects that overlap with jetstream api require no-ack to be true"},
	{"$SYS.>", "$SYS.ACCOUNT.>", "subjects that overlap with system api require no-ack to be true"},
}

// checkSubjects validates the subjects that the stream captures. [J-17]
func checkSubjects(c *StreamConfig, _ *StreamEnv) *Error {
	for _, s := range c.Subjects {
		if !subject.Valid(s) {
			return errInvalid("invalid subject")
		}
		if s == ">" && !c.NoAck {
			return errInvalid("capturing all subjects requires no-ack to be true")
		}
		if s == ">" && c.Replicas != 1 {
			return errInvalid("capturing all subjects requires replicas of 1")
		}
		for _, r := range reservedSubjects {
			isExempt := c.NoAck || (r.free != "" && subject.IsSubset(s, r.free))
			if !isExempt && subject.Overlaps(s, r.pattern) {
				return errInvalid("%s", r.why)
			}
		}
	}
	for i, s := range c.Subjects {
		for _, o := range c.Subjects[:i] {
			if subject.Overlaps(s, o) {
				return errInvalid("subject %q overlaps with %q", o, s)
			}
		}
	}
	return nil
}

var errInvalidSubject = errors.New("invalid subject")

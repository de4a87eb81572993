package api

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// ConsumerEnv holds the stream, account and server settings that are needed to validate a consumer configuration. For
// the limits, -1 and 0 mean unlimited.
type ConsumerEnv struct {
	Stream        *StreamConfig
	MaxAckPending int // the smaller of the server's and the account's limit
	MaxBatch      int // the server's limit on the messages per pull request
	// Stays marks a consumer that is never deleted for inactivity, so it must not get the default inactive threshold.
	// Stays is set during the update of a consumer that has no threshold.
	Stays      bool
	MaxSubject int // maximum subject length, in bytes

	pedantic bool // reject values that would otherwise be corrected silently
}

// Default values and bounds for consumer settings. [jetstream-consumers.md 2]
const (
	defaultAckWait           = 30 * time.Second
	defaultMaxWaiting        = 512
	defaultMaxAckPending     = 1000
	defaultInactiveThreshold = 5 * time.Second
	defaultPinnedTTL         = 2 * time.Minute
	minHeartbeat             = 100 * time.Millisecond
)

var consumerChecks = []func(c *ConsumerConfig, env *ConsumerEnv) *Error{
	checkConsumerSubjectSizes, setConsumerDefaults, setInheritedDefaults, checkConsumerNames, checkConsumerReplicas,
	checkAckWaitAndBackOff, checkFlowControlAckPolicy,
	checkBackOffAndDescription, checkPushConsumer, checkPullConsumer, checkConsumerLimits, checkDirectConsumer,
	checkFilters, checkStartPosition, checkSamplingAndFlowControl, checkConsumerNameAndMetadata, checkPriorityGroups,
}

// Prepare fills in defaults and checks the configuration in the same order as nats-server. [J-31]
// [jetstream-consumers.md 3]
func (c *ConsumerConfig) Prepare(env *ConsumerEnv, pedantic bool) *Error {
	in := *env
	in.pedantic = pedantic
	for _, f := range consumerChecks {
		if err := f(c, &in); err != nil {
			return err
		}
	}
	return nil
}

// setConsumerDefaults sets the defaults that do not depend on the stream or the server, and corrects out-of-range
// values.
func setConsumerDefaults(c *ConsumerConfig, env *ConsumerEnv) *Error {
	setDefault(&c.DeliverPolicy, DeliverAll)
	setDefault(&c.AckPolicy, AckNone)
	setDefault(&c.ReplayPolicy, ReplayInstant)
	for _, n := range []struct {
		field string
		v     *int
	}{{"max_waiting", &c.MaxWaiting}, {"max_batch", &c.MaxRequestBatch}, {"max_bytes", &c.MaxRequestMaxBytes}} {
		if *n.v < 0 {
			if env.pedantic {
				return ErrPedantic.With(n.field + " must not be negative")
			}
			*n.v = 0
		}
	}
	for _, n := range []struct {
		field string
		v     *time.Duration
	}{
		{"max_expires", &c.MaxRequestExpires}, {"idle_heartbeat", &c.Heartbeat}, {"inactive_threshold", &c.InactiveThreshold},
		{"priority_timeout", &c.PinnedTTL},
	} {
		if *n.v < 0 {
			if env.pedantic {
				return ErrPedantic.With(n.field + " must not be negative")
			}
			*n.v = 0
		}
	}
	if c.MaxAckPending < -1 {
		if env.pedantic {
			return ErrPedantic.With("max_ack_pending must be set to -1")
		}
		c.MaxAckPending = -1
	}
	if c.MaxDeliver < -1 && env.pedantic {
		return ErrPedantic.With("max_deliver must be set to -1")
	}
	if c.MaxDeliver == 0 || c.MaxDeliver < -1 {
		c.MaxDeliver = -1
	}
	return setAckDefaults(c, env.pedantic)
}

// setAckDefaults sets the defaults that depend on the ack policy and the backoff, and the defaults for max_waiting and
// the priority timeout.
func setAckDefaults(c *ConsumerConfig, pedantic bool) *Error {
	if c.AckPolicy == AckFlowControl && !pedantic {
		c.FlowControl = c.FlowControl || c.Push()
		if c.Push() {
			setDefault(&c.Heartbeat, time.Second)
		}
	}
	switch {
	case len(c.BackOff) > 0:
		if pedantic && c.AckWait != c.BackOff[0] {
			return ErrPedantic.With("first backoff value has to equal batch AckWait")
		}
		if c.BackOff[0] > 0 {
			c.AckWait = c.BackOff[0]
		}
	case c.AckPolicy == AckExplicit || c.AckPolicy == AckAll:
		setDefault(&c.AckWait, defaultAckWait)
	}
	if !c.Push() {
		setDefault(&c.MaxWaiting, defaultMaxWaiting)
	}
	if c.PriorityPolicy == PriorityPinned {
		setDefault(&c.PinnedTTL, defaultPinnedTTL)
	}
	return nil
}

// setInheritedDefaults sets the defaults that a consumer inherits from the stream's consumer limits and from the
// server. A push consumer without acks does not inherit max_ack_pending, because that setting is invalid for it.
// Key-value watchers use such consumers, and could not be created with the inherited limit. [J-108]
func setInheritedDefaults(c *ConsumerConfig, env *ConsumerEnv) *Error {
	l := env.Stream.ConsumerLimits
	if c.MaxAckPending == 0 {
		switch {
		case l.MaxAckPending > 0 && (c.AckPolicy != AckNone || !c.Push()):
			if env.pedantic {
				return ErrPedantic.With("max_ack_pending must be set if it's configured in stream limits")
			}
			c.MaxAckPending = l.MaxAckPending
			// Without acks, max_ack_pending has no effect, although it is still reported. So a value above the server's
			// or the account's limit is lowered instead of rejected.
			if c.AckPolicy == AckNone && env.MaxAckPending > 0 {
				c.MaxAckPending = min(c.MaxAckPending, env.MaxAckPending)
			}
		case c.AckPolicy != AckNone:
			c.MaxAckPending = defaultMaxAckPending
			if env.MaxAckPending > 0 {
				c.MaxAckPending = min(c.MaxAckPending, env.MaxAckPending)
			}
		}
	}
	// A direct consumer gets no default threshold, because it is removed together with the mirror or source that
	// owns it.
	if c.InactiveThreshold == 0 && !c.Direct {
		switch {
		case l.InactiveThreshold > 0:
			if env.pedantic {
				return ErrPedantic.With("inactive_threshold must be set if it's configured in stream limits")
			}
			c.InactiveThreshold = l.InactiveThreshold
		case c.Durable == "" && !env.Stays:
			c.InactiveThreshold = defaultInactiveThreshold
		}
	}
	if !c.Push() && env.MaxBatch > 0 {
		setDefault(&c.MaxRequestBatch, env.MaxBatch)
	}
	return nil
}

func checkConsumerNames(c *ConsumerConfig, _ *ConsumerEnv) *Error {
	if c.Name != "" && !ValidName(c.Name) {
		return errInvalid(`consumer name can not contain '.', '*', '>', '\', '/'`)
	}
	if c.Durable != "" && !ValidName(c.Durable) {
		return errInvalid(`consumer durable name can not contain '.', '*', '>', '\', '/'`)
	}
	return nil
}

func checkConsumerReplicas(c *ConsumerConfig, env *ConsumerEnv) *Error {
	switch s := env.Stream; {
	case c.Replicas < 0:
		return ErrReplicasCountCannotBeNegative
	case c.Replicas > s.Replicas:
		return ErrConsumerReplicasExceedsStream
	case c.Replicas != 0 && c.Replicas != s.Replicas && s.Retention != LimitsRetention:
		return ErrConsumerReplicasShouldMatchStream
	}
	return nil
}

func checkAckWaitAndBackOff(c *ConsumerConfig, _ *ConsumerEnv) *Error {
	for _, d := range c.BackOff {
		if d < 0 {
			return ErrConsumerBackOffNegative
		}
	}
	if c.AckWait < 0 {
		return ErrConsumerAckWaitNegative
	}
	return nil
}

// MaxAckHeartbeat is the longest heartbeat interval of a consumer with the ack policy flow_control.
const MaxAckHeartbeat = time.Minute

// checkFlowControlAckPolicy checks the settings that the flow_control ack policy requires. [J-106]
func checkFlowControlAckPolicy(c *ConsumerConfig, _ *ConsumerEnv) *Error {
	switch {
	case c.AckPolicy != AckFlowControl:
		return nil
	case !c.Push():
		return ErrConsumerAckFCRequiresPush
	case !c.FlowControl:
		return ErrConsumerAckFCRequiresFC
	case c.Heartbeat < time.Second || c.Heartbeat > MaxAckHeartbeat:
		return errInvalid("flow control ack policy heartbeat needs to be between 1s and 1m0s")
	case c.MaxAckPending <= 0:
		return ErrConsumerAckFCRequiresMaxAckPending
	case c.AckWait != 0 || len(c.BackOff) > 0:
		return ErrConsumerAckFCRequiresNoAckWait
	case c.MaxDeliver > 0:
		return ErrConsumerAckFCRequiresNoMaxDeliver
	}
	return nil
}

func checkBackOffAndDescription(c *ConsumerConfig, _ *ConsumerEnv) *Error {
	if c.MaxDeliver != -1 && len(c.BackOff) > c.MaxDeliver {
		return ErrConsumerMaxDeliverBackoff
	}
	if len(c.Description) > maxDescriptionLen {
		return ErrConsumerDescriptionTooLong.With(maxDescriptionLen)
	}
	return nil
}

// checkPushConsumer checks the settings of a push consumer.
func checkPushConsumer(c *ConsumerConfig, env *ConsumerEnv) *Error {
	d := c.DeliverSubject
	switch {
	case !c.Push():
		return nil
	case subject.HasWildcard(d):
		return ErrConsumerDeliverToWildcards
	case !subject.Valid(d):
		return ErrConsumerInvalidDeliverSubject
	case streamCapturesSubject(env.Stream, d):
		return ErrConsumerDeliverCycle
	case c.MaxWaiting != 0:
		return ErrConsumerPushMaxWaiting
	case c.MaxAckPending > 0 && c.AckPolicy == AckNone:
		return ErrConsumerMaxPendingAckPolicyRequired
	case c.Heartbeat > 0 && c.Heartbeat < minHeartbeat:
		return ErrConsumerSmallHeartbeat
	}
	return nil
}

// streamCapturesSubject reports whether the stream would store a message that is published to subject d.
func streamCapturesSubject(s *StreamConfig, d string) bool {
	for _, subj := range s.Subjects {
		if subject.Matches(d, subj) {
			return true
		}
	}
	return false
}

// checkPullConsumer checks the settings of a pull consumer.
func checkPullConsumer(c *ConsumerConfig, env *ConsumerEnv) *Error {
	switch {
	case c.Push():
		return nil
	case c.AckPolicy == AckNone && env.Stream.Retention == WorkQueueRetention:
		return ErrConsumerPullRequiresAck
	case c.RateLimit > 0:
		return ErrConsumerPullWithRateLimit
	case c.Heartbeat > 0:
		return ErrConsumerHBRequiresPush
	case c.FlowControl:
		return ErrConsumerFCRequiresPush
	case c.MaxRequestExpires > 0 && c.MaxRequestExpires < time.Millisecond:
		return ErrConsumerMaxRequestExpiresTooSmall
	case env.MaxBatch > 0 && c.MaxRequestBatch > env.MaxBatch:
		return ErrConsumerMaxRequestBatchExceeded.With(env.MaxBatch)
	}
	return nil
}

func checkConsumerLimits(c *ConsumerConfig, env *ConsumerEnv) *Error {
	l := env.Stream.ConsumerLimits
	limit := env.MaxAckPending
	if l.MaxAckPending > 0 && (limit <= 0 || l.MaxAckPending < limit) {
		limit = l.MaxAckPending
	}
	if limit > 0 && c.MaxAckPending > limit {
		return ErrConsumerMaxPendingAckExcess.With(limit)
	}
	if l.InactiveThreshold > 0 && c.InactiveThreshold > l.InactiveThreshold {
		return ErrConsumerInactiveThresholdExcess.With(l.InactiveThreshold)
	}
	return nil
}

// checkDirectConsumer checks that a direct consumer, the kind that mirrors and sources create, is an ephemeral push
// consumer.
func checkDirectConsumer(c *ConsumerConfig, _ *ConsumerEnv) *Error {
	if c.Direct && !c.Push() {
		return ErrConsumerDirectRequiresPush
	}
	if c.Direct && c.Durable != "" {
		return ErrConsumerDirectRequiresEphemeral
	}
	return nil
}

func checkFilters(c *ConsumerConfig, _ *ConsumerEnv) *Error {
	if c.FilterSubject != "" && len(c.FilterSubjects) > 0 {
		return ErrConsumerDuplicateFilterSubjects
	}
	for _, f := range c.FilterSubjects {
		if f == "" {
			return ErrConsumerEmptyFilter
		}
	}
	filters := c.Filters()
	numValid := 0
	for numValid < len(filters) && subject.Valid(filters[numValid]) {
		numValid++
	}
	switch {
	case subject.NewList(filters[:numValid]).HasSubset():
		return ErrConsumerOverlappingSubjectFilters
	case numValid < len(filters):
		return errInvalid("consumer filter subject is not valid: %s", filters[numValid])
	}
	return nil
}

// startPolicies describes each deliver policy: its name in error messages, and whether it requires a start sequence or
// a start time.
var startPolicies = map[DeliverPolicy]struct {
	name      string
	seq, time bool
}{
	DeliverAll: {"all", false, false}, DeliverLast: {"last", false, false}, DeliverNew: {"new", false, false},
	DeliverLastPerSubject:  {"last per subject", false, false},
	DeliverByStartSequence: {"by start sequence", true, false}, DeliverByStartTime: {"by start time", false, true},
}

// checkStartPosition checks that the start sequence, the start time and the filters fit the deliver policy.
func checkStartPosition(c *ConsumerConfig, _ *ConsumerEnv) *Error {
	p := startPolicies[c.DeliverPolicy]
	bad := func(what string) *Error {
		return ErrConsumerInvalidPolicy.With("consumer delivery policy is deliver " + p.name + ", but optional " + what)
	}
	switch {
	case p.seq && c.OptStartSeq == 0:
		return bad("start sequence is not set")
	case p.time && c.OptStartTime == nil:
		return bad("start time is not set")
	case p.time && c.OptStartSeq != 0:
		// The doubled word is deliberate: error texts match nats-server's verbatim.
		return bad("start start sequence is also set")
	case !p.seq && c.OptStartSeq != 0:
		return bad("start sequence is also set")
	case !p.time && c.OptStartTime != nil:
		return bad("start time is also set")
	case c.DeliverPolicy == DeliverLastPerSubject && len(c.Filters()) == 0:
		return bad("filter subject is not set")
	}
	return nil
}

// Sampling returns the percentage of acknowledgements that are published as events, or 0 if sampling is off.
func (c *ConsumerConfig) Sampling() (int, error) {
	text := strings.TrimSuffix(c.SampleFrequency, "%")
	if text == "" {
		return 0, nil
	}
	return strconv.Atoi(text)
}

func checkSamplingAndFlowControl(c *ConsumerConfig, _ *ConsumerEnv) *Error {
	if n, err := c.Sampling(); err != nil || n < 0 {
		return ErrConsumerInvalidSampling.With(fmt.Sprint(err))
	}
	if c.FlowControl && c.Heartbeat == 0 {
		return ErrConsumerWithFlowControlNeedsHeartbeats
	}
	return nil
}

func checkConsumerNameAndMetadata(c *ConsumerConfig, _ *ConsumerEnv) *Error {
	if c.Durable != "" && c.Name != "" && c.Durable != c.Name {
		return ErrConsumerCreateDurableAndNameMismatch
	}
	if metadataSize(c.Metadata) > maxMetadataBytes {
		return ErrConsumerMetadataLength.With("128KB")
	}
	if value, ok := c.Metadata[StuckAfterKey]; ok && c.StuckAfter() == 0 {
		const format = "consumer metadata %s must be a positive duration such as 90s, 15m or 26h, not %.40q"
		return ErrConsumerInvalidPolicy.With(fmt.Sprintf(format, StuckAfterKey, value))
	}
	return nil
}

// maxGroupNameLen is the maximum length of a priority group name, in bytes.
const maxGroupNameLen = 16

// isGroupNameByte reports whether a byte is allowed in the name of a priority group.
func isGroupNameByte(c byte) bool {
	return (c|0x20 >= 'a' && c|0x20 <= 'z') || (c >= '0' && c <= '9') || strings.IndexByte("/_=-", c) >= 0
}

// CheckGroup checks the name of a priority group.
func CheckGroup(name string) *Error {
	if name == "" {
		return ErrConsumerEmptyGroupName
	}
	if len(name) > maxGroupNameLen {
		return ErrConsumerInvalidGroupName
	}
	for i := range len(name) {
		if !isGroupNameByte(name[i]) {
			return ErrConsumerInvalidGroupName
		}
	}
	return nil
}

// checkPriorityGroups checks that the priority policy and the priority groups are valid and consistent. [J-103]
func checkPriorityGroups(c *ConsumerConfig, _ *ConsumerEnv) *Error {
	if c.PriorityPolicy == PriorityNone {
		switch {
		case len(c.PriorityGroups) > 0:
			return ErrConsumerPriorityGroupWithPolicyNone
		case c.PinnedTTL > 0:
			return ErrConsumerPinnedTTLWithoutPriorityPolicyNone
		}
		return nil
	}
	if c.Push() {
		return ErrConsumerPushWithPriorityGroup
	}
	if len(c.PriorityGroups) == 0 {
		return ErrConsumerPriorityPolicyWithoutGroup
	}
	for _, g := range c.PriorityGroups {
		if err := CheckGroup(g); err != nil {
			return err
		}
	}
	return nil
}

// CheckWorkQueue checks a new consumer of a work-queue stream against the stream's other consumers: no message may
// match the filters of two consumers. [J-27] [jetstream-consumers.md 3]
func (c *ConsumerConfig) CheckWorkQueue(others []*ConsumerConfig) *Error {
	// A work queue requires explicit acks, with two exceptions for consumers that feed a mirror or source. A direct
	// consumer may use AckNone, and a consumer that a user creates may use AckFlowControl. [J-106]
	other := AckFlowControl
	if c.Direct {
		other = AckNone
	}
	if c.AckPolicy != AckExplicit && c.AckPolicy != other {
		return ErrConsumerWQRequiresExplicitAck
	}
	// Direct consumers may have any deliver policy, because older servers resume a mirror or source at a start
	// sequence.
	if c.DeliverPolicy != DeliverAll && !c.Direct {
		return ErrConsumerWQConsumerNotDeliverAll
	}
	if len(others) > 0 {
		if len(c.Filters()) == 0 {
			return ErrConsumerWQMultipleUnfiltered
		}
		for _, o := range others {
			if len(o.Filters()) == 0 || filtersOverlap(c.Filters(), o.Filters()) {
				return ErrConsumerWQConsumerNotUnique
			}
		}
	}
	return nil
}

func filtersOverlap(a, b []string) bool {
	var index subject.Index
	index.Set("", b)
	for _, pattern := range a {
		for range index.Overlapping(pattern) {
			return true
		}
	}
	return false
}

package stream

import (
	"cmp"
	"fmt"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

// The error that a publisher gets has the words of nats-server, which name no setting. The record of the drop adds it.
// [I-1] [I-30]

// featureSettings has the setting that turns on a feature, by the error for its use.
var featureSettings = map[*api.Error]string{
	api.ErrMessageTTLDisabled: "allow_msg_ttl", api.ErrMessageIncrDisabled: "allow_msg_counter", api.ErrAtomicPublishDisabled: "allow_atomic",
	api.ErrMessageSchedulesDisabled: "allow_msg_schedules", api.ErrBatchPublishDisabled: "allow_batched",
}

// describeRefusal adds to x why the stream has just refused m.
func (s *Stream) describeRefusal(x *drops.Record, m *event.Drop) {
	c, err := s.Config(), m.Refusal
	x.Detail = err.Description
	x.SetError(err.Description)
	var clause string
	var kind drops.ErrorKind
	host, namesLimits := s.Env.Host.(limitNamingHost)
	switch size, limit := len(m.Header)+len(m.Payload), int(c.MaxMsgSize); {
	case err == api.ErrStreamMessageExceedsMaximum && limit >= 0 && size > limit:
		x.Detail, x.MaxMsgSize = drops.DescribeTooLarge(size, limit), limit
	case err == api.ErrInsufficientResources && s.readOnlyErr.Load() != nil:
		clause, kind = "the stream is read only after a failure of its disk; see the server's log", drops.ReadOnly
	case namesLimits && (err == api.ErrInsufficientResources || err == api.ErrAccountResourcesExceeded):
		clause, kind = host.DescribeStorageLimit(c, int64(store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload))), err)
	default:
		clause = s.findRefusingSetting(m)
	}
	x.ErrorKind = cmp.Or(kind, x.ErrorKind)
	if clause != "" {
		x.Detail += ": " + clause
	}
}

// findRefusingSetting returns a clause about the setting or header behind m.Refusal, or "" if the error says all that
// is known.
func (s *Stream) findRefusingSetting(m *event.Drop) string {
	c, err := s.Config(), m.Refusal
	if name := featureSettings[err]; name != "" {
		return "the stream's " + name + " is false"
	}
	switch {
	case err == api.ErrStreamNotMatch:
		return "its Nats-Expected-Stream is not " + s.Name
	case err.Is(api.ErrStreamWrongLastSequence):
		return describeExpectedSeq(m.Header)
	case err.Is(api.ErrStreamWrongLastMsgID):
		return drops.WrongLastIDCause
	case err.Is(api.ErrStreamRollupFailed) && !c.AllowRollup:
		return "the stream's allow_rollup_hdrs is false"
	case err.Description == store.ErrMaxMsgs.Error():
		return fmt.Sprintf("the stream's max_msgs is %d, and discard is new", c.MaxMsgs)
	case err.Description == store.ErrMaxMsgsPerSubject.Error():
		return fmt.Sprintf("the stream's max_msgs_per_subject is %d, and discard_new_per_subject is true", c.MaxMsgsPerSubject)
	case err.Description == store.ErrMaxBytes.Error():
		return fmt.Sprintf("the stream's max_bytes is %d, of which %d are used, and discard is %s", c.MaxBytes, s.Messages.State().Bytes, c.Discard)
	}
	return ""
}

// describeExpectedSeq says which last sequence a header block expects.
func describeExpectedSeq(header []byte) string {
	var h headers.Publish
	h.Parse(header)
	switch {
	case h.ExpectedLastSeq != nil && h.ExpectedLastSubjectSeq != nil:
		return fmt.Sprintf("its Nats-Expected-Last-Sequence is %.20q, and its Nats-Expected-Last-Subject-Sequence %.20q",
			h.ExpectedLastSeq, h.ExpectedLastSubjectSeq)
	case h.ExpectedLastSeq != nil:
		return fmt.Sprintf("its Nats-Expected-Last-Sequence is %.20q", h.ExpectedLastSeq)
	case h.ExpectedLastSubjectSeq != nil:
		return fmt.Sprintf("its Nats-Expected-Last-Subject-Sequence is %.20q", h.ExpectedLastSubjectSeq)
	}
	return ""
}

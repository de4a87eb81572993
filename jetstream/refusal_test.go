package jetstream

import (
	"errors"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// If a message has several faults, the error is the same as nats-server's. [J-22] [J-100] [J-101]
func TestWhichPublishErrorWins(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{
		"name": "S", "subjects": []string{"s.>"}, "allow_msg_schedules": true, "allow_msg_ttl": true, "allow_atomic": true,
	}))
	at := func(target string, more ...string) []string {
		return append([]string{"Nats-Schedule", "@at 2099-01-01T00:00:00Z", "Nats-Schedule-Target", target}, more...)
	}
	batch := func(seq string, more ...string) []string {
		return append([]string{"Nats-Batch-Id", "b", "Nats-Batch-Sequence", seq}, more...)
	}
	for _, step := range []struct {
		header []string
		want   *api.Error // nil for none
	}{
		{[]string{"Nats-TTL", "+5"}, api.ErrMessageTTLInvalid}, // a sign is allowed in a duration, but not in a number of seconds
		{[]string{"Nats-TTL", "+5s"}, nil},
		{at("s.t", "Nats-Schedule-TTL", "+5"), api.ErrMessageSchedulesTTLInvalid},
		{at("z", "Nats-Schedule-Source", "s.*", "Nats-Rollup", "all"), api.ErrMessageSchedulesSourceInvalid}, // the source is not a literal subject
		// the source is literal but outside the stream, so the target's error wins
		{at("z", "Nats-Schedule-Source", "z.1", "Nats-Rollup", "all"), api.ErrMessageSchedulesTargetInvalid},
		{at("s.t", "Nats-Schedule-Source", "z", "Nats-Rollup", "all"), api.ErrMessageSchedulesSourceInvalid},
		{at("z", "Nats-Schedule-Rollup", "all"), api.ErrMessageSchedulesRollupInvalid},
		{at("s.t", "Nats-Rollup", "all"), api.ErrMessageSchedulesRollupInvalid},
		{[]string{"Nats-Schedule", "0 0 0 31 2 *", "Nats-Schedule-Target", "z"}, api.ErrMessageSchedulesPatternInvalid}, // no such date
		{batch("1"), nil},
		{batch("3", "Nats-Batch-Commit", "2"), api.ErrAtomicPublishInvalidBatchCommit},
		{batch("1", "Nats-Expected-Last-Sequence", "99"), nil},
		{batch("2", "Nats-Expected-Last-Msg-Id", "x"), nil}, // expectations are checked at the commit, in message order
		{batch("3", "Nats-Batch-Commit", "1"), api.ErrStreamWrongLastSequence},
		{batch("1"), nil},
		// an earlier message of the batch has the same subject
		{batch("2", "Nats-Expected-Last-Subject-Sequence", "99", "Nats-Batch-Commit", "1"), api.ErrStreamWrongLastSequenceConstant},
	} {
		_, err := b.put("s.1", "", step.header...)
		var got *api.Error
		errors.As(err, &got)
		if (step.want == nil && err != nil) || (step.want != nil && (got == nil || got.ErrCode != step.want.ErrCode)) {
			t.Errorf("%q: %v, want %v", step.header, err, step.want)
		}
	}
}

package diagnosis

// This file names what limits the rate of a consumer, because more clients help against only one of the limits.

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/base/wording"
)

func describeFallingBehind(f *Facts) (text, remedy string) {
	arrived, finished := f.Progress.rates()
	why, remedy := describeBottleneck(f)
	return fmt.Sprintf("it handles %s messages/s, while %s messages/s arrive for it, and %s%s.%s",
		formatRate(finished), formatRate(arrived), countWaiting(f.Waiting), describeAge(f), why), remedy
}

// describePace returns a clause about the setting that holds deliveries back, or "".
func describePace(f *Facts) (clause, remedy string) {
	switch bits := f.Config.RateLimit; {
	case f.hasWork() && f.IsRateLimited:
		return fmt.Sprintf("its rate_limit_bps holds deliveries to %s bits (%s bytes) a second", wording.Thousands(bits), wording.Thousands(bits/8)),
			"Raise or remove the consumer's rate_limit_bps, which counts bits, not bytes. More clients do not help."
	case f.Waiting > 0 && f.ReplayDue.After(f.Now):
		return "replay_policy original holds the next message back for another " + wording.Duration(f.ReplayDue.Sub(f.Now)),
			"Create the consumer again with replay_policy instant, unless it is meant to keep the original pace. More clients do not help." + keepPosition(f)
	case f.hasWork() && f.hasCutPulls() && f.IsCutByExport:
		return "a pull request from another account gets only one message, because the export of its subject allows a single response",
			"Set response_type: stream in that export."
	}
	return "", ""
}

func (f *Facts) hasCutPulls() bool { return f.since(f.LastCutPull) < refusalMemory }

// keepPosition returns a space and a sentence for a remedy that replaces the consumer. A work queue keeps what no
// consumer has acknowledged, and needs none.
func keepPosition(f *Facts) string {
	const start = " Let the new consumer start after the old one's ack floor (opt_start_seq)"
	switch {
	case f.isOnWorkQueue():
		return ""
	case f.RemovesConsumed:
		return start + ", under another name, and only then delete the old one: the stream keeps no message without interest."
	}
	return start + "."
}

// describeBottleneck returns a space and a sentence about what holds a working consumer back. If that is unknown, it
// has only the facts, and no remedy.
func describeBottleneck(f *Facts) (text, remedy string) {
	if clause, remedy := describePace(f); clause != "" {
		return " The reason is that " + clause + ".", remedy
	}
	if delays, remedy := describeDelays(f); delays != "" && f.isAtMaxAckPending() {
		return delays, remedy
	}
	if f.LastHandlingTime > 0 {
		text = " The last acknowledgement came " + wording.Duration(f.LastHandlingTime) + " after its delivery."
	}
	switch {
	case f.MaxAckPending == 1:
		return " Its max_ack_pending of 1 allows only one message at a time." + text,
			"Raise max_ack_pending, unless the messages need to be handled in order, or make the client faster. More clients do not help." +
				describeAckPendingCap(f)
	case f.isAtMaxAckPending():
		return fmt.Sprintf(" It is at its max_ack_pending of %s, so each delivery waits for an acknowledgement.%s", wording.Thousands(f.MaxAckPending), text),
			"Raise max_ack_pending if the clients can work on more messages at a time. Otherwise make them acknowledge sooner, or add clients." +
				describeAckPendingCap(f)
	case !f.FlowRequested.IsZero():
		return " Flow control holds deliveries back until the client has read the earlier ones." + text, "Make the client read faster."
	case f.hasCutPulls():
		return " The reply subject of a pull request lost its subscriber in the middle of the batch, " + f.ago(f.LastCutPull) + "." + text, ""
	case !f.Config.Push() && f.Pulls == 0:
		remedy = "Pull larger batches, or more often. If the clients are busy all the time, add clients or make them faster."
		if n := f.Config.MaxRequestBatch; n > 0 {
			remedy += " The consumer's max_batch limits a batch to " + countMessages(n) + "."
		}
		return " No pull request is waiting, so the clients set the pace." + text, remedy
	}
	return text, ""
}

// describeDelays returns a space and a sentence if the unacknowledged messages wait for a redelivery that was put off,
// or "".
func describeDelays(f *Facts) (text, remedy string) {
	switch backoff := f.Config.BackOff; {
	case f.Delayed > f.Unacked/2:
		return " Of the unacknowledged ones, " + countWaiting(uint64(f.Delayed)) + " for the delay that a client has asked for with NAK.",
			"Find out why the client answers them with NAK, or shorten its delay. They count against max_ack_pending meanwhile, so more clients do not help."
	case len(backoff) > 0 && f.Unacked > 0 && f.since(f.LastTimeout) < slices.Max(backoff):
		return " Messages have timed out, and its backoff puts off their redelivery by up to " + wording.Duration(slices.Max(backoff)) + ".",
			"Find out why the client does not acknowledge them, or shorten backoff. They count against max_ack_pending meanwhile."
	}
	return "", ""
}

package diagnosis

import "github.com/midge-nats/midge/jetstream/api"

// Verdict returns the words between a consumer's name and the text of its diagnosis, such as "is stuck".
func Verdict(s *api.ConsumerSummary) string {
	switch {
	case s.Cause == api.CauseFallingBehind:
		return "is falling behind"
	case s.Cause == api.CauseAckLate: // late acknowledgements count, so it makes progress
		return "is repeating messages"
	case s.Cause != api.CauseHealthy:
		return "is stuck"
	case !s.IsWell():
		return "is not stuck"
	case len(s.Unknown) > 0:
		return "looks healthy"
	}
	return "is healthy"
}

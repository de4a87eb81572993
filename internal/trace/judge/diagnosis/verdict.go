package diagnosis

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
)

// unhealthyNotes are no problem by themselves, but a consumer that has one is not called healthy.
var unhealthyNotes = []api.NoteKind{api.NoteGivenUp, api.NoteTerminated, api.NotePaced}

// Verdict returns the words between a consumer's name and the text of its diagnosis, such as "is stuck".
func Verdict(s *api.ConsumerSummary) string {
	switch i := slices.IndexFunc(rules, func(r rule) bool { return r.cause == s.Cause }); {
	case i >= 0:
		return rules[i].verdict
	case s.Cause != api.CauseHealthy:
		return stuckVerdict
	case slices.ContainsFunc(s.Notes, func(n api.Note) bool { return n.Kind == api.NoteFinding }):
		return "needs attention"
	case !s.IsWell(), slices.ContainsFunc(s.Notes, func(n api.Note) bool { return slices.Contains(unhealthyNotes, n.Kind) }):
		return "is not stuck"
	case len(s.Unknown) > 0:
		return "looks healthy"
	}
	return "is healthy"
}

// NeedsAttention reports whether somebody should look at a consumer with the given cause. A pause or a later start is
// intended, and an unknown cause clears up by itself.
func NeedsAttention(cause api.Cause) bool {
	return cause != api.CauseHealthy && cause != api.CausePaused && cause != api.CauseNotStarted && cause != api.CauseUnknown
}

// Fails reports whether a diagnosis makes midge explain fail. The metrics and the live page count the same. [I-14]
func Fails(d *api.Diagnosis) bool { return NeedsAttention(d.Cause) || api.HasProblem(d.Notes) }

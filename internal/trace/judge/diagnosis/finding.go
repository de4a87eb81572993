package diagnosis

import (
	"slices"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/jetstream/api"
)

// MayHideFinding reports whether a consumer looks well to its leader while it has work, or has given up messages.
// Only the findings know whether its workers differ from their past, and what is expected.
func MayHideFinding(s *api.ConsumerSummary) bool {
	return s.IsWell() && (s.NumPending > 0 || s.NumAckPending > 0 || slices.ContainsFunc(s.Notes, isAboutGivenUp))
}

func isAboutGivenUp(n api.Note) bool { return n.Kind == api.NoteGivenUp }

// AddFinding adds the worst of an account's findings about such a consumer as a problem, so that the two never
// contradict each other. [I-57]
func AddFinding(s *api.ConsumerSummary, findings []flows.Finding) {
	isOwn := func(f flows.Finding) bool { return f.Stream == s.Stream && f.Consumer == s.Consumer }
	i := slices.IndexFunc(findings, func(f flows.Finding) bool {
		return isOwn(f) && f.Kind != flows.KindGivenUp && f.Kind != flows.KindRemoved // its notes have those
	})
	if i >= 0 && MayHideFinding(s) {
		s.Notes = append(s.Notes, api.Note{Kind: api.NoteFinding, Problem: true, Text: findings[i].Text, Remedy: findings[i].Remedy})
	}
	j := slices.IndexFunc(s.Notes, isAboutGivenUp)
	if j >= 0 && slices.ContainsFunc(findings, func(f flows.Finding) bool { return isOwn(f) && f.Kind == flows.KindGivenUp }) {
		s.Notes[j].Problem = true
	}
}

package livepage

// This file adds the notes that are problems to the view. midge explain fails for them although no consumer is stuck,
// so they need attention too. [I-1] [I-15]

import (
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/jetstream/api"
)

// maxFindingsPerNoteKind limits the problems among the findings, so that they do not crowd out the others.
const maxFindingsPerNoteKind = 3

// ProblemView is a problem of a stream, or of one of its healthy consumers.
type ProblemView struct {
	NoteView
	Consumer *Link `json:"consumer,omitempty"` // nil if it is about the stream

	kind        api.NoteKind
	rawConsumer string // not sanitized
}

// problemsByStream returns the problems that s reports, by account and stream.
func (s *server) problemsByStream() map[consumerName][]*api.ProblemNote {
	report := s.causes()
	problems := make(map[consumerName][]*api.ProblemNote)
	for i := range report.Problems {
		p := &report.Problems[i]
		stream := consumerName{account: p.Account, stream: p.Stream}
		problems[stream] = append(problems[stream], p)
	}
	return problems
}

// problemsOf returns the problems in a leader's report. Their links have no address yet.
func problemsOf(r streamReport) (list []ProblemView) {
	if !r.isFromLeader() {
		return nil
	}
	for _, p := range r.problems {
		v := ProblemView{NoteView: newNoteView(&p.Note, p.Stream), kind: p.Kind, rawConsumer: p.Consumer}
		if p.Consumer != "" {
			v.Consumer = &Link{Text: tracepage.SanitizeText(p.Consumer)}
		}
		list = append(list, v)
	}
	return list
}

// countProblems returns the number of problems, including those that the servers have not listed.
func countProblems(all []*server) (n int) {
	for _, s := range all {
		n += len(s.causes().Problems) + s.causes().NumUnlistedProblems
	}
	return n
}

// addProblems adds the first problems of each kind, and the number of the others.
func (f *findings) addProblems(v *View) {
	numByKind, numOthers := make(map[api.NoteKind]int), v.numProblems
	for i := range v.Streams {
		s := &v.Streams[i]
		for _, p := range s.Problems {
			numByKind[p.kind]++
			if numByKind[p.kind] > maxFindingsPerNoteKind {
				continue
			}
			numOthers--
			name, address := "Stream "+s.Name, addressOf("streams/"+s.Key)
			if c := p.Consumer; c != nil {
				name, address = s.Name+" > "+c.Text, c.Address
			}
			*f = append(*f, Finding{Title: name + " has a problem", Detail: s.Account + ": " + p.Text, Address: address})
		}
	}
	if numOthers > 0 {
		f.add(false, "streams", wording.Count(numOthers, "more problem"), "midge explain --all-streams lists all of an account")
	}
}

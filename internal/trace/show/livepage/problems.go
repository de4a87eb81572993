package livepage

// This file adds the notes that are problems to the view of their stream. [I-1] [I-15]

import (
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/jetstream/api"
)

// ProblemView is a problem of a stream, or of one of its healthy consumers.
type ProblemView struct {
	NoteView
	Consumer *Link `json:"consumer,omitempty"` // nil if it is about the stream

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
		v := ProblemView{NoteView: newNoteView(&p.Note, p.Stream), rawConsumer: p.Consumer}
		if p.Consumer != "" {
			v.Consumer = &Link{Text: tracepage.SanitizeText(p.Consumer)}
		}
		list = append(list, v)
	}
	return list
}

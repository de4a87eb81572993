package explain

// This file finds the part of the messages that weighted mappings keep from every receiver. [I-1]

import (
	"fmt"
	"math"
	"slices"

	"github.com/midge-nats/midge/conf"
)

// share is a part of the messages: all of them, or those for which a mapping draws one destination.
type share struct {
	percent int  // of the messages that reach the mapping
	note    Step // what to say if nobody gets them; empty if that is said elsewhere

	isPublished bool       // they enter an account
	isReceived  bool       // somebody gets them, or may
	lostBehind  []float64  // for each other server that gets them, the fraction that its own mappings lose
	mappings    [][]*share // the further mappings that they reach, each with its shares
}

// currentShare returns the share that the walk is following.
func (k *deliveryWalk) currentShare() *share {
	if k.share == nil {
		return &k.allMessages
	}
	return k.share
}

// publishShare is like publish, for the given percentage of the messages that reach the mapping m.
func (k *deliveryWalk) publishShare(acc *conf.Account, m *conf.Mapping, percent int, subj string, importChain []*conf.Import) *share {
	s := &share{percent: percent}
	if percent < 100 {
		s.note = Step{fmt.Sprintf("nobody gets the %d %% that the mapping of account %s puts on %q", percent, acc.Name, subj), m.Pos.String()}
	}
	outer := k.share
	k.share = s
	k.publish(acc, subj, importChain)
	k.share = outer
	return s
}

// mayGetMessage reports whether r gets the message, or whether that is unknown.
func (r Receiver) mayGetMessage() bool { return r.Refused == "" }

// addHopResult records what becomes of the share behind a link. found are the receivers there.
func (s *share) addHopResult(h *hop, found []Receiver) {
	if !slices.ContainsFunc(found, Receiver.mayGetMessage) {
		return
	}
	if h.visit != nil && h.visit.LostPercent > 0 {
		s.lostBehind = append(s.lostBehind, float64(h.visit.LostPercent)/100)
	} else {
		s.isReceived = true
	}
}

// findLoss returns the fraction of the share that certainly reaches nobody, and the notes that say which messages those
// are. If mayBeStored is set, any message that enters an account may have a receiver that the walk has not seen.
func (s *share) findLoss(mayBeStored bool) (lost float64, notes []Step) {
	if s.isReceived || (s.isPublished && mayBeStored) {
		return 0, nil
	}
	lost = 1
	for _, behind := range s.lostBehind {
		lost *= behind
	}
	for _, shares := range s.mappings { // each mapping draws by itself
		sum := 0.0
		for _, part := range shares {
			l, n := part.findLoss(mayBeStored)
			sum, notes = sum+l*float64(part.percent), append(notes, n...)
		}
		lost *= sum / 100
	}
	switch {
	case lost == 0:
		return 0, nil
	case lost == 1 && s.note.Text != "":
		return 1, []Step{s.note}
	}
	return lost, notes
}

// noteLoss sets LostPercent and adds the notes, if some of the messages are lost and others are not.
func (k *deliveryWalk) noteLoss() {
	lost, notes := k.allMessages.findLoss(k.model.interest == nil || k.isStoredForSession)
	if lost == 0 || lost == 1 {
		return
	}
	k.result.LostPercent = min(max(int(math.Round(lost*100)), 1), 99)
	for _, n := range notes {
		k.addNote(n)
	}
}

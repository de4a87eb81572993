package watchserver

// A watch asks the streams that store a message to follow it. The request travels in the message's mark, and the
// streams send their events straight to the watch's subject. So the entry server keeps nothing. [D-42]

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// Limits of a followRequest.
const (
	maxFollowIDBytes  = 32
	maxFollowSubjects = watch.MaxWatches + 1 // the standing watches share one
)

// followRequest says where the lifecycle events of a message go. It is zero if no watch wants them.
type followRequest struct {
	id       string
	subjects []string
}

// LifeSubject returns the subject for the lifecycle events of the messages that this server's standing watches select.
func (e *Engine) LifeSubject() string { return watch.LifePrefix + e.reports.Inbox }

// askToFollow adds w to those who get the message's lifecycle events, if it wants them.
func (s *watchedMsg) askToFollow(w *Watch) {
	dest, acc := w.config.LifeDest, s.engine.broker.SystemAccount()
	wantsEvents := dest != "" && !w.hasFilter() && acc != nil
	if !wantsEvents || slices.Contains(s.follow.subjects, dest) || !acc.HasInterest([]byte(dest)) {
		return
	}
	if s.follow.id == "" {
		s.follow.id = strconv.FormatUint(rand.Uint64(), 36)
	}
	s.follow.subjects = append(s.follow.subjects, dest)
	s.result.FollowID = s.follow.id
}

// FollowRequest returns what a stream that stores the message needs to follow it.
func (s *watchedMsg) FollowRequest() (id string, subjects []string) {
	return s.follow.id, s.follow.subjects
}

// addMark adds the mark k to a message, with the request if the link has room for it. It reports whether k was added.
func (r *followRequest) addMark(x core.Crossing, k mark.Trace) bool {
	whole := k
	whole.FollowID, whole.FollowSubjects = r.id, strings.Join(r.subjects, " ")
	return x.AddMarks(mark.Set{Watch: &whole}.Encode()) || (r.id != "" && x.AddMarks(mark.Set{Watch: &k}.Encode()))
}

// readFollowRequest returns the request in another server's mark. It accepts only the subjects of watches.
func readFollowRequest(k *mark.Trace) followRequest {
	if k.FollowID == "" || len(k.FollowID) > maxFollowIDBytes {
		return followRequest{}
	}
	r := followRequest{id: k.FollowID}
	for subj := range strings.FieldsSeq(k.FollowSubjects) {
		isOfWatch := strings.HasPrefix(subj, watch.ResultPrefix) || strings.HasPrefix(subj, watch.LifePrefix)
		if isOfWatch && subject.ValidLiteral(subj) && len(r.subjects) < maxFollowSubjects && !slices.Contains(r.subjects, subj) {
			r.subjects = append(r.subjects, subj)
		}
	}
	return r
}

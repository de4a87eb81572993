package stream

import (
	"cmp"
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// Describe fills in the configuration and state for a stream info response. It first waits until the items that are
// already in the inbox have been processed. [J-7]
func (s *Stream) Describe(info *api.StreamInfo, q *api.StreamInfoRequest, page *api.Paged) *api.Error {
	var state api.StreamState
	var now time.Time
	var list *subjects.Page
	isComplete := true
	if q != nil && q.SubjectsFilter != "" && subject.Valid(q.SubjectsFilter) {
		list = subjects.NewPage(q.SubjectsFilter, q.Offset, api.SubjectsPage)
	}
	read := func() {
		state, now = s.APIState(q), s.clock.WallTime().UTC()
		if list != nil {
			isComplete = s.Messages.ReadSubjectPage(list)
		}
	}
	if !s.readIfIdle(read) && s.Inspect(read) != nil {
		return api.ErrStreamNotFound
	}
	// The rest of a long list of subjects is read while the stream goes on storing messages.
	for !isComplete {
		isComplete = s.Messages.ReadSubjectPage(list)
	}
	if list != nil && list.Total > 0 {
		page.Cut(list.Total, q.Offset, api.SubjectsPage)
		state.Subjects = make(map[string]uint64, len(list.Subjects))
		for _, sub := range list.Subjects {
			state.Subjects[sub.Subject] = sub.Messages
		}
	}
	info.Config = s.Config().Shown()
	info.Created = &s.Created
	info.State = &state
	info.Time = &now
	return nil
}

// APIState returns the stream's state as the API reports it, without the list of subjects.
func (s *Stream) APIState(q *api.StreamInfoRequest) api.StreamState {
	st := s.Messages.State()
	out := api.StreamState{
		Messages: st.Messages, Bytes: st.Bytes, FirstSeq: st.FirstSeq, LastSeq: st.LastSeq,
		FirstTime: st.FirstTime.UTC(), LastTime: st.LastTime.UTC(), NumSubjects: st.Subjects, NumDeleted: int(st.Deleted),
		Consumers: int(s.numVisibleConsumers.Load()),
	}
	if st.Lost.Count > 0 {
		out.Lost = &api.Lost{Msgs: st.Lost.Seqs, Bytes: st.Lost.Bytes}
	}
	if q == nil {
		return out
	}
	if q.DeletedDetails {
		for d := range s.Messages.Deleted() {
			for seq := d.First; seq <= d.Last && len(out.Deleted) < maxDeletedDetails; seq++ {
				out.Deleted = append(out.Deleted, seq)
			}
			if len(out.Deleted) == maxDeletedDetails {
				break
			}
		}
	}
	return out
}

// maxDeletedDetails is the maximum number of deleted sequences in a stream info response.
const maxDeletedDetails = 1 << 20

// SyncLevel returns the durability that the stream's publish acknowledgements guarantee. [J-62]
func (s *Stream) SyncLevel() file.SyncLevel { return s.Env.syncLevel(s.Config()) }

// SyncInfo returns the sync level and the time of the last sync of a file stream, or nil for a memory stream.
func (s *Stream) SyncInfo() *api.SyncInfo {
	if s.Config().Storage == api.MemoryStorage {
		return nil
	}
	return &api.SyncInfo{Level: s.SyncLevel().String(), Last: s.Messages.State().LastSync.UTC()}
}

// HealthProblems returns the problems that a health check reports: the stream is read only, a consumer is offline, or
// messages are damaged.
func (s *Stream) HealthProblems() []api.HealthProblem {
	var list []api.HealthProblem
	if err := s.readOnlyErr.Load(); err != nil {
		list = append(list, api.HealthProblem{
			Type: "STREAM", Account: s.Env.Account.Name(), Stream: s.Name,
			Text: fmt.Sprintf("JetStream stream '%s > %s' is read only: %v", s.Env.Account.Name(), s.Name, *err),
		})
	}
	for _, name := range *cmp.Or(s.offlineNames.Load(), new([]string)) {
		list = append(list, api.HealthProblem{
			Type: "CONSUMER", Account: s.Env.Account.Name(), Stream: s.Name, Consumer: name,
			Text: fmt.Sprintf("JetStream consumer '%s > %s > %s' could not be recovered", s.Env.Account.Name(), s.Name, name),
		})
	}
	if lost := s.Messages.State().Lost; lost.Count > 0 {
		what := "has lost %d messages to damage on disk"
		if s.Replicated {
			what = "has %d messages that are damaged on this server, and have not been repaired from other replicas yet"
		}
		list = append(list, api.HealthProblem{
			Type: "STREAM", Account: s.Env.Account.Name(), Stream: s.Name,
			Text: fmt.Sprintf("JetStream stream '%s > %s' "+what, s.Env.Account.Name(), s.Name, lost.Count),
		})
	}
	return list
}

package diagnosis

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// maxOriginSilence is how long an origin may be silent, unless its consumer's heartbeats are rarer.
	maxOriginSilence = 10 * time.Second
	// setupTime is how long a new stream may take to reach its origins.
	setupTime = 2 * time.Second
)

// SourceFacts is what is known about a mirror or source.
type SourceFacts struct {
	*api.SourceInfo
	IsMirror       bool
	Config         *api.StreamSource // nil if unknown
	IsEmpty        bool              // it is known never to have had a message
	Blockage       string            // why the stream cannot store its next message, or ""
	BlockedBy      *api.Error        // the refusal behind Blockage, or nil
	ErrorKind      drops.ErrorKind   // of that refusal
	IsBackPressure bool              // the stream is full, and its consumers make room
	Reach          Reach
	Way            Way
	Heartbeat      time.Duration // of the consumer on the origin; 0 if unknown
	// FirstMissed and LastMissed are the sequences that a mirror has from an earlier stream of its origin's name, or 0.
	FirstMissed, LastMissed uint64
	// HidesSubjects is set if the asker may see no filter. [I-3]
	HidesSubjects bool
}

// SourcesFromInfo returns the facts that stream info gives. [I-13]
func SourcesFromInfo(info *api.StreamInfo) (list []SourceFacts) {
	isEmpty := info.State != nil && info.State.LastSeq == 0
	if info.Mirror != nil {
		list = append(list, SourceFacts{SourceInfo: info.Mirror, IsMirror: true, IsEmpty: isEmpty})
	}
	for _, i := range info.Sources {
		if i != nil {
			list = append(list, SourceFacts{SourceInfo: i, IsEmpty: isEmpty})
		}
	}
	return list
}

// DiagnoseSources returns the diagnoses of a stream's mirror or sources. age is the time since the stream was created.
// [I-11]
func DiagnoseSources(stream string, sources []SourceFacts, age time.Duration) (list []api.SourceSummary) {
	for i := range sources {
		list = append(list, diagnoseSource(stream, &sources[i], age))
	}
	return list
}

func diagnoseSource(stream string, f *SourceFacts, age time.Duration) api.SourceSummary {
	s := api.SourceSummary{Stream: stream, Origin: f.Name, Kind: choose(f.IsMirror, "mirror", "source"), Lag: f.Lag}
	s.Diagnosis = api.Diagnosis{Cause: api.CauseHealthy, Also: []api.Cause{}}
	switch isNew := f.Active < 0 && age <= setupTime; {
	case f.isOutOfReach() && !isNew: // an error would be from before
		s.Cause, s.Text, s.Remedy = describeSilence(f)
	case f.Error != nil:
		s.Cause, s.Text, s.Remedy = describeOriginError(f)
	case f.Active > max(maxOriginSilence, 2*f.Heartbeat), f.Active < 0 && !isNew:
		s.Cause, s.Text, s.Remedy = describeSilence(f)
	case f.Active < 0:
		s.Text = "it is being set up."
	case f.Lag > 0:
		s.Text = fmt.Sprintf("it is %s behind its origin.", countMessages(f.Lag))
	default:
		s.Text = describeSelection(f)
		s.Redacted = f.HidesSubjects && (f.FilterSubject != "" || len(f.SubjectTransforms) > 0)
	}
	if f.Blockage != "" {
		s.Notes = []api.Note{{
			Kind: api.NoteBlocked, Problem: !f.IsBackPressure,
			Text:   "the stream cannot store the next message from its origin: " + plainSentence(f.Blockage) + ".",
			Remedy: remedyForBlockage(f) + " The later messages wait in the origin, as long as its own limits keep them.",
		}}
	}
	if f.LastMissed > 0 {
		s.Notes = append(s.Notes, api.Note{
			Kind: api.NoteRecreated, Problem: true,
			Text: fmt.Sprintf(
				"its origin was deleted and created again. The mirror lacks the new origin's messages %d to %d: under those sequences it has the old one's.",
				f.FirstMissed, f.LastMissed),
			Remedy: replaceMirror + " A stream with a source would have begun again by itself.",
		})
	}
	return s
}

func remedyForBlockage(f *SourceFacts) string {
	switch f.BlockedBy {
	case api.ErrInsufficientResources: // it may be the disk or the memory rather than a limit
		return drops.Remedy(drops.StreamLimits.String(), &drops.Record{ErrorKind: f.ErrorKind})
	case api.ErrStreamSealed:
		return "A sealed stream cannot be opened again. Copy the origin to another stream."
	case api.ErrStreamMessageExceedsMaximum:
		return "Raise the stream's max_msg_size."
	}
	return "Raise that limit."
}

// describeSelection describes a mirror or source that has caught up. Nobody has compared its messages with the
// origin's.
func describeSelection(f *SourceFacts) string {
	var filters, limits []string
	for _, t := range f.SubjectTransforms {
		filters = append(filters, cmp.Or(t.Source, ">"))
	}
	if f.FilterSubject != "" {
		filters = append(filters, f.FilterSubject)
	}
	if len(filters) > 0 && f.HidesSubjects {
		limits = append(limits, "by a filter")
	} else if len(filters) > 0 {
		limits = append(limits, choose(len(filters) == 1, "filter ", "filters ")+listSome(filters))
	}
	if c := f.Config; c != nil && c.OptStartSeq > 0 {
		limits = append(limits, fmt.Sprint("opt_start_seq ", c.OptStartSeq))
	} else if c != nil && c.OptStartTime != nil {
		limits = append(limits, "opt_start_time "+c.OptStartTime.UTC().Format(time.RFC3339))
	}
	switch selection := " (" + strings.Join(limits, "; ") + ")."; {
	case len(limits) == 0 && f.IsEmpty:
		return "it has caught up with its origin, which has no messages."
	case len(limits) == 0:
		return "it has caught up with its origin."
	case f.IsEmpty:
		return "it has no messages, because its origin has none that it selects" + selection
	default:
		return "it has caught up with the messages of its origin that it selects" + selection
	}
}

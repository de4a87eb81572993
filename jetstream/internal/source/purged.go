package source

import (
	"bytes"
	"encoding/json"
	"errors"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// A delete marker that purges a subject may expire in the origin before a disconnected mirror or source has received
// it. The only sign of the marker is then a gap in the sequences, and the purged messages remain in the local stream.
// So when a stream that allows rollups reconnects, it requests the list of subjects that the origin still has, and
// logs a warning about subjects that exist only locally. [J-94] [J-97]
//
// The check never purges anything: the origin may instead have lost its disk, and then the local stream has the last
// copy of those messages.

// purgeCheck is the state of the check for missed purges.
type purgeCheck struct {
	request    originRequest // the pending STREAM.INFO request
	seq        uint64        // last origin sequence that the local stream had stored when the check began
	numPending uint64        // number of messages after seq that the origin had when the check began
}

const (
	minMarkerTTL        = time.Second // minimum TTL of a delete marker
	maxComparedSubjects = 100_000     // maximum number of subjects in one STREAM.INFO response
)

// streamInfoResponse holds the relevant fields of the response to STREAM.INFO.
type streamInfoResponse struct {
	Error  *api.Error `json:"error"`
	Config struct {
		Retention   api.Retention `json:"retention"`
		MaxMsgs     int64         `json:"max_msgs"`
		MaxBytes    int64         `json:"max_bytes"`
		MaxAge      time.Duration `json:"max_age"`
		AllowRollup bool          `json:"allow_rollup_hdrs"`
		AllowMsgTTL bool          `json:"allow_msg_ttl"`
	} `json:"config"`
	State struct {
		FirstSeq    uint64            `json:"first_seq"`
		LastSeq     uint64            `json:"last_seq"`
		NumSubjects int               `json:"num_subjects"`
		Subjects    map[string]uint64 `json:"subjects"`
	} `json:"state"`
}

// checkForPurges starts the check for subjects that the origin purged while sourcing was interrupted.
func (src *Source) checkForPurges(pending uint64) {
	c := src.stream.Config()
	if !c.AllowRollup || c.SubjectTransform != nil || src.seq == 0 {
		return
	}
	if interruption := time.Duration(src.env.Clock.Now() - src.sourcedAt).Abs(); interruption < minMarkerTTL {
		return
	}
	for _, m := range src.transforms {
		if m.compiled != nil {
			return
		}
	}
	// If an earlier check is still pending, keep the position at which it began.
	if src.purgeCheck.request.sub == nil {
		src.purgeCheck.seq, src.purgeCheck.numPending = src.seq, pending
	}
	src.requestStreamInfo("")
}

// requestStreamInfo sends a STREAM.INFO request to the origin. Unless filter is empty, the response also lists the
// origin's subjects that match it.
func (src *Source) requestStreamInfo(filter string) {
	src.endPurgeCheck()
	var body []byte
	if filter != "" {
		body, _ = json.Marshal(&api.StreamInfoRequest{SubjectsFilter: filter}) // cannot fail: a string always encodes
	}
	id := nuid.Next()
	sub, err := src.subscribeAndForward("$JSC.R."+id, id, true)
	if err != nil {
		return // cannot happen: the subject is valid
	}
	src.purgeCheck.request = originRequest{id, sub}
	src.sendRequest("STREAM.INFO."+src.config.Name, []byte("$JSC.R."+id), body)
}

func (src *Source) endPurgeCheck() {
	if src.purgeCheck.request.sub != nil {
		src.env.Account.RemoveHandler(src.purgeCheck.request.sub)
	}
	src.purgeCheck.request = originRequest{}
}

// compareSubjectsWithOrigin handles the origin's STREAM.INFO response during the check for missed purges.
func (src *Source) compareSubjectsWithOrigin(body []byte) {
	var is streamInfoResponse
	if err := json.Unmarshal(body, &is); err != nil {
		return
	}
	src.endPurgeCheck()
	missed := is.State.LastSeq - min(src.purgeCheck.seq+src.purgeCheck.numPending, is.State.LastSeq)
	c := &is.Config
	mayExpirePurgeMarkers := c.Retention == api.LimitsRetention && c.AllowRollup && c.AllowMsgTTL
	if is.Error != nil || missed == 0 || !mayExpirePurgeMarkers {
		return
	}
	if is.State.NumSubjects > 0 && is.State.Subjects == nil {
		src.requestStreamInfo(">")
		return
	}
	if gone, err := src.findLocalOnlySubjects(&is); errors.Is(err, errTooManySubjects) {
		src.env.Log.Warnf("JetStream stream '%s > %s': %q has too many subjects to find out what was purged there while it could not be reached",
			src.env.Account.Name(), src.env.Stream, src.config.Name)
	} else if err != nil {
		src.env.Log.Warnf("JetStream stream '%s > %s': cannot find out what was purged in %q while it could not be reached: %v",
			src.env.Account.Name(), src.env.Stream, src.config.Name, err)
	} else if len(gone) > 0 {
		src.env.Log.Warnf("JetStream stream '%s > %s': subjects that only this stream has: %d. %q has purged or lost them while it could not be reached. "+
			"Compare the two with nats stream subjects. If they are meant to go: nats stream purge %s --subject SUBJECT",
			src.env.Account.Name(), src.env.Stream, len(gone), src.config.Name, src.env.Stream)
	}
}

var errTooManySubjects = errors.New("too many subjects to compare")

// findLocalOnlySubjects returns the subjects that exist in the local stream but not in the origin. It omits subjects
// that a limit or a TTL may have removed from the origin. It returns errTooManySubjects if there are too many to
// compare, and also fails if a message cannot be read.
func (src *Source) findLocalOnlySubjects(is *streamInfoResponse) (list []string, err error) {
	if is.State.NumSubjects > len(is.State.Subjects) {
		return nil, errTooManySubjects
	}
	seqs, ok := src.env.Messages.LastSeqs(store.NewFilter(">"), 0, maxComparedSubjects)
	if !ok {
		return nil, errTooManySubjects
	}
	c := &is.Config
	var rec store.Record
	for _, seq := range seqs {
		if err := src.env.Messages.Load(seq, &rec); err != nil {
			if !errors.Is(err, store.ErrDeleted) && !errors.Is(err, store.ErrNotFound) {
				return nil, err
			}
			continue
		}
		if _, there := is.State.Subjects[string(rec.Subject)]; there {
			continue
		}
		at := src.originSeq(&rec)
		// Skip a message that is not from this origin, or that was stored after the check began.
		if at == 0 || at > src.purgeCheck.seq {
			continue
		}
		// Skip a message that may have expired in the origin. A mirror can tell from the message's timestamp. A source
		// does not keep the origin's timestamps, so it skips every message.
		mayHaveExpired := c.MaxAge > 0 && (!src.isMirror || rec.Time+int64(c.MaxAge) <= src.env.Clock.Now())
		mayBeOverLimit := (c.MaxMsgs > 0 || c.MaxBytes > 0) && at < is.State.FirstSeq
		hasTTL := protocol.HeaderValue(rec.Header, "Nats-TTL") != nil
		if !mayHaveExpired && !mayBeOverLimit && !hasTTL {
			list = append(list, string(rec.Subject))
		}
	}
	return list, nil
}

// originSeq returns the sequence that a stored message has in the origin, or 0 if the message did not come from this
// origin.
func (src *Source) originSeq(rec *store.Record) uint64 {
	if src.isMirror {
		return rec.Seq
	}
	o, ok := headers.ParseOrigin(rec.Header)
	isOwn := ok && o.IsStream(src.config.Name) && string(o.StreamID) == src.OriginID()
	if !isOwn || !bytes.Equal(o.Subject, rec.Subject) {
		return 0
	}
	return o.Seq
}

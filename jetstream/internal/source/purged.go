package source

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// A marker that purges a subject may expire in the origin before a copy that was away has seen it.
// Its only trace is then a missing sequence, and the purged messages stay here. So a copy that
// obeys markers asks on its return which subjects the origin still has, and logs those that exist
// only here. [J-94] [J-97]
//
// It purges nothing by itself: the origin may as well have lost its disk, and then this is
// the last copy.

// absence is the state of that check.
type absence struct {
	call    originRequest // awaits its answer
	seq     uint64        // what the copy had then
	pending uint64        // messages behind it that the origin had
}

const (
	shortestMarker = time.Second // no marker expires before
	maxCompared    = 100_000     // subjects, as many as an answer has
)

// originStream is what is read of the answer to STREAM.INFO.
type originStream struct {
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

// lookForPurged asks what became of the origin while nothing was copied.
func (src *Source) lookForPurged(pending uint64) {
	c := src.stream.Config()
	if !c.AllowRollup || c.SubjectTransform != nil || src.seq == 0 || src.env.Clock.Now()-src.sourced < int64(shortestMarker) {
		return
	}
	for _, m := range src.maps {
		if m.to != nil {
			return
		}
	}
	if src.absence.call.sub == nil { // else an earlier question is still open
		src.absence.seq, src.absence.pending = src.seq, pending
	}
	src.askForSubjects("")
}

// askForSubjects asks for the origin's state, with the subjects that a filter matches.
func (src *Source) askForSubjects(filter string) {
	src.endAbsence()
	var body []byte
	if filter != "" {
		body, _ = json.Marshal(&api.StreamInfoRequest{SubjectsFilter: filter}) // a text has a JSON form
	}
	id := nuid.Next()
	sub, err := src.handleWith("$JSC.R."+id, id, true)
	if err != nil {
		return // never: the subject is valid
	}
	src.absence.call = originRequest{id, sub}
	src.sendRequest("STREAM.INFO."+src.config.Name, []byte("$JSC.R."+id), body)
}

func (src *Source) endAbsence() {
	if src.absence.call.sub != nil {
		src.env.Account.Unhandle(src.absence.call.sub)
	}
	src.absence.call = originRequest{}
}

// compareSubjects handles the answer to askForSubjects.
func (src *Source) compareSubjects(body []byte) {
	var is originStream
	if err := json.Unmarshal(body, &is); err != nil {
		return
	}
	src.endAbsence()
	missed := is.State.LastSeq - min(src.absence.seq+src.absence.pending, is.State.LastSeq)
	c := &is.Config
	if is.Error != nil || missed == 0 || c.Retention != api.LimitsRetention || !c.AllowRollup || !c.AllowMsgTTL {
		return
	}
	if is.State.NumSubjects > 0 && is.State.Subjects == nil {
		src.askForSubjects(">")
		return
	}
	if gone, ok := src.findGone(&is); !ok {
		src.env.Log.Warnf("JetStream stream '%s > %s': %q has too many subjects to find out what was purged there while it could not be reached",
			src.env.Account.Name(), src.env.Stream, src.config.Name)
	} else if len(gone) > 0 {
		src.env.Log.Warnf("JetStream stream '%s > %s': subjects that only this stream has: %d, such as %q. %q has purged or lost them while it could not be reached. "+
			"If they are meant to go: nats stream purge %s --subject SUBJECT",
			src.env.Account.Name(), src.env.Stream, len(gone), gone[0], src.config.Name, src.env.Stream)
	}
}

// findGone returns the subjects that only the copy has, and that no limit can have taken
// from the origin. It reports false if there are too many to tell.
func (src *Source) findGone(is *originStream) (list []string, ok bool) {
	if is.State.NumSubjects > len(is.State.Subjects) {
		return nil, false
	}
	seqs, ok := src.env.Messages.LastSeqs(store.NewFilter(">"), 0, maxCompared)
	c := &is.Config
	var rec store.Record
	for _, seq := range seqs {
		if err := src.env.Messages.Load(seq, &rec); err != nil {
			if !errors.Is(err, store.ErrDeleted) && !errors.Is(err, store.ErrNotFound) {
				return nil, false
			}
			continue
		}
		if _, there := is.State.Subjects[string(rec.Subject)]; there {
			continue
		}
		at := src.originSeq(&rec)
		switch {
		case at == 0, at > src.absence.seq: // of somebody else, or newer than the answer
		case c.MaxAge > 0 && (!src.mirror || rec.Time+int64(c.MaxAge) <= src.env.Clock.Now()): // a source does not know how old it was
		case (c.MaxMsgs > 0 || c.MaxBytes > 0) && at < is.State.FirstSeq:
		case protocol.HeaderValue(rec.Header, "Nats-TTL") != nil:
		default:
			list = append(list, string(rec.Subject))
		}
	}
	return list, ok
}

// originSeq returns the sequence that a message has in the origin, 0 if it is not from there.
func (src *Source) originSeq(rec *store.Record) uint64 {
	if src.mirror {
		return rec.Seq
	}
	f := bytes.Split(protocol.HeaderValue(rec.Header, "Nats-Stream-Source"), []byte(" "))
	if len(f) != 6 || string(f[0]) != src.config.Name || string(f[4]) != string(rec.Subject) || string(f[5]) != src.originHash() {
		return 0
	}
	seq, _ := strconv.ParseUint(string(f[1]), 10, 64) // 0 for what a client has written
	return seq
}

package source

import (
	"encoding/json"
	"hash/fnv"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// Origin is a stream that this one copies from, as its mirror or as one of its sources. It reads
// through a consumer of the other stream, using the API like any client, so that stream may be in
// another account or domain. [jetstream-api.md 9]
//
// An origin that removes acknowledged messages has a durable consumer for each copy. The answers to
// flow control acknowledge what is stored here and nothing else, so each message is always in at
// least one of the two streams. [J-106] [ADR-60]
//
// It belongs to the stream's goroutine.
type Origin struct {
	// Immutable after construction.
	stream   Stream
	env      *Env
	source   *api.StreamSource
	mirror   bool
	maps     []originMap
	consumer string // name of the consumer that reads

	// How far the copy is.
	cursor   store.Consumer // of a source, and of a mirror that knows its origin's identity
	identity string         // of the stream that was copied, "" if it never said
	seq      uint64         // the last sequence of the origin that is stored here, or need not be
	copied   int64          // when that was, or later; Unix nanoseconds

	// The conversation.
	call            originCall
	messages        *core.Subscription
	feed            string // distinguishes the current subscription's messages from an older one's
	deliver         string // their subject
	durable         bool   // the consumer waits for acknowledgements
	mayExist        bool   // such a consumer may exist, possibly from an earlier attempt
	fresh           bool   // the consumer begins again: the next message is its first
	exact           bool   // and was given a start sequence
	unheard         bool   // nobody received the reset call
	askedAt         int64  // when the last call was made, Unix nanoseconds
	activeAt        int64  // when it last sent more than a heartbeat, or was asked
	lastConsumerSeq uint64 // the consumer sequence of the last message that came
	done            store.SeqPair
	again           clock.Timer // the next attempt, or the next checkAlive
	wait            time.Duration
	alive           bool
	plain           bool // the origin's server is too old for the newer consumer options

	waiting originQueue // what the stream has no room for
	absence absence

	// Shown in the stream's information.
	pending uint64 // messages behind the last one that came
	missing uint64 // messages that the origin had when the consumer was made, and that have not come
	contact int64  // Unix nanoseconds, 0 for never
	err     *api.Error
	direct  []*core.Subscription // direct gets of a mirror
}

// originMap maps subjects of the origin; of several the first that matches
// counts. A nil transform only filters.
type originMap struct {
	source, dest string
	to           *subject.Transform
}

const (
	originBeat    = time.Second
	originSilence = 3 * originBeat // then the consumer is gone
	originRetry   = time.Second
	originPatient = 15 * time.Second
	originStall   = 5 * time.Minute // of heartbeats alone, see handleStatus
	mirrorLag     = 10              // at most, to answer direct gets
	cursorPrefix  = "$source "
	mirrorPrefix  = "$mirror "
)

// New makes the origin for a source or a mirror. lastTime is the time of the last message
// that is stored, in Unix nanoseconds.
func New(s Stream, env *Env, src *api.StreamSource, mirror bool, lastTime int64) (*Origin, error) {
	o := &Origin{stream: s, env: env, source: src, mirror: mirror, wait: originRetry, copied: lastTime}
	o.again.Fire = func(int64) { o.checkAlive() }
	for _, t := range src.SubjectTransforms {
		m := originMap{source: t.Source, dest: t.Destination}
		if t.Destination != "" {
			tr, err := api.NewTransform(t)
			if err != nil {
				return nil, err
			}
			m.to = tr
		}
		if m.source == "" {
			m.source = ">"
		}
		o.maps = append(o.maps, m)
	}
	kind := "JS_SRC_"
	if mirror {
		kind = "JS_MIRROR_"
	}
	o.consumer = kind + token.ShortName(o.env.Domain+" "+o.env.Account.Name()+" "+o.env.Stream+" "+o.key(), 8)
	if src.Consumer != nil {
		o.consumer, o.durable = src.Consumer.Name, true
	}
	if err := o.openCursor(); err != nil {
		return nil, err
	}
	o.mayExist = o.identity != "" // it was there before
	if src.Consumer == nil {
		env.Readers.addUser(o.reader(), !env.InMemory)
	}
	return o, nil
}

// reader describes the consumer that the origin has for this copy.
func (o *Origin) reader() *reader {
	return &reader{API: apiPrefix(o.source), Stream: o.source.Name, Name: o.consumer, Metadata: o.metadata()}
}

// Remember records that the origin's consumer is to be deleted when no copy uses it, even after a
// restart of this server.
func (o *Origin) Remember() {
	if o.mayExist && o.source.Consumer == nil {
		o.env.Readers.scheduleDeletion(o.reader())
	}
}

// openCursor reads the copy's position from its cursor, and the origin's identity from the cursor's
// name.
func (o *Origin) openCursor() (err error) {
	name := o.cursorName("")
	for _, known := range o.env.Messages.Consumers() {
		if rest, ok := strings.CutPrefix(known, name+" "); ok {
			name, o.identity = known, rest
		}
	}
	if o.mirror {
		o.seq = o.stream.LastSeq()
		return nil
	}
	if o.cursor, err = o.env.Messages.Consumer(name); err != nil {
		return err
	}
	o.seq = o.cursor.State().Delivered.Stream
	return nil
}

// cursorName returns the name of the cursor for the stream with an identity.
func (o *Origin) cursorName(identity string) string {
	name := cursorPrefix + o.key()
	if o.mirror {
		name = mirrorPrefix + o.source.Name
	}
	if identity == "" {
		return name
	}
	return name + " " + identity
}

// rememberIdentity records durably which stream is copied.
func (o *Origin) rememberIdentity(identity string) {
	if identity == "" || identity == o.identity {
		return
	}
	next, err := o.env.Messages.Consumer(o.cursorName(identity))
	if err != nil {
		o.env.Log.Errorf("JetStream stream '%s > %s': %v", o.env.Account.Name(), o.env.Stream, err)
		return
	}
	state := store.ConsumerState{Delivered: store.SeqPair{Consumer: 1, Stream: o.seq}}
	if o.cursor != nil {
		state = o.cursor.State().Clone()
	}
	o.stream.RequireCommit()
	o.stream.Propose(next, consumer.Change{Kind: consumer.Reset, State: &state})
	if old := o.cursorName(o.identity); o.identity != "" || o.cursor != nil {
		o.stream.RemoveState(old)
	}
	o.identity = identity
	if !o.mirror {
		o.cursor = next
	}
}

// key returns a stable name for a source, independent of its position in the configuration.
func (o *Origin) key() string {
	h := fnv.New64a()
	text, err := json.Marshal([]any{o.source.Name, o.source.FilterSubject, o.source.SubjectTransforms, o.source.External})
	if err == nil {
		_, err = h.Write(text)
	}
	if err != nil { // texts have a JSON form, and a hash takes everything
		return o.source.Name
	}
	return o.source.Name + " " + strconv.FormatUint(h.Sum64(), 36)
}

// Rewind takes the copy back to what the store has, after a commit was undone. The messages that
// are now missing are requested again. Until then nothing is confirmed, and no answer to an earlier
// request can make the origin skip them.
func (o *Origin) Rewind() {
	had := o.seq
	o.seq = o.stream.LastSeq()
	if !o.mirror {
		o.seq = o.cursor.State().Delivered.Stream
	}
	o.endCall()
	o.subscribeTo("")
	o.pending, o.lastConsumerSeq, o.done = o.lag()+had-min(o.seq, had), 0, store.SeqPair{}
	o.fresh, o.alive = true, false
	o.env.Clock.Set(&o.again, o.env.Clock.Now()+int64(originRetry))
}

// Stop ends the copying for good, so that the origin no longer keeps messages for it.
func (o *Origin) Stop() {
	o.Remember()
	if o.source.Consumer == nil && o.env.Readers.removeUser(o.reader()) && o.durable {
		o.sendCall("CONSUMER.DELETE."+o.source.Name+"."+o.consumer, nil, nil) // best effort
	}
	o.endCopying()
}

// Leave ends the copying here; somebody else continues it with the same consumer.
func (o *Origin) Leave() {
	if o.source.Consumer == nil {
		o.env.Readers.removeUser(o.reader())
	}
	o.endCopying()
}

func (o *Origin) endCopying() {
	o.endCall()
	o.endAbsence()
	o.subscribeTo("")
	for _, sub := range o.direct {
		o.env.Account.Unhandle(sub)
	}
	o.direct = nil
	o.env.Clock.Stop(&o.again)
}

// Info describes how far the copy is.
func (o *Origin) Info() *api.SourceInfo {
	i := &api.SourceInfo{
		Name: o.source.Name, External: o.source.External, Lag: o.lag(), Active: -1, Error: o.err,
		FilterSubject: o.source.FilterSubject, SubjectTransforms: o.source.SubjectTransforms,
	}
	if !o.mirror {
		i.Seq = o.seq
	}
	if o.contact > 0 {
		i.Active = time.Duration(o.env.Clock.Read() - o.contact)
	}
	return i
}

// lag returns how many messages of the origin are not stored here, as far as is known.
func (o *Origin) lag() uint64 { return o.pending + o.lastConsumerSeq - o.done.Consumer }

// IsMirror reports whether the stream is a mirror of the origin.
func (o *Origin) IsMirror() bool { return o.mirror }

// Source returns the configuration of the origin.
func (o *Origin) Source() *api.StreamSource { return o.source }

// CursorName returns the name of the state that remembers how far a source is copied.
func CursorName(src *api.StreamSource) string { return (&Origin{source: src}).cursorName("") }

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

// Source is a stream's mirror or one of its sources. It reads the origin through a consumer, using the
// API like any client, so the origin may be in another account or domain. [jetstream-api.md 9]
//
// An origin that removes acknowledged messages has a durable consumer for each mirror or source. The
// responses to flow control acknowledge what is stored here and nothing else, so each message is always
// in at least one of the two streams. [J-106] [ADR-60]
//
// It belongs to the stream's goroutine.
type Source struct {
	// Immutable after construction.
	stream   Stream
	env      *Env
	config   *api.StreamSource
	mirror   bool
	maps     []originMap
	consumer string // name of the consumer that reads

	// The position in the origin.
	cursor   store.Consumer // of a source, and of a mirror that knows its origin's identity
	identity string         // of the origin stream, "" if it never reported one
	seq      uint64         // the last sequence of the origin that is stored here, or need not be
	sourced  int64          // when that was, or later; Unix nanoseconds

	// The exchange with the origin's consumer.
	request         originRequest
	messages        *core.Subscription
	feed            string // distinguishes the current subscription's messages from an older one's
	deliver         string // their subject
	durable         bool   // the consumer waits for acknowledgements
	mayExist        bool   // such a consumer may exist, possibly from an earlier attempt
	fresh           bool   // the consumer begins again: the next message is its first
	exact           bool   // and was given a start sequence
	unheard         bool   // nobody received the reset request
	requestedAt     int64  // when the last request was sent, Unix nanoseconds
	activeAt        int64  // when it last sent more than a heartbeat, or was asked
	lastConsumerSeq uint64 // the consumer sequence of the last message received
	done            store.SeqPair
	retry           clock.Timer // the next attempt, or the next checkAlive
	wait            time.Duration
	alive           bool
	plain           bool // the origin's server is too old for the newer consumer options

	waiting    originQueue // what the stream has no space for
	purgeCheck purgeCheck

	// Shown in the stream's information.
	pending uint64 // messages after the last one received
	missing uint64 // messages that the origin had when the consumer was created, and that have not arrived
	contact int64  // Unix nanoseconds, 0 for never
	err     *api.Error
	direct  []*core.Subscription // direct gets of a mirror
}

// originMap maps subjects of the origin; the first that matches applies. A nil transform only filters.
type originMap struct {
	source, dest string
	to           *subject.Transform
}

const (
	originHeartbeat = time.Second
	originSilence   = 3 * originHeartbeat // after this much silence the consumer is presumed gone
	originRetry     = time.Second
	originTimeout   = 15 * time.Second
	originStall     = 5 * time.Minute // of heartbeats alone, see handleStatus
	mirrorLag       = 10              // a mirror answers direct gets only below this lag
	cursorPrefix    = "$source "
	mirrorPrefix    = "$mirror "
)

// New returns a source, or a mirror if mirror is set. lastTime is the time of the last message
// that is stored, in Unix nanoseconds.
func New(s Stream, env *Env, cfg *api.StreamSource, mirror bool, lastTime int64) (*Source, error) {
	src := &Source{stream: s, env: env, config: cfg, mirror: mirror, wait: originRetry, sourced: lastTime}
	src.retry.Fire = func(int64) { src.checkAlive() }
	for _, t := range cfg.SubjectTransforms {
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
		src.maps = append(src.maps, m)
	}
	kind := "JS_SRC_"
	if mirror {
		kind = "JS_MIRROR_"
	}
	src.consumer = kind + token.ShortName(src.env.Domain+" "+src.env.Account.Name()+" "+src.env.Stream+" "+src.key(), 8)
	if cfg.Consumer != nil {
		src.consumer, src.durable = cfg.Consumer.Name, true
	}
	if err := src.openCursor(); err != nil {
		return nil, err
	}
	src.mayExist = src.identity != "" // it was there before
	if cfg.Consumer == nil {
		env.Readers.addUser(src.reader(), !env.InMemory)
	}
	return src, nil
}

// reader describes the consumer that the origin has for this mirror or source.
func (src *Source) reader() *reader {
	return &reader{API: apiPrefix(src.config), Stream: src.config.Name, Name: src.consumer, Metadata: src.metadata()}
}

// ScheduleConsumerDeletion records that the origin's consumer is to be deleted when no mirror or source uses it, even after a
// restart of this server.
func (src *Source) ScheduleConsumerDeletion() {
	if src.mayExist && src.config.Consumer == nil {
		src.env.Readers.scheduleDeletion(src.reader())
	}
}

// openCursor reads the position from its cursor, and the origin's identity from the cursor's
// name.
func (src *Source) openCursor() (err error) {
	name := src.cursorName("")
	for _, known := range src.env.Messages.Consumers() {
		if rest, ok := strings.CutPrefix(known, name+" "); ok {
			name, src.identity = known, rest
		}
	}
	if src.mirror {
		src.seq = src.stream.LastSeq()
		return nil
	}
	if src.cursor, err = src.env.Messages.Consumer(name); err != nil {
		return err
	}
	src.seq = src.cursor.State().Delivered.Stream
	return nil
}

// cursorName returns the name of the cursor for the stream with an identity.
func (src *Source) cursorName(identity string) string {
	name := cursorPrefix + src.key()
	if src.mirror {
		name = mirrorPrefix + src.config.Name
	}
	if identity == "" {
		return name
	}
	return name + " " + identity
}

// rememberIdentity records durably which stream the origin is.
func (src *Source) rememberIdentity(identity string) {
	if identity == "" || identity == src.identity {
		return
	}
	next, err := src.env.Messages.Consumer(src.cursorName(identity))
	if err != nil {
		src.env.Log.Errorf("JetStream stream '%s > %s': %v", src.env.Account.Name(), src.env.Stream, err)
		return
	}
	state := store.ConsumerState{Delivered: store.SeqPair{Consumer: 1, Stream: src.seq}}
	if src.cursor != nil {
		state = src.cursor.State().Clone()
	}
	src.stream.RequireCommit()
	src.stream.Propose(next, consumer.Change{Kind: consumer.Reset, State: &state})
	if old := src.cursorName(src.identity); src.identity != "" || src.cursor != nil {
		src.stream.RemoveState(old)
	}
	src.identity = identity
	if !src.mirror {
		src.cursor = next
	}
}

// key returns a stable name for a source, independent of its position in the configuration.
func (src *Source) key() string {
	h := fnv.New64a()
	text, err := json.Marshal([]any{src.config.Name, src.config.FilterSubject, src.config.SubjectTransforms, src.config.External})
	if err == nil {
		_, err = h.Write(text)
	}
	if err != nil { // never: strings always encode, and a hash accepts any write
		return src.config.Name
	}
	return src.config.Name + " " + strconv.FormatUint(h.Sum64(), 36)
}

// Rewind resets the position to what the store has, after a commit was rolled back. The messages that
// are now missing are requested again. Until then nothing is confirmed, and no response to an earlier
// request can make the origin skip them.
func (src *Source) Rewind() {
	had := src.seq
	src.seq = src.stream.LastSeq()
	if !src.mirror {
		src.seq = src.cursor.State().Delivered.Stream
	}
	src.endRequest()
	src.subscribeTo("")
	src.pending, src.lastConsumerSeq, src.done = src.lag()+had-min(src.seq, had), 0, store.SeqPair{}
	src.fresh, src.alive = true, false
	src.env.Clock.Set(&src.retry, src.env.Clock.Now()+int64(originRetry))
}

// Stop ends sourcing permanently, so that the origin no longer keeps messages for it.
func (src *Source) Stop() {
	src.ScheduleConsumerDeletion()
	if src.config.Consumer == nil && src.env.Readers.removeUser(src.reader()) && src.durable {
		src.sendRequest("CONSUMER.DELETE."+src.config.Name+"."+src.consumer, nil, nil) // best effort
	}
	src.endSourcing()
}

// Leave ends sourcing on this server; the next leader continues with the same consumer.
func (src *Source) Leave() {
	if src.config.Consumer == nil {
		src.env.Readers.removeUser(src.reader())
	}
	src.endSourcing()
}

func (src *Source) endSourcing() {
	src.endRequest()
	src.endPurgeCheck()
	src.subscribeTo("")
	for _, sub := range src.direct {
		src.env.Account.Unhandle(sub)
	}
	src.direct = nil
	src.env.Clock.Stop(&src.retry)
}

// Info describes the progress of the mirror or source.
func (src *Source) Info() *api.SourceInfo {
	i := &api.SourceInfo{
		Name: src.config.Name, External: src.config.External, Lag: src.lag(), Active: -1, Error: src.err,
		FilterSubject: src.config.FilterSubject, SubjectTransforms: src.config.SubjectTransforms,
	}
	if !src.mirror {
		i.Seq = src.seq
	}
	if src.contact > 0 {
		i.Active = time.Duration(src.env.Clock.Read() - src.contact)
	}
	return i
}

// lag returns how many messages of the origin are not stored here, as far as is known.
func (src *Source) lag() uint64 { return src.pending + src.lastConsumerSeq - src.done.Consumer }

// IsMirror reports whether the stream is a mirror of the origin.
func (src *Source) IsMirror() bool { return src.mirror }

// Config returns the configuration of the mirror or source.
func (src *Source) Config() *api.StreamSource { return src.config }

// CursorName returns the name of the state that holds a source's position in its origin.
func CursorName(cfg *api.StreamSource) string { return (&Source{config: cfg}).cursorName("") }

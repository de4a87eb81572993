package source

import (
	"cmp"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/internal/inflow"
	"github.com/midge-nats/midge/jetstream/store"
)

// Source is a stream's mirror or one of its sources. It reads the origin through a consumer, using the API like any
// client, so the origin may be in another account or domain. [jetstream-api.md 9]
//
// An origin that removes acknowledged messages (a work queue or interest stream) has a durable consumer for each
// mirror or source. The responses to that consumer's flow control requests acknowledge only messages that the local
// stream has stored, so each message is always in at least one of the two streams. [J-106] [ADR-60]
//
// A Source must be used only on the local stream's goroutine.
type Source struct {
	// Immutable after construction.
	stream        Stream
	env           *Env
	config        *api.StreamSource
	isMirror      bool
	transforms    []subjectTransform
	key           string // distinguishes it from the other sources of the stream; see findKey
	qualifiedName string // see headers.QualifyName
	consumerName  string // name of the consumer on the origin

	// The position in the origin.
	cursor         store.Consumer // persists seq; nil for a mirror, whose position is the stream's last sequence
	identity       string         // the origin's ID, which changes if the origin is recreated; "" if never reported
	seq            uint64         // last origin sequence that was stored or filtered out
	sourcedAt      int64          // when seq last advanced, in Unix nanoseconds; the true time may be earlier
	firstOriginSeq uint64         // of a mirror: the origin's last sequence when the identity was saved

	// The state of the communication with the consumer on the origin.
	request              originRequest
	deliverSub           *core.Subscription
	deliverSubID         string           // ID of the current subscription, to recognize messages from an older one
	deliverSubject       string           // deliver subject of the consumer
	heartbeat            time.Duration    // heartbeat interval of the consumer
	durable              bool             // the consumer is durable and expects acknowledgements
	durableMayExist      bool             // a durable consumer may exist on the origin, possibly from an earlier attempt
	awaitingFirstMessage bool             // a create or reset was requested, and the first message has not arrived yet
	acceptFirstGap       bool             // do not reset the consumer again if its first message is later than expected
	resetHadNoResponders bool             // the last reset request had no responders
	requestedAt          int64            // when the last request was sent, Unix nanoseconds
	activeAt             int64            // time of the last delivered message or the last request, in Unix nanoseconds
	lastConsumerSeq      uint64           // the consumer sequence of the last message received
	lastStored           store.SeqPair    // consumer and origin sequence of the last message stored or skipped
	copies               event.CopyReport // for flow control responses
	retryTimer           clock.Timer      // runs checkOriginAlive, which also retries failed requests
	retryDelay           time.Duration
	originAlive          bool // the origin has been heard from since the last request or failure
	legacyOrigin         bool // requests omit the newer consumer options, which the origin's server does not support

	waiting    unstoredMessageQueue // received messages for which the stream has no space yet
	purgeCheck purgeCheck
	stall      stall
	link       inflow.Watch // of the link to the origin; a new consumer would only send the same bytes again

	// The progress and status, as reported in the stream info.
	numPending     uint64          // number of origin messages after the last one received
	initialBacklog uint64          // how many of the messages pending at the consumer's creation are not stored yet
	lastContact    int64           // when the origin last sent anything, in Unix nanoseconds; 0 if never
	err            *api.Error      // why sourcing currently fails, or nil
	reach          diagnosis.Reach // of the last request for a consumer
	origin         *api.OriginInfo // from the last response, or nil

	direct   directGets
	hasEnded bool
}

// subjectTransform is one subject transform of a mirror or source. The first transform that matches a message's subject
// is applied.
type subjectTransform struct {
	source, dest string             // the subject filter, and the pattern that matching subjects are mapped to
	compiled     *subject.Transform // nil if the transform only filters, and leaves the subject unchanged
}

const (
	// originHeartbeat is the heartbeat interval that a Source asks for. A consumer that a user has created may have
	// a longer one.
	originHeartbeat = time.Second
	// A consumer that sends nothing for this many heartbeat intervals is presumed lost.
	maxMissedHeartbeats = 3
	// A request that has no effect for this long is presumed lost.
	originRequestTimeout = 3 * time.Second
	minRetryDelay        = time.Second
	maxRetryDelay        = 15 * time.Second
	// An ephemeral consumer that sends only heartbeats for this long is recreated; see handleStatus.
	originStallTimeout = 5 * time.Minute

	// A cursor is a consumer state that records the position in the origin. Its name starts with one of these prefixes;
	// see openCursor.
	cursorPrefix       = "$source "
	mirrorCursorPrefix = "$mirror "
)

// New returns a Source for the stream s. The Source is a mirror if isMirror is true. lastTime is the time of the last
// message stored in s, in Unix nanoseconds.
func New(s Stream, env *Env, cfg *api.StreamSource, isMirror bool, lastTime int64) (*Source, error) {
	src := &Source{stream: s, env: env, config: cfg, isMirror: isMirror, heartbeat: originHeartbeat, retryDelay: minRetryDelay, sourcedAt: lastTime}
	src.retryTimer.Fire = func(int64) { src.checkOriginAlive() }
	for _, t := range cfg.SubjectTransforms {
		m := subjectTransform{source: t.Source, dest: t.Destination}
		if t.Destination != "" {
			tr, err := api.NewTransform(t)
			if err != nil {
				return nil, err
			}
			m.compiled = tr
		}
		if m.source == "" {
			m.source = ">"
		}
		src.transforms = append(src.transforms, m)
	}
	src.qualifiedName = headers.QualifyName(cfg)
	if err := src.findKey(); err != nil {
		return nil, err
	}
	kind := "JS_SRC_"
	if isMirror {
		kind = "JS_MIRROR_"
	}
	src.consumerName = kind + token.HashName(src.env.Domain+" "+src.env.Account.Name()+" "+src.env.Stream+" "+src.key, 8)
	if cfg.Consumer != nil {
		src.consumerName, src.durable = cfg.Consumer.Name, true
	}
	if err := src.openCursor(); err != nil {
		return nil, err
	}
	// A saved identity shows that the origin has responded to a consumer request before, for example before a restart.
	// That request may have left a durable consumer on the origin.
	src.durableMayExist = src.identity != ""
	if cfg.Consumer == nil {
		env.ConsumerCleaner.addReference(src.originConsumer(), !env.InMemory)
	}
	return src, nil
}

// originConsumer describes the consumer that this mirror or source has on its origin, so that the consumer can be
// tracked for deletion.
func (src *Source) originConsumer() *originConsumer {
	return &originConsumer{API: apiPrefix(src.config), Stream: src.config.Name, Name: src.consumerName, Metadata: src.metadata()}
}

// ScheduleConsumerDeletion records that the consumer on the origin must be deleted once no mirror or source uses it.
// The record survives a restart of this server.
func (src *Source) ScheduleConsumerDeletion() {
	if src.durableMayExist && src.config.Consumer == nil {
		src.env.ConsumerCleaner.scheduleDeletion(src.originConsumer())
	}
}

// openCursor loads the saved position in the origin. A source keeps the position in a cursor, which is a consumer
// state in the local store, whereas a mirror uses the stream's last sequence. For both, the origin's identity is read
// from the end of the cursor's name.
func (src *Source) openCursor() error {
	name := src.cursorName("")
	for _, known := range src.env.Messages.Consumers() {
		if rest, ok := strings.CutPrefix(known, name+" "); ok {
			name, src.identity = known, rest
		}
	}
	if src.isMirror {
		src.seq = src.stream.LastSeq()
	}
	if src.isMirror && src.identity == "" {
		return nil
	}
	cursor, err := src.env.Messages.Consumer(name)
	if err != nil {
		return err
	}
	if src.isMirror {
		src.firstOriginSeq = cursor.State().Delivered.Stream
		return nil
	}
	src.cursor = cursor
	src.seq = cursor.State().Delivered.Stream
	return nil
}

// cursorName returns the name under which the local store keeps this Source's position in the origin. The name ends
// with the origin's identity, if one is given.
func (src *Source) cursorName(identity string) string {
	name := cursorPrefix + src.key
	if src.isMirror {
		name = mirrorCursorPrefix + src.config.Name
	}
	if identity == "" {
		return name
	}
	return name + " " + identity
}

// saveOriginIdentity persists the identity of the origin stream. The identity is stored as part of the name of the
// cursor (the saved position), so the cursor is renamed.
func (src *Source) saveOriginIdentity(identity string) {
	if identity == "" || identity == src.identity {
		return
	}
	next, err := src.env.Messages.Consumer(src.cursorName(identity))
	if err != nil {
		src.env.Log.Errorf("JetStream stream '%s > %s': %v", src.env.Account.Name(), src.env.Stream, err)
		return
	}
	if src.origin != nil {
		src.firstOriginSeq = src.origin.LastSeq
	}
	state := store.ConsumerState{Delivered: store.SeqPair{Consumer: 1, Stream: src.firstOriginSeq}}
	if src.cursor != nil {
		state = src.cursor.State().Clone()
	}
	src.stream.RequireCommit()
	src.stream.Propose(next, consumer.StateChange{Kind: consumer.Reset, State: &state})
	old := src.cursorName(src.identity)
	if src.identity != "" || src.cursor != nil {
		src.stream.RemoveSourceCursor(old)
	}
	src.identity = identity
	if !src.isMirror {
		src.cursor = next
	}
}

// ResetToStoredPosition resets the position to the one in the store, after a commit was rolled back. The messages that
// the rollback removed are requested again after a delay. Until then no message is acknowledged, and responses to
// earlier requests are ignored, so that the origin cannot skip the removed messages.
func (src *Source) ResetToStoredPosition() {
	had := src.seq
	src.seq = src.stream.LastSeq()
	if !src.isMirror {
		src.seq = src.cursor.State().Delivered.Stream
	}
	src.stopAwaitingResponse()
	src.subscribeToDeliveries("")
	src.numPending = src.lag() + had - min(src.seq, had)
	src.lastConsumerSeq = 0
	src.lastStored = store.SeqPair{}
	src.awaitingFirstMessage, src.originAlive = true, false
	src.env.Clock.Real.SetTimer(&src.retryTimer, src.env.Clock.Real.Now()+int64(minRetryDelay))
}

// Stop ends sourcing permanently. Unless the user created the durable consumer on the origin, Stop arranges for its
// deletion, so that the origin stops retaining messages for this mirror or source.
func (src *Source) Stop() {
	src.ScheduleConsumerDeletion()
	if src.config.Consumer == nil && src.env.ConsumerCleaner.removeReference(src.originConsumer()) && src.durable {
		src.sendRequest("CONSUMER.DELETE."+src.config.Name+"."+src.consumerName, nil, nil) // best effort
	}
	src.endSourcing()
}

// StopKeepingOriginConsumer ends sourcing on this server but keeps the consumer on the origin, so that the stream's
// next leader can continue with it.
func (src *Source) StopKeepingOriginConsumer() {
	if src.config.Consumer == nil {
		src.env.ConsumerCleaner.removeReference(src.originConsumer())
	}
	src.endSourcing()
}

func (src *Source) endSourcing() {
	src.stopAwaitingResponse()
	src.endPurgeCheck()
	src.subscribeToDeliveries("")
	src.stopDirectGets()
	src.hasEnded = true
	src.env.Clock.StopTimer(&src.retryTimer)
}

// Info describes the progress of the mirror or source.
func (src *Source) Info() *api.SourceInfo {
	i := &api.SourceInfo{
		Name: src.config.Name, External: src.config.External, Lag: src.lag(), Active: -1, Error: cmp.Or(src.err, src.stall.err),
		FilterSubject: src.config.FilterSubject, SubjectTransforms: src.config.SubjectTransforms,
	}
	if !src.isMirror {
		i.Seq = src.seq
	}
	if src.lastContact > 0 {
		i.Active = time.Duration(src.env.Clock.ReadRealTime() - src.lastContact)
	}
	return i
}

// lag returns the number of origin messages that are known to exist and that the local stream has not stored yet.
func (src *Source) lag() uint64 {
	return src.numPending + src.lastConsumerSeq - src.lastStored.Consumer
}

// Heartbeat returns the heartbeat interval of the consumer on the origin.
func (src *Source) Heartbeat() time.Duration { return src.heartbeat }

// Reach returns what has become of the latest request to the origin. [I-11]
func (src *Source) Reach() diagnosis.Reach { return src.reach }

// FindForeignSeqs returns the sequences under which a mirror has messages of an earlier stream of its origin's name,
// instead of the origin's own. last is 0 if it is not known to have any. An origin that was restored has messages from
// before its creation.
func (src *Source) FindForeignSeqs() (first, last uint64) {
	o := src.origin
	if !src.isMirror || o == nil || o.FirstSeq == 0 || o.FirstTime.Before(o.Created) {
		return 0, 0
	}
	var m store.Record
	if _, err := src.env.Messages.Next(store.NewFilter(">"), o.FirstSeq, &m); err != nil || m.Time >= o.Created.UnixNano() {
		return 0, 0
	}
	return o.FirstSeq, max(src.env.Messages.SeqByTime(o.Created.UnixNano())-1, o.FirstSeq)
}

// IsBlocked reports whether messages have arrived that the local stream cannot store yet.
func (src *Source) IsBlocked() bool { return src.waiting.hasMessages() }

// IsMirror reports whether the stream is a mirror of the origin.
func (src *Source) IsMirror() bool { return src.isMirror }

// Config returns the configuration of the mirror or source.
func (src *Source) Config() *api.StreamSource { return src.config }

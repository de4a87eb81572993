package diagnosis

import (
	"math"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// Facts is what is known about one consumer. A zero time means that the event has not been seen.
type Facts struct {
	Stream, Consumer string
	Config           *api.ConsumerConfig
	Now              time.Time
	// ResumedAt is when the leader took over the consumer after a restart or an election. It is zero if the leader has
	// created it.
	ResumedAt time.Time

	StreamConfig                  *api.StreamConfig // nil if unknown
	StreamFirstSeq, StreamBytes   uint64
	StreamMessages, StreamLastSeq uint64
	StartSeq                      uint64 // the first sequence that the consumer may deliver
	RemovesConsumed               bool   // the stream has interest or work queue retention
	HasDelivered                  bool   // with its present filter, as far as is known
	MatchesNothing                bool   // the filter matches no stored message; see MayMatchNothing
	IsMisspelled                  bool   // see LooksMisspelled and MayBeMisspelled
	Unmatched                     uint64 // the newest stored messages, if an idle consumer's filter matches none of them
	NearestSubjects               []string

	Waiting       uint64        // messages before their first delivery
	Waited        time.Duration // by the oldest message of Waiting and Due; 0 if unknown
	Unacked       int
	Due           int // those of Unacked that wait for a redelivery
	MaxAckPending int // 0 if there is no limit
	// Deliveries counts all that the consumer has made, and UnackedDeliveries at most those of Unacked. Both are 0 if
	// unknown.
	Deliveries, UnackedDeliveries uint64
	// AckPendingCap is the highest max_ack_pending that the stream, the account and the server allow, or 0.
	AckPendingCap int

	GivenUpStored     int    // messages that have reached max_deliver by the stored state, and that the stream still has
	LastGivenUpStored uint64 // the sequence of the last of them; 0 if unknown
	GivenUpInARow     int    // messages that were delivered since the last acknowledgement, failed MinFailures times and were given up
	Stranded          uint64 // messages of a work queue that match the filter, but that the consumer has moved past without a delivery

	IsPaused      bool
	IsBound       bool // a push consumer's deliver subject has a subscriber
	Pulls         int  // waiting pull requests
	UnservedPulls int  // those of them that are not known to be from the client of Hold
	ArePullsHeld  bool // the priority policy serves none of them

	Silence Silence
	// IsWorkedOn is set if a client that is not known to have left has a message, which it has not refused and whose
	// ack wait has not ended. MayBeWorkedOn is set if reports of progress would not show.
	IsWorkedOn, MayBeWorkedOn bool
	WereClientsClosed         bool          // a server has closed or refuses all clients of the recent deliveries, other than by its shutdown
	LastHandlingTime          time.Duration // from the delivery to the last acknowledgement
	// Why the deliver subject, or the inbox of the last pull request, may have no subscriber.
	DeniedSubscription  *Drop
	IsSubscriberKeptOut bool        // a subscription to the deliver subject was refused, or is in another queue group
	SubscriptionLimit   int         // the limit that has refused DeniedSubscription, or 0 if permissions have
	IsLeafnodeDenied    bool        // DeniedSubscription is that of a leafnode connection, which is not named
	UnreachableInbox    string      // of the last pull request
	HidingRule          string      // a sentence about a link's setting
	OtherGroups         []string    // the queue groups that subscribe to the deliver subject, but are not the consumer's
	LastClient          *LastClient // nil if it is unknown, or is not missed
	// RefusedClient is an attempt of the last client to connect again or, if that client is unknown, of any client of
	// the account.
	RefusedClient *Departure

	Receivers []api.ClientIdentity // of the recent deliveries, one for each name

	LastDelivery, LastAck time.Time
	LastAnswer            time.Time // of any kind: ack, NAK, in progress or term
	LastNak, LastTimeout  time.Time

	Repeated       int     // unacknowledged messages that have failed at least MinFailures times
	IsLooping      bool    // one of them has last failed in a way that had it delivered again without a delay
	IsLastNakPlain bool    // it had no delay
	MostRepeated   Message // the oldest of those with the most deliveries
	MostDeliveries uint64  // of MostRepeated; 0 if unknown

	AckDrop, DeliveryDrop *Drop
	LastUnreachablePull   time.Time // when a pull request arrived whose reply subject had no subscriber
	Refusal               Refusal
	LastCutPull           time.Time // when a pull request lost its subscriber between two of its messages
	IsCutByExport         bool      // that one came through an export that allows a single response
	Lateness              Lateness
	FlowRequested         time.Time // when the flow control request was sent that holds up deliveries
	Progress              Progress

	// For the notes.
	Predecessor               Deletion
	Reset                     Reset
	GivenUpLately, Terminated Endings           // within RareMemory
	Failed                    *api.FailedCounts // nil if the server keeps no list
	GivenUpSince              time.Time         // of the first in Failed; zero if unknown
	Losses                    []Loss
	Hold                      Hold
	Delayed                   int       // unacknowledged messages that wait for the delay of a NAK
	Standby                   int       // waiting pull requests that the priority policy does not serve
	ReplayDue                 time.Time // when replay_policy original last let a message wait until
	IsRateLimited             bool
	SharesDeliverSubject      bool   // with another push consumer
	SharingConsumer           string // the name of that one, if it is of the same stream

	// Unchecked lists the causes for which the facts are missing, and UncheckedReason says why.
	Unchecked       []api.Cause
	UncheckedReason string

	// HidesSubjects is set if the asker may see no subject or filter. hasHidden is set once a text has left one out.
	// [I-3]
	HidesSubjects bool
	hasHidden     bool
}

// Message names a stored message. Seq is 0 if it is unknown. Subject and ID are empty unless the asker may see them.
// [I-3]
type Message struct {
	Seq         uint64
	Subject, ID string
}

// Drop is the latest report that a delivery, an acknowledgement or a pull request was dropped.
type Drop struct {
	At      time.Time
	Seq     uint64
	Subject string // for an acknowledgement or a pull request, what the client needs to publish to
	Reason  string // as in the drop ledger
	// IsOutstanding is set if the client has not answered for that message since, and it still waits or was given up.
	IsOutstanding bool
	// IsRechecked is set if the client's present permissions are known, and IsLifted if they allow what was denied.
	IsRechecked, IsLifted bool

	IsAtLink  bool // a connection between servers has refused it
	IsForeign bool // the client is in another account
	Client    *api.ClientIdentity
	Server    string
	Rule      string
}

// Refusal describes the last pull request that was refused.
type Refusal struct {
	At       time.Time
	Status   string // as the client got it; empty if Denial or MessageBytes is set
	Denial   *Drop  // permissions have refused it
	Accepted time.Time
	// IsRecurring is set if refused and accepted requests alternate, as they do if only one of several clients is at
	// fault.
	IsRecurring            bool
	MessageBytes, MaxBytes int     // the next message was too large for it
	Message                Message // that message
}

// since returns the age of an event, which is endless if it has not been seen.
func (f *Facts) since(t time.Time) time.Duration {
	if t.IsZero() {
		return math.MaxInt64
	}
	return f.Now.Sub(t)
}

// SetOldestWaiting takes the time at which the next message was stored. It has not waited before start, or during a
// pause.
func (f *Facts) SetOldestWaiting(stored, start time.Time) {
	waited := min(f.since(stored), f.since(start))
	if until := f.Config.PauseUntil; until != nil && !f.IsPaused {
		waited = min(waited, f.since(*until))
	}
	f.Waited = max(f.Waited, waited)
}

// FromInfo returns the facts that stream info and consumer info give. The caller may add those about the filter and the
// next message. [I-13]
func FromInfo(info *api.StreamInfo, i *api.ConsumerInfo) *Facts {
	stream := info.State
	f := &Facts{
		Stream: i.Stream, Consumer: i.Name, Config: i.Config, Now: i.Time, StreamConfig: info.Config, StreamFirstSeq: stream.FirstSeq,
		StreamMessages: stream.Messages, StreamLastSeq: stream.LastSeq, StartSeq: i.Config.OptStartSeq, HasDelivered: i.Delivered.Consumer > 0,
		Waiting: i.NumPending, Unacked: i.NumAckPending, MaxAckPending: max(i.Config.MaxAckPending, 0),
		RemovesConsumed: info.Config != nil && info.Config.Retention != api.LimitsRetention,
		IsPaused:        i.Paused, IsBound: i.PushBound, Pulls: i.NumWaiting,
		Unchecked: []api.Cause{
			api.CauseAckDenied, api.CauseDeliveryLost, api.CausePullRefused, api.CauseAckLate, api.CauseFlowControl, api.CauseFallingBehind,
		},
		UncheckedReason: "the stream's server is a nats-server, and keeps no evidence of them",
	}
	if t := i.Delivered.Last; t != nil {
		f.LastDelivery = *t
	}
	if t := i.AckFloor.Last; t != nil {
		f.LastAck = *t
	}
	if f.TrustsFilter() {
		f.Unchecked = append(f.Unchecked, api.CauseFilterMatchesNothing)
	}
	silence := min(f.since(i.Created), f.since(f.LastDelivery), f.since(f.LastAck))
	f.Silence = Silence{Client: silence, Progress: min(f.since(i.Created), f.since(f.LastAck))}
	if i.NumRedelivered == 0 { // the last delivery was a first one
		f.Silence.Progress = silence
	}
	if f.Waiting > 0 && f.Waiting == stream.Messages {
		f.SetOldestWaiting(stream.FirstTime, i.Created)
	}
	f.MayBeWorkedOn = f.Unacked > 0
	if f.Unacked > 0 && f.Pulls == 0 && silence >= i.Config.AckWait {
		f.Due = f.Unacked
		f.Waited = max(f.Waited, silence)
	}
	if n := min(i.NumRedelivered, i.NumAckPending); n > 0 {
		// Above the ack floor, each delivery beyond the number of sequences is a redelivery.
		deliveries, messages := i.Delivered.Consumer-i.AckFloor.Consumer, i.Delivered.Stream-i.AckFloor.Stream
		if deliveries >= messages+MinFailures*uint64(n) {
			f.Repeated = n
			// Whether the retries are delayed on purpose is unknown, so only the lack of progress speaks against them.
			f.IsLooping = f.Silence.Progress > StuckAfter(f.Config)
		}
		if !f.IsLooping {
			f.Unchecked = append(f.Unchecked, api.CauseRedelivering)
		}
	}
	return f
}

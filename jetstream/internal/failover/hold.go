package failover

// This file holds messages back while their stream elects a leader. [JC-140]

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
)

const (
	// holdTimeout is how long messages wait for a leader. It is shorter than the five seconds after which clients give
	// up. The wait for a silent leader begins after overdueAge, and so lasts until that leader has been replaced.
	holdTimeout = 4500 * time.Millisecond
	// maxHeldBytes limits the held messages of a server. One account may take half.
	maxHeldBytes = 128 << 20
	// heldMsgOverhead is the memory of a heldMsg, in bytes.
	heldMsgOverhead = 384
	// A receiver is missing if the stream has a leader without it, as after a consumer is deleted. Its messages are not
	// held for missingTimeout. maxMissing limits the missing receivers of one stream.
	missingTimeout = time.Second
	maxMissing     = 1024
)

// holdState has the messages that are held for one stream.
type holdState struct {
	held             []*heldMsg // in order; a message stays until it has been published
	numHeldPublishes int
	numBySender      map[*core.Conn]int // of the held publishes
	// These are set while requests are on a link that is down. Later messages wait, so that they do not overtake the
	// repeated requests.
	blocksPublishes, blocksConsumers bool

	isHolding   bool                 // counted in table.numHolding
	isRepeating bool                 // the message that is being released is a repetition
	missing     map[uint64]time.Time // until when a receiver counts as missing; see receiverKey
}

type heldMsg struct {
	core.HeldMsg
	kind          kind
	id            uint64
	confirmations int    // checkState.numConfirmations when it was held
	isRepeat      bool   // the request has been sent before
	streamName    string // set for a repetition
}

func (h *heldMsg) cost() int64 { return int64(h.Size() + heldMsgOverhead) }

// mustHoldLocked reports whether m must wait for the stream's leader, or for earlier messages that do.
func (s *streamState) mustHoldLocked(sender *core.Conn, k kind, m *core.Msg, to *receivers) bool {
	switch {
	case to.isLive && k == kindPublish:
		return s.numHeldPublishes > 0 || s.blocksPublishes
	case to.isLive:
		return k != kindGet && (len(s.held) > 0 || s.blocksConsumers)
	case k == kindPublish && to.hasOthers:
		// An election must neither delay nor reorder core messages. Nor can a copy wait for the stream: the message may
		// reach a new leader on its way to a subscriber.
		return false
	case k == kindPublish && s.numBySender[sender] > 0:
		return true
	case s.isLeaderless:
		return false
	case k == kindPublish && len(m.Reply) == 0 && to.isSilent:
		// The leader may outlast the stall, and would then store the publishes with core subscribers first. [JC-154]
		return false
	case len(s.missing) > 0 && (len(s.missing) >= maxMissing || time.Now().Before(s.missing[s.receiverKey(k, m.Subject)])):
		return false
	case !s.isChecking:
		s.describeLocked()
		s.isLeaderless = !s.CanElect
	}
	return s.startCheckLocked() && !s.isLeaderless
}

// receiverKey identifies the part of the stream that a message is for.
func (s *streamState) receiverKey(k kind, subject []byte) uint64 {
	_, consumer := ParseConsumerSubject(subject)
	return s.table.tracker.hash(consumer) + uint64(k)
}

// holdLocked holds m, or refuses it if there is no space.
func (s *streamState) holdLocked(p *core.Publisher, k kind, m *core.Msg) core.Steering {
	t, all := s.table, &s.table.tracker.heldBytes
	if all.Used() >= maxHeldBytes || t.heldBytes >= min(maxHeldBytes/2, all.Free()) {
		p.DropNoStreamLeader(m, s.info.Name)
		return core.SteerRefused
	}
	t.lastID++
	h := &heldMsg{HeldMsg: p.HoldMsg(m), kind: k, id: t.lastID, confirmations: s.numConfirmations}
	s.held = append(s.held, h)
	s.countHeldLocked(h, 1)
	return core.SteerHeld
}

// countHeldLocked is called after h was added to s.held (by is 1) or removed from it (by is -1).
func (s *streamState) countHeldLocked(h *heldMsg, by int) {
	s.table.heldBytes += int64(by) * h.cost()
	s.table.tracker.heldBytes.Add(int64(by) * h.cost())
	if h.kind == kindPublish {
		s.numHeldPublishes += by
		if s.numBySender == nil {
			s.numBySender = make(map[*core.Conn]int)
		}
		s.numBySender[h.Sender()] += by
		if s.numBySender[h.Sender()] == 0 {
			delete(s.numBySender, h.Sender())
		}
	}
	s.updateHoldingLocked()
}

func (s *streamState) updateHoldingLocked() {
	t, isHolding := s.table, len(s.held) > 0 || s.blocksPublishes || s.blocksConsumers
	switch {
	case isHolding == s.isHolding:
		return
	case isHolding:
		t.numHolding++
	default:
		t.numHolding--
	}
	s.isHolding = isHolding
	t.account.SetHoldsMessages(t.numHolding > 0)
	if t.numHolding == 0 {
		clear(t.endedInboxes)
	}
}

// release publishes the held messages in order. Unless mustEmpty is set, it stops at one that still has no receiver. It
// runs on the check's goroutine.
func (s *streamState) release(mustEmpty bool) {
	const batchSize = 256
	var replayer core.Replayer
	defer replayer.EndBatch()
	var h *heldMsg
	for n := 1; ; n++ {
		var isVoid bool
		h, isVoid = s.nextToRelease(h, mustEmpty)
		switch {
		case h == nil:
			return
		case isVoid:
			replayer.Discard(&h.HeldMsg)
		case !replayer.Publish(&h.HeldMsg):
			s.refuse(h)
		}
		if n%batchSize == 0 {
			replayer.EndBatch()
		}
	}
}

// nextToRelease removes the message that was released last, if there is one, and returns the next or nil.
//
// A held pull request is void if its inbox has since been told of a change of leader. The client's server then renews
// all requests of that inbox, including this one. Publishing it too would give the client too many messages.
func (s *streamState) nextToRelease(previous *heldMsg, mustEmpty bool) (h *heldMsg, isVoid bool) {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if previous != nil {
		s.held[0] = nil
		s.held = s.held[1:]
		s.isRepeating = false
		s.countHeldLocked(previous, -1)
		previous.Free()
	}
	if len(s.held) == 0 {
		s.held = nil
		return nil, false
	}
	h = s.held[0]
	if h.kind == kindPull && t.endedInboxes[t.tracker.hash(h.Reply)] >= h.id {
		return h, true
	}
	if !mustEmpty && !s.hasReceiverLocked(h) {
		// The first confirmation may be older than the message, or its leader may have stepped down at once.
		if s.numConfirmations-h.confirmations < 2 {
			return nil, false
		}
		s.noteMissingLocked(h)
	}
	s.isRepeating = h.isRepeat
	return h, false
}

func (s *streamState) hasReceiverLocked(h *heldMsg) bool {
	to := findReceivers(s.info, h.kind, h.Sender(), s.table.account.Sublist().MatchUncounted(h.Subject))
	s.addGatewayLocked(&to, h.kind, h.Subject)
	return to.isLive
}

func (s *streamState) noteMissingLocked(h *heldMsg) {
	if s.missing == nil {
		s.missing = make(map[uint64]time.Time)
	}
	if len(s.missing) < maxMissing {
		s.missing[s.receiverKey(h.kind, h.Subject)] = time.Now().Add(missingTimeout)
	}
}

// refuse responds to a message that has reached nobody.
func (s *streamState) refuse(h *heldMsg) {
	if h.isRepeat && h.kind == kindPublish {
		s.table.send([]response{unknownOutcome(h.Reply, h.streamName)})
	} else if header := h.NoRespondersHeader(); header != nil {
		s.table.send([]response{{reply: h.Reply, header: header}})
	}
}

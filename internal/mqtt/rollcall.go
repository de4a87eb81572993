package mqtt

// A roll call is a takeover message with a reply subject. Each server that serves the account answers it, so that the
// caller learns when all have processed it. nats-server does not answer, and nobody waits for it.

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/core"
)

// rollCallLane takes the place of the token from chooseLane in the reply subject of a roll call.
const rollCallLane = "roll"

// The answers to a roll call.
const (
	answerDone    = "done"    // there is nothing to wait for, or nothing more
	answerWait    = "wait"    // to "connect": the server has a will to publish first, and will answer again
	answerHeld    = "held"    // to "will": a later connection waits for the will
	answerStarted = "started" // to "will": a later connection has been accepted, and may have published
)

// rollCallAnswer is the payload of an answer. Its fields are separated by spaces.
type rollCallAnswer struct {
	instance string // the server that answers
	verb     string
	token    string // the later connection, for answerHeld and answerStarted
}

// peerServer is another server that takes part in the account's roll calls.
type peerServer struct {
	isSilent bool // it has not answered in time, so CONNECTs do not wait for it until it answers again
}

// rollCall collects the answers to a takeover message. It is guarded by account.mu.
type rollCall struct {
	id      uint64
	answers map[string]rollCallAnswer // the latest of each server, by instance
	changed chan struct{}             // signaled after each answer
	onWait  func()                    // called for each answerWait from another server; may be nil
}

// startRollCallLocked returns a roll call that receives answers until it is deleted from a.rollCalls.
func (a *account) startRollCallLocked() *rollCall {
	a.lastRollCall++
	call := &rollCall{id: a.lastRollCall, changed: make(chan struct{}, 1)}
	setEntry(&a.rollCalls, call.id, call)
	return call
}

// record notes an answer and wakes the caller.
func (call *rollCall) record(answer rollCallAnswer) {
	setEntry(&call.answers, answer.instance, answer)
	select {
	case call.changed <- struct{}{}:
	default:
	}
}

// publishRollCall publishes t, and asks for answers to the roll call with the given ID.
func (a *account) publishRollCall(p *core.Publisher, t takeoverMsg, id uint64) {
	if m := a.pushMsg(p, []byte(a.takeoverSubject()), nil, t.encode()); m != nil {
		m.SetIntent(core.IntentState)
		m.Reply = fmt.Appendf(nil, "%s%s.%s.%d", inboxPrefix, a.server.instance, rollCallLane, id)
		p.Publish(m)
		p.PopFrame()
	}
}

// parseRollCallSubject returns the caller and the ID in the reply subject of a roll call. It returns false for any
// other subject.
func parseRollCallSubject(subj []byte) (instance string, id uint64, ok bool) {
	rest, isInbox := strings.CutPrefix(string(core.TrimGatewayPrefix(subj)), inboxPrefix)
	instance, digits, _ := strings.Cut(rest, "."+rollCallLane+".")
	id, err := strconv.ParseUint(digits, 10, 64)
	return instance, id, isInbox && err == nil && isToken(instance)
}

// answerRollCall sends an answer to the reply subject of a roll call. It has the intent of a stream's response, because
// no other may reach the inbox of a server.
func (a *account) answerRollCall(p *core.Publisher, reply []byte, verb, token string) {
	if m := a.pushMsg(p, reply, nil, []byte(a.server.instance+" "+verb+" "+token)); m != nil {
		m.SetIntent(core.IntentOfStream(a.sessions.name))
		p.Publish(m)
		p.PopFrame()
	}
}

// maxPeerServers limits the servers that an account's roll calls wait for.
const maxPeerServers = 4096

// notePeerLocked returns the entry of a server, which it adds if necessary. It returns nil if there are too many.
func (a *account) notePeerLocked(instance string) *peerServer {
	if a.peers[instance] == nil && len(a.peers) < maxPeerServers {
		setEntry(&a.peers, instance, new(peerServer))
	}
	return a.peers[instance]
}

// handleRollCallAnswer processes another server's answer. Even a late one shows that the server takes part.
func (a *account) handleRollCallAnswer(m *core.Msg) {
	_, id, ok := parseRollCallSubject(m.Subject)
	f := strings.Split(string(m.Payload()), " ")
	isWellFormed := ok && len(f) >= 3 && isToken(f[0])
	if !isWellFormed || !m.From.IsLink() {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	peer := a.notePeerLocked(f[0])
	if peer == nil {
		return
	}
	peer.isSilent = false
	if call := a.rollCalls[id]; call != nil {
		call.record(rollCallAnswer{instance: f[0], verb: f[1], token: f[2]})
		if f[1] == answerWait && call.onWait != nil {
			call.onWait()
		}
	}
}

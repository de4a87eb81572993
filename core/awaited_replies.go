package core

// This file holds the reply subjects that a server remembers. Account.mayAwaitResponse is on the hot path of message
// handling. [I-43]

import (
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// maxFollowerBytes limits the memory of the requests whose responses are followed. Watches have a limit of their own, so that
// users' traces cannot blind them.
var maxFollowerBytes = [followerCount]int{followerWatch: 64 << 20, followerRequester: 8 << 20}

const (
	// The estimated memory of an awaitedReply with its timer, and of each of its responders, without their texts.
	awaitedReplyBytes = 512
	responderBytes    = 64
	// replyBuckets is the size of the filter of a replyTable.
	replyBuckets = 2048
	// maxAwaitedPerRequester limits the entries of one connection's traces, so that it cannot use up its account's share. A
	// request has one entry, and one more for each import.
	maxAwaitedPerRequester = 64
)

// followedRequests is a server's state for the requests whose responses it traces.
type followedRequests struct {
	mu     sync.Mutex // guards the fields below, all replyTables, and what they hold
	quotas [followerCount]accountQuota
	open   map[uint64]*openRequest // by request id
	// byRequester has the entries of followerRequester, by responseMark.receiver.
	byRequester map[uint64][]*awaitedReply
}

// accountQuota shares memory between accounts. An account may use as much as is still free, so a single one gets half, and
// the next always finds some.
type accountQuota struct {
	used      int
	byAccount map[*Account]int
}

// reserveLocked counts n bytes for acc, unless that would exceed its share or the server is shutting down. It reports whether it did.
func (t *followedRequests) reserveLocked(who follower, acc *Account, n int) bool {
	q := &t.quotas[who]
	if q.byAccount[acc]+n > maxFollowerBytes[who]-q.used-n || acc.broker.closeAllReason.Load() != 0 {
		return false
	}
	if q.byAccount == nil {
		q.byAccount = make(map[*Account]int)
	}
	q.used += n
	q.byAccount[acc] += n
	return true
}

func (t *followedRequests) releaseLocked(who follower, acc *Account, n int) {
	q := &t.quotas[who]
	q.used -= n
	if q.byAccount[acc] -= n; q.byAccount[acc] == 0 {
		delete(q.byAccount, acc)
	}
}

// awaitedReply is the reply subject of one followed request, on a server that the response may come to.
type awaitedReply struct {
	// Immutable after construction.
	follower  follower
	mark      responseMark // the state with which the response's trace begins
	account   *Account
	subject   string // empty if the entry is kept in an import's slot, and not in a replyTable
	created   time.Time
	open      *openRequest // set on the entry server of a watched request
	requester uint64       // there, the id of the requester's connection
	// isSingleton is set in an import's slot if the export allows only one response.
	isSingleton bool

	// Guarded by followedRequests.mu.
	responders []responder    // see also replyTable.mu
	traceTable *responseTable // has the slot traceSlot, through which trace messages return from an import; may be nil
	traceSlot  token.Token
	bytes      int
	timer      *time.Timer
	isTaken    bool // the response has come, or is no longer awaited
}

// responder is a receiver of a request.
type responder struct {
	conn  uint64 // the id of a client or link; 0 for a part of this server
	name  string
	since time.Time     // when it got the request
	sends serverMsgKind // for a part of this server, what it may respond with besides a plainServerMsg
}

// serverMsgKind tells apart the messages that no connection has sent, because the parts of a server have no ids.
type serverMsgKind uint8

const (
	plainServerMsg   serverMsgKind = iota // an acknowledgement, an API response or a status
	consumerDelivery                      // also the response to a pull request
	storedMsgCopy                         // a republished message, or the response to a direct get
	importedResponse
)

// msgSource is where a possible response comes from.
type msgSource struct {
	conn uint64 // as in responder
	kind serverMsgKind
}

func classifyServerMsg(m *Msg) serverMsgKind {
	switch {
	case m.crossedAccount:
		return importedResponse
	case len(m.DeliverSubject) > 0:
		return consumerDelivery
	case m.HdrLen > 0 && !subject.HasPrefix(m.Header(), "NATS/1.0 "):
		return storedMsgCopy
	}
	return plainServerMsg
}

// findResponderLocked returns the responder that a message from the given source may be from, or nil.
func (e *awaitedReply) findResponderLocked(from msgSource) *responder {
	for i := range e.responders {
		if r := &e.responders[i]; r.conn == from.conn && (from.kind == plainServerMsg || from.kind == r.sends) {
			return r
		}
	}
	return nil
}

// setRespondersLocked replaces the responders of an entry that is in its account's table.
func (e *awaitedReply) setRespondersLocked(list []responder) {
	table := e.account.awaited.Load()
	table.mu.Lock()
	defer table.mu.Unlock()
	e.responders = list
}

// replyTable holds an account's awaited reply subjects. The account has one only while it has such subjects.
type replyTable struct {
	// The counts of the entries by their subject's first byte and hash rule out nearly all other subjects without a lock.
	byFirstByte [256]atomic.Int32
	byHash      [replyBuckets]atomic.Int32

	// mu lets a message that is no response find that out without the lock that all accounts share. Changing bySubject, or the
	// responders of its entries, needs followedRequests.mu and then mu. Reading needs either.
	mu        sync.RWMutex
	bySubject map[string][]*awaitedReply // the oldest first, because a requester may use one reply subject many times
}

var (
	replyTables = sync.Pool{New: func() any { return new(replyTable) }}
	replySeed   = maphash.MakeSeed()
)

// mayAwaitResponse reports whether subj could be an awaited reply subject. It is inlined.
func (a *Account) mayAwaitResponse(subj []byte) bool {
	t := a.awaited.Load()
	return t != nil && t.mayHave(subj)
}

func (t *replyTable) mayHave(subj []byte) bool {
	subj = TrimGatewayPrefix(subj)
	return len(subj) > 0 && t.byFirstByte[subj[0]].Load() > 0 && t.byHash[maphash.Bytes(replySeed, subj)%replyBuckets].Load() > 0
}

// awaitsResponseFrom reports whether a message on subj from the given source would be traced as a response.
func (a *Account) awaitsResponseFrom(subj []byte, from msgSource) bool {
	t := a.awaited.Load()
	if t == nil || !t.mayHave(subj) {
		return false
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, e := range t.bySubject[string(TrimGatewayPrefix(subj))] {
		if e.follower == followerWatch || e.findResponderLocked(from) != nil {
			return true
		}
	}
	return false
}

func (a *Account) listAwaitedLocked(subj []byte) []*awaitedReply {
	if t := a.awaited.Load(); t != nil {
		return t.bySubject[string(TrimGatewayPrefix(subj))]
	}
	return nil
}

func (t *replyTable) count(subj string, delta int32) {
	t.byFirstByte[subj[0]].Add(delta)
	t.byHash[maphash.String(replySeed, subj)%replyBuckets].Add(delta)
}

// maxRequestsPerReply limits the open requests that share one reply subject, because each message on it searches them. A
// watch's entry ends the search, but any user can add entries that others' messages pass over.
var maxRequestsPerReply = [followerCount]int{followerWatch: 1024, followerRequester: 16}

// addLocked remembers e until its timeout. It returns false if a limit does not allow that.
func (t *followedRequests) addLocked(e *awaitedReply) bool {
	e.bytes = awaitedReplyBytes + len(e.subject) + len(e.mark.dest)
	isForRequester := e.follower == followerRequester
	if len(e.account.listAwaitedLocked([]byte(e.subject))) >= maxRequestsPerReply[e.follower] ||
		(isForRequester && len(t.byRequester[e.mark.receiver]) >= maxAwaitedPerRequester) || !t.reserveLocked(e.follower, e.account, e.bytes) {
		return false
	}
	if isForRequester {
		if t.byRequester == nil {
			t.byRequester = make(map[uint64][]*awaitedReply)
		}
		t.byRequester[e.mark.receiver] = append(t.byRequester[e.mark.receiver], e)
	}
	if e.subject != "" {
		e.enterTableLocked()
	}
	e.timer = time.AfterFunc(e.mark.timeout, func() { t.remove(e) })
	return true
}

func (e *awaitedReply) enterTableLocked() {
	table := e.account.awaited.Load()
	if table == nil {
		table = replyTables.Get().(*replyTable)
		e.account.awaited.Store(table)
	}
	table.mu.Lock()
	defer table.mu.Unlock()
	if table.bySubject == nil {
		table.bySubject = make(map[string][]*awaitedReply)
	}
	table.bySubject[e.subject] = append(table.bySubject[e.subject], e)
	table.count(e.subject, 1)
}

// remove forgets e, and reports whether it was still awaited.
func (t *followedRequests) remove(e *awaitedReply) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	wasAwaited := !e.isTaken
	t.removeLocked(e)
	return wasAwaited
}

// removeLocked forgets e, unless that has happened already.
func (t *followedRequests) removeLocked(e *awaitedReply) {
	if e.isTaken {
		return
	}
	e.isTaken = true
	e.timer.Stop()
	t.releaseLocked(e.follower, e.account, e.bytes)
	if e.follower == followerRequester {
		deleteAwaited(t.byRequester, e.mark.receiver, e)
	}
	if e.traceTable != nil {
		e.traceTable.expireWithin(e.traceSlot, traceReturnTime)
	}
	if e.subject != "" {
		e.leaveTableLocked()
	}
}

func (e *awaitedReply) leaveTableLocked() {
	table := e.account.awaited.Load()
	table.mu.Lock()
	defer table.mu.Unlock()
	table.count(e.subject, -1)
	if deleteAwaited(table.bySubject, e.subject, e); len(table.bySubject) == 0 {
		e.account.awaited.Store(nil)
		table.bySubject = nil
		replyTables.Put(table)
	}
}

func deleteAwaited[K comparable](lists map[K][]*awaitedReply, key K, e *awaitedReply) {
	if lists[key] = slices.DeleteFunc(lists[key], func(other *awaitedReply) bool { return other == e }); len(lists[key]) == 0 {
		delete(lists, key)
	}
}

// forgetRequester removes the entries of the traces that the closed connection c has asked for.
func (t *followedRequests) forgetRequester(c *Conn) {
	id := c.hashIdentity()
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.byRequester[id]) > 0 {
		t.removeLocked(t.byRequester[id][0])
	}
}

// forgetAll forgets all requests without a result, and stops their timers.
func (t *followedRequests) forgetAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, q := range t.open {
		q.closeLocked()
	}
	entries := slices.Concat(slices.Collect(maps.Values(t.byRequester))...)
	for acc := range t.quotas[followerWatch].byAccount {
		if table := acc.awaited.Load(); table != nil {
			for _, list := range table.bySubject {
				entries = append(entries, list...)
			}
		}
	}
	for _, e := range entries {
		t.removeLocked(e)
	}
}

// takeAwaited removes and returns the follower's oldest entry for subj that wanted accepts, or nil. wanted is called with the
// lock held. Nobody changes an entry that has been taken.
func (a *Account) takeAwaited(subj []byte, who follower, wanted func(*awaitedReply) bool) *awaitedReply {
	t := &a.broker.requests
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range a.listAwaitedLocked(subj) {
		if e.follower == who && wanted(e) {
			t.removeLocked(e)
			return e
		}
	}
	return nil
}

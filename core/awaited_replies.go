package core

// This file holds the reply subjects that a server remembers. Account.mayAwaitResponse is on the hot path of message
// handling. [I-43]

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"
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
)

// followedRequests is a server's state for the requests whose responses it traces.
type followedRequests struct {
	mu     sync.Mutex // guards the fields below, all replyTables, and what they hold
	quotas [followerCount]accountQuota
	open   map[uint64]*openRequest // by request id
}

// accountQuota shares memory between accounts. An account may use as much as is still free, so a single one gets half, and
// the next always finds some.
type accountQuota struct {
	used      int
	byAccount map[*Account]int
}

// reserveLocked counts n bytes for acc, unless that would exceed its share. It reports whether it did.
func (t *followedRequests) reserveLocked(who follower, acc *Account, n int) bool {
	q := &t.quotas[who]
	if q.byAccount[acc]+n > maxFollowerBytes[who]-q.used-n {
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
	subject   string
	created   time.Time
	open      *openRequest // set on the entry server of a watched request
	requester uint64       // there, the id of the requester's connection

	// Guarded by followedRequests.mu.
	responders []responder
	bytes      int
	timer      *time.Timer
	isTaken    bool // the response has come, or is no longer awaited
}

// responder is a receiver of a request.
type responder struct {
	conn  uint64 // the id of a client or link; 0 for a part of this server
	name  string
	since time.Time // when it got the request
}

// findResponderLocked returns the responder with the given connection id, or nil.
func (e *awaitedReply) findResponderLocked(conn uint64) *responder {
	if i := slices.IndexFunc(e.responders, func(r responder) bool { return r.conn == conn }); i >= 0 {
		return &e.responders[i]
	}
	return nil
}

// replyTable holds an account's awaited reply subjects. The account has one only while it has such subjects.
type replyTable struct {
	// The counts of the entries by their subject's first byte and hash rule out nearly all other subjects without a lock.
	byFirstByte [256]atomic.Int32
	byHash      [replyBuckets]atomic.Int32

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

// awaitsResponseOn is like mayAwaitResponse, but exact.
func (a *Account) awaitsResponseOn(subj []byte) bool {
	if !a.mayAwaitResponse(subj) {
		return false
	}
	a.broker.requests.mu.Lock()
	defer a.broker.requests.mu.Unlock()
	return len(a.listAwaitedLocked(subj)) > 0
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

// maxRequestsPerReply limits the open requests that share one reply subject, because each response searches them.
const maxRequestsPerReply = 1024

// addLocked remembers e until its timeout. It returns false if a limit does not allow that.
func (t *followedRequests) addLocked(e *awaitedReply) bool {
	acc, table := e.account, e.account.awaited.Load()
	e.bytes = awaitedReplyBytes + len(e.subject) + len(e.mark.dest)
	if (table != nil && len(table.bySubject[e.subject]) >= maxRequestsPerReply) || !t.reserveLocked(e.follower, acc, e.bytes) {
		return false
	}
	if table == nil {
		table = replyTables.Get().(*replyTable)
		table.bySubject = make(map[string][]*awaitedReply)
		acc.awaited.Store(table)
	}
	table.bySubject[e.subject] = append(table.bySubject[e.subject], e)
	table.count(e.subject, 1)
	e.timer = time.AfterFunc(e.mark.timeout, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.removeLocked(e)
	})
	return true
}

// removeLocked forgets e, unless that has happened already.
func (t *followedRequests) removeLocked(e *awaitedReply) {
	if e.isTaken {
		return
	}
	e.isTaken = true
	e.timer.Stop()
	t.releaseLocked(e.follower, e.account, e.bytes)
	table := e.account.awaited.Load()
	table.count(e.subject, -1)
	if rest := slices.DeleteFunc(table.bySubject[e.subject], func(other *awaitedReply) bool { return other == e }); len(rest) > 0 {
		table.bySubject[e.subject] = rest
		return
	}
	if delete(table.bySubject, e.subject); len(table.bySubject) == 0 {
		e.account.awaited.Store(nil)
		table.bySubject = nil
		replyTables.Put(table)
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

package response

// This file holds the reply subjects that a server remembers. replyTable.MayHave is on the hot path of message
// handling. [I-43]

import (
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/mark"
)

const (
	// The estimated memory of an awaitedReply with its timer, and of each of its responders, without their texts.
	awaitedReplyBytes = 512
	responderBytes    = 64
	// replyBuckets is the size of the filter of a replyTable.
	replyBuckets = 2048
	// maxAwaitedPerRequester limits the entries of one connection's traces, so that it cannot use up its account's
	// share. A request has one entry, and one more for each import.
	maxAwaitedPerRequester = 64
)

// accountQuota shares memory between accounts. An account may use as much as is still free, so a single one gets half,
// and the next always finds some.
type accountQuota struct {
	used      int
	charge    memlimit.Records
	byAccount map[*core.Account]int
}

// reserveLocked counts n bytes for acc, unless that would exceed its share or the server is shutting down. It reports
// whether it did.
func (tr *Tracer) reserveLocked(who mark.Follower, acc *core.Account, n int) bool {
	q := &tr.quotas[who]
	if q.byAccount[acc]+n > memlimit.CapRecords(tr.MaxBytes[who])-q.used-n || acc.Broker().IsClosing() {
		return false
	}
	if q.byAccount == nil {
		q.byAccount = make(map[*core.Account]int)
	}
	q.used += n
	q.charge.Set(int64(q.used))
	q.byAccount[acc] += n
	return true
}

func (tr *Tracer) releaseLocked(who mark.Follower, acc *core.Account, n int) {
	q := &tr.quotas[who]
	q.used -= n
	q.charge.Set(int64(q.used))
	q.byAccount[acc] -= n
	if q.byAccount[acc] == 0 {
		delete(q.byAccount, acc)
	}
}

// awaitedReply is the reply subject of one followed request, on a server that the response may come to.
type awaitedReply struct {
	// Immutable after construction.
	tracer    *Tracer
	follower  mark.Follower
	mark      mark.Response // the state with which the response's trace begins
	account   *core.Account
	subject   string // empty if the entry is kept in an import's slot, and not in a replyTable
	created   time.Time
	onArrival func(responseID string) // set on the entry server of a watched request
	requester uint64                  // there, the id of the requester's connection
	sender    disclosure.Sender       // of the request
	// isSingleton is set in an import's slot if the export allows only one response.
	isSingleton bool

	// Guarded by Tracer.mu.
	responders      []responder         // see also replyTable.mu
	expireTraceSlot func(time.Duration) // see HoldTraceSlot; may be nil
	bytes           int
	timer           *time.Timer
	isTaken         bool // the response has come, or is no longer awaited
}

// responder is a receiver of a request.
type responder struct {
	conn   uint64 // the id of a client or link; 0 for a part of this server
	name   string
	stream string        // its name, if it is one
	since  time.Time     // when it got the request
	sends  serverMsgKind // for a part of this server, what it may respond with besides a plainServerMsg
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

func classifyServerMsg(m *core.Msg) serverMsgKind {
	switch {
	case m.IsImported():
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
	table := findTable(e.account)
	table.mu.Lock()
	defer table.mu.Unlock()
	e.responders = list
}

// replyTable holds an account's awaited reply subjects. The account has one only while it has such subjects.
type replyTable struct {
	// The counts of the entries by their subject's first byte and hash rule out nearly all other subjects without a
	// lock.
	byFirstByte [256]atomic.Int32
	byHash      [replyBuckets]atomic.Int32

	// mu lets a message that is no response find that out without the lock that all accounts share. Changing bySubject,
	// or the responders of its entries, needs Tracer.mu and then mu. Reading needs either.
	mu        sync.RWMutex
	bySubject map[string][]*awaitedReply // the oldest first, because a requester may use one reply subject many times
}

var (
	replyTables = sync.Pool{New: func() any { return new(replyTable) }}
	replySeed   = maphash.MakeSeed()
)

// findTable returns the account's table, or nil.
func findTable(a *core.Account) *replyTable {
	t, _ := a.AwaitedReplies().(*replyTable)
	return t
}

// MayHave implements core.AwaitedReplies.
func (t *replyTable) MayHave(subj []byte) bool {
	subj = core.TrimGatewayPrefix(subj)
	return len(subj) > 0 && t.byFirstByte[subj[0]].Load() > 0 && t.byHash[maphash.Bytes(replySeed, subj)%replyBuckets].Load() > 0
}

// AwaitsFrom implements core.AwaitedReplies.
func (t *replyTable) AwaitsFrom(c *core.Conn, subj []byte) bool {
	return t.awaits(subj, msgSource{conn: c.ID()})
}

// awaits reports whether a message on subj from the given source would be traced as a response. t may be nil.
func (t *replyTable) awaits(subj []byte, from msgSource) bool {
	if t == nil || !t.MayHave(subj) {
		return false
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, e := range t.bySubject[string(core.TrimGatewayPrefix(subj))] {
		if e.follower == mark.ForWatch || e.findResponderLocked(from) != nil {
			return true
		}
	}
	return false
}

func listAwaitedLocked(a *core.Account, subj []byte) []*awaitedReply {
	if t := findTable(a); t != nil {
		return t.bySubject[string(core.TrimGatewayPrefix(subj))]
	}
	return nil
}

func (t *replyTable) count(subj string, delta int32) {
	t.byFirstByte[subj[0]].Add(delta)
	t.byHash[maphash.String(replySeed, subj)%replyBuckets].Add(delta)
}

// maxRequestsPerReply limits the open requests that share one reply subject, because each message on it searches them.
// A watch's entry ends the search, but any user can add entries that others' messages pass over.
var maxRequestsPerReply = [mark.FollowerCount]int{mark.ForWatch: 1024, mark.ForRequester: 16}

// addLocked remembers e until its timeout. It returns false if a limit does not allow that.
func (tr *Tracer) addLocked(e *awaitedReply) bool {
	e.bytes = awaitedReplyBytes + len(e.subject) + len(e.mark.Dest)
	isForRequester := e.follower == mark.ForRequester
	isSubjectFull := len(listAwaitedLocked(e.account, []byte(e.subject))) >= maxRequestsPerReply[e.follower]
	isRequesterFull := isForRequester && len(tr.byRequester[e.mark.Receiver]) >= maxAwaitedPerRequester
	if isSubjectFull || isRequesterFull || !tr.reserveLocked(e.follower, e.account, e.bytes) {
		return false
	}
	if isForRequester {
		if tr.byRequester == nil {
			tr.byRequester = make(map[uint64][]*awaitedReply)
		}
		tr.byRequester[e.mark.Receiver] = append(tr.byRequester[e.mark.Receiver], e)
	}
	if e.subject != "" {
		e.enterTableLocked()
	}
	e.timer = time.AfterFunc(e.mark.Timeout, func() { tr.remove(e) })
	return true
}

func (e *awaitedReply) enterTableLocked() {
	table := findTable(e.account)
	if table == nil {
		table = replyTables.Get().(*replyTable)
		e.account.SetAwaitedReplies(table)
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
func (tr *Tracer) remove(e *awaitedReply) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	wasAwaited := !e.isTaken
	tr.removeLocked(e)
	return wasAwaited
}

// removeLocked forgets e, unless that has happened already.
func (tr *Tracer) removeLocked(e *awaitedReply) {
	if e.isTaken {
		return
	}
	e.isTaken = true
	e.timer.Stop()
	tr.releaseLocked(e.follower, e.account, e.bytes)
	if e.follower == mark.ForRequester {
		deleteAwaited(tr.byRequester, e.mark.Receiver, e)
	}
	if e.expireTraceSlot != nil {
		e.expireTraceSlot(traceReturnTime)
	}
	if e.subject != "" {
		e.leaveTableLocked()
	}
}

func (e *awaitedReply) leaveTableLocked() {
	table := findTable(e.account)
	table.mu.Lock()
	defer table.mu.Unlock()
	table.count(e.subject, -1)
	deleteAwaited(table.bySubject, e.subject, e)
	if len(table.bySubject) == 0 {
		e.account.SetAwaitedReplies(nil)
		table.bySubject = nil
		replyTables.Put(table)
	}
}

func deleteAwaited[K comparable](lists map[K][]*awaitedReply, key K, e *awaitedReply) {
	lists[key] = slices.DeleteFunc(lists[key], func(other *awaitedReply) bool { return other == e })
	if len(lists[key]) == 0 {
		delete(lists, key)
	}
}

// ForgetRequester implements core.ResponseTracer. It removes the entries of the traces that c has asked for.
func (tr *Tracer) ForgetRequester(c *core.Conn) {
	id := hashIdentity(c)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for len(tr.byRequester[id]) > 0 {
		tr.removeLocked(tr.byRequester[id][0])
	}
}

// forgetAll forgets all entries, and stops their timers.
func (tr *Tracer) forgetAll() {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	entries := slices.Concat(slices.Collect(maps.Values(tr.byRequester))...)
	for acc := range tr.quotas[mark.ForWatch].byAccount {
		if table := findTable(acc); table != nil {
			for _, list := range table.bySubject {
				entries = append(entries, list...)
			}
		}
	}
	for _, e := range entries {
		tr.removeLocked(e)
	}
}

// takeAwaited removes and returns the follower's oldest entry for subj that wanted accepts, or nil. wanted is called
// with the lock held. Nobody changes an entry that has been taken.
func (tr *Tracer) takeAwaited(a *core.Account, subj []byte, who mark.Follower, wanted func(*awaitedReply) bool) *awaitedReply {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for _, e := range listAwaitedLocked(a, subj) {
		if e.follower == who && wanted(e) {
			tr.removeLocked(e)
			return e
		}
	}
	return nil
}

// takeForWatch is takeAwaited for a watch's entry that awaits a response from the given source. If the request had
// other receivers, a successor awaits theirs, in case this one is dropped. The successor may be nil.
func (tr *Tracer) takeForWatch(a *core.Account, subj []byte, from msgSource) (e, successor *awaitedReply) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	list := listAwaitedLocked(a, subj)
	i := slices.IndexFunc(list, func(e *awaitedReply) bool { return e.follower == mark.ForWatch && e.findResponderLocked(from) != nil })
	if i < 0 {
		return nil, nil
	}
	e = list[i]
	tr.removeLocked(e)
	if len(e.responders) < 2 {
		return e, nil
	}
	successor = &awaitedReply{
		tracer: tr, follower: e.follower, mark: e.mark, account: a, subject: e.subject, created: time.Now(),
		onArrival: e.onArrival, requester: e.requester,
		responders: slices.DeleteFunc(slices.Clone(e.responders), func(r responder) bool { return r.conn == from.conn }),
	}
	successor.mark.Timeout -= time.Since(e.created)
	if len(successor.responders) == 0 || !tr.addLocked(successor) {
		return e, nil
	}
	return e, successor
}

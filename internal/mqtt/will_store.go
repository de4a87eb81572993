package mqtt

// This file stores a will on a server with links, where a write can arrive late. A retained will replaces only the
// message that its server has just read, and is written again until the stream has it. A server without links does that
// only if the storage was full. The copy for sessions is repeated too, because no client would send it again.

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

// maxWillRetryPause is the longest pause between two attempts to store a retained will.
const maxWillRetryPause = 2 * time.Second

// willPublication is the state of a will that is being published. One goroutine uses it at a time.
type willPublication struct {
	*pendingWill
	account *account

	// Immutable after awaitClearance.
	author     *core.Conn // stands in for the closed connection
	subject    []byte     // after mappings
	header     []byte     // for the ids in the record of a drop
	isResponse bool       // only allow_responses permits the subject

	isUnauthorized atomic.Bool // the user has lost the right to the will; may be set from any goroutine

	isConditional bool     // the will is retained, and is written only if replacesSeq is still the topic's message
	hasRead       bool     // a read has set replacesSeq
	replacesSeq   uint64   // the sequence of the topic's retained message, or 0 if there was none
	retained      *message // the message to retain, if isConditional or if the storage was full
	err           error    // why the latest read or conditional write has failed

	copy    *message // the message for sessions; nil if it has QoS 0
	taken   []byte   // for copy; see takeShares
	copyErr error    // why its latest write has failed

	clearedAt       time.Time // when the will was allowed to be published
	clearedContests int       // pendingWill.contests at that time
}

// awaitClearance reports whether the will may be published on subj. It waits for the other servers and the streams.
func (w *willPublication) awaitClearance(subj []byte, retain bool) bool {
	a := w.account
	// A server that shuts down has no time to read a message for each client.
	w.isConditional = retain && a.server.settings.Load().HasLinks && a.hasPersistence() && !a.server.isStopping()
	w.subject, w.isResponse = bytes.Clone(subj), !w.author.Grant().Permissions.MayPublish(subj)
	// If the answers take long, this server was cut off or frozen. The early answers may be out of date, and the stream
	// may know more by now.
	for isLast := false; ; isLast = true {
		if w.isConditional && w.isLaterConn(w.readRetained(subj, time.Now().Add(willStreamWait))) {
			return false
		}
		start := time.Now()
		if a.judgeWill(w.pendingWill) != willIsFirst {
			return false
		}
		if isLast || a.server.isStopping() || time.Since(start) < willStreamWait {
			break
		}
	}
	if w.dropIfUnauthorized() {
		return false
	}
	w.markCleared()
	time.AfterFunc(willStreamWait, func() { a.settleWill(w.pendingWill) })
	return true
}

// dropIfUnauthorized counts the will as dropped if its user may no longer connect, or no longer publish to its
// subject. It reports whether the will is dropped, which is final. It is called after each wait, because reloads
// and account updates check only the connections that are open.
func (w *willPublication) dropIfUnauthorized() bool {
	if w.isUnauthorized.Load() {
		return true
	}
	s := w.account.server
	g, err := s.deps.Reauthorize(w.author)
	if err == nil {
		if g.Permissions.MayPublish(w.subject) || (w.isResponse && g.Permissions.MayRespond()) {
			return false
		}
		err = fmt.Errorf("it may not publish to %.256q", w.subject)
	}
	if !w.isUnauthorized.Swap(true) {
		s.log.Noticef(unauthorizedWillFormat, w.author, err)
		w.account.core.RecordConnDrop(drops.PublishDenied, w.subject, w.header, w.author, nil)
	}
	return true
}

func (w *willPublication) markCleared() {
	w.account.mu.Lock()
	defer w.account.mu.Unlock()
	w.clearedAt, w.clearedContests = time.Now(), w.contests
}

// isObsolete reports whether a write of the will is no longer permitted, or could overtake those of a later connection
// to another server.
func (w *willPublication) isObsolete() bool {
	if w.dropIfUnauthorized() {
		return true
	}
	w.account.mu.Lock()
	defer w.account.mu.Unlock()
	return (w.successor != "" || w.contests != w.clearedContests) && time.Since(w.clearedAt) > willStreamWait
}

// readRetained reads the retained message of subj, and sets w.replacesSeq and w.err. It returns the token of the
// connection that published the message, or "" if that was not a connection of the will's client.
func (w *willPublication) readRetained(subj []byte, deadline time.Time) (token string) {
	s := w.account.retained
	m, err := s.loadMsg(deadline, object{"last_by_subj": s.prefix + string(subj)})
	w.err = err
	if err != nil {
		return ""
	}
	w.replacesSeq, w.hasRead = 0, true
	if m == nil {
		return ""
	}
	w.replacesSeq = m.Seq
	hash, token, _ := strings.Cut(string(protocol.HeaderValue(m.Header, connectionHeader)), " ")
	if hash != hashName(w.clientID) {
		return ""
	}
	return token
}

// isLaterConn reports whether the token in a retained message is that of a later connection than the will's. A token
// from the future is not, or it would hold back each will of the client until its time has come.
func (w *willPublication) isLaterConn(token string) bool {
	return isLaterToken(token, w.token) && !w.account.server.isTokenFromFuture(token)
}

// storeRetained writes w.retained unless the read before it has failed, sets w.err, and calls done.
func (w *willPublication) storeRetained(p *core.Publisher, done func(p *core.Publisher)) {
	if w.err != nil {
		done(p)
		return
	}
	a := w.account
	r := a.newRetainRequest(w.retained, fmt.Sprintf("%s:%d\r\n", expectedSeqHeader, w.replacesSeq))
	r.write = &write{chain: writeChain{clientID: w.clientID}, isObsolete: w.dropIfUnauthorized}
	a.storeRetained(p, r, func(p *core.Publisher, err error) {
		w.err = err
		done(p)
	})
}

// retryIfStorageFull returns the handler for the result of an unconditional write of the will m. It calls done.
func (w *willPublication) retryIfStorageFull(m *message, done func(*core.Publisher, error)) func(*core.Publisher, error) {
	retained := new(m.clone())
	return func(p *core.Publisher, err error) {
		if isStorageFull(err) {
			w.retained, w.err = retained, err
		}
		done(p, err)
	}
}

func isStorageFull(err error) bool {
	return hasCode(err, codeAccountResources, codeServerResources, codeStorageResources, codeStoreFailed)
}

// mustRetry reports whether the latest attempt to store the retained will has failed for a reason that may pass.
func (w *willPublication) mustRetry() bool {
	return w.retained != nil && (isTemporary(w.err) || isStorageFull(w.err) || hasCode(w.err, codeWrongLastSequence))
}

// mustRetryCopy is like mustRetry for the copy for sessions.
func (w *willPublication) mustRetryCopy() bool {
	return (isTemporary(w.copyErr) || isStorageFull(w.copyErr)) && !errors.Is(w.err, errObsolete)
}

// finish ends the publication. If the will has yet to be stored, that continues in the background, because the device
// would otherwise show as connected for good.
func (w *willPublication) finish() {
	a := w.account
	isUnfinished := func() bool { return w.mustRetry() || w.mustRetryCopy() }
	if !isUnfinished() || !a.reserveWill(w.size) {
		w.end()
		return
	}
	a.settleWill(w.pendingWill)
	a.server.unfinished.Add(1)
	a.server.deps.Broker.Go("mqtt stored will", func() {
		defer a.server.unfinished.Done()
		defer a.releaseWill(w.size)
		defer w.end()
		for pause := retryPause; isUnfinished() && a.server.sleepUnlessStopped(pause); pause = min(2*pause, maxWillRetryPause) {
			if w.mustRetry() {
				w.retryRetained()
			}
			if w.mustRetryCopy() {
				w.retryCopy()
			}
		}
	})
}

// msgID returns the ID by which the stream recognizes a repeated copy.
func (w *willPublication) msgID() string { return protocol.WriteIDPrefix + w.token }

// retryCopy makes another attempt to store the copy for sessions, and sets w.copyErr.
func (w *willPublication) retryCopy() {
	a := w.account
	// A write must not wait for the stream, or a later connection could start in the meantime.
	if err := a.messages.ensureExists(); err != nil {
		w.copyErr = err
		return
	}
	w.endLocalWait()
	if a.judgeWill(w.pendingWill) != willIsFirst || w.dropIfUnauthorized() {
		w.copyErr = errObsolete
		return
	}
	w.markCleared()
	r := a.newCopyRequest(w.copy, w.msgID(), w.taken)
	r.write = &write{chain: writeChain{clientID: w.clientID}, hasID: true, isObsolete: w.isObsolete}
	result := make(chan error, 1)
	a.server.withPublisher(func(p *core.Publisher) {
		a.storeInStream(p, r, func(_ *core.Publisher, _ uint64, err error) { result <- err })
	})
	w.copyErr = <-result
}

// endLocalWait records that no connection to this server waits for the will any more, so that the other servers have a
// say again. It reports whether such a connection has started.
func (w *willPublication) endLocalWait() (isOvertaken bool) {
	w.account.mu.Lock()
	defer w.account.mu.Unlock()
	w.isAwaitedHere = false
	return w.isOvertakenHere
}

func (w *willPublication) end() {
	hasFailed := w.err != nil && !errors.Is(w.err, errObsolete) && !isNoJetStream(w.err)
	if w.retained != nil && hasFailed {
		w.account.warnf("the will of %.128q cannot be retained: %v", w.clientID, w.err)
	}
	w.account.forgetWill(w.pendingWill)
}

// retryRetained makes another attempt to store the retained will, and sets w.err.
func (w *willPublication) retryRetained() {
	a := w.account
	hadRead := w.hasRead
	earlierSeq := w.replacesSeq
	if w.endLocalWait() || w.dropIfUnauthorized() {
		w.err = errObsolete
		return
	}
	publisher := w.readRetained(w.retained.subject, a.requestDeadline())
	if w.err != nil {
		return
	}
	// Another client's message that was stored since the previous read counts as the later one.
	isReplaced := hadRead && w.replacesSeq != earlierSeq && w.replacesSeq != 0 && publisher == ""
	isSuperseded := isReplaced || w.isLaterConn(publisher) || a.judgeWill(w.pendingWill) == willIsOvertaken
	if isSuperseded || w.dropIfUnauthorized() {
		w.err = errObsolete
		return
	}
	done := make(chan struct{})
	a.server.withPublisher(func(p *core.Publisher) { w.storeRetained(p, func(*core.Publisher) { close(done) }) })
	<-done
}

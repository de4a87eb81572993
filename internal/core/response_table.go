package core

// This file is on the hot path of message handling.

import (
	"bytes"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/trace"
)

// responseTable is an exporting account's table of the service requests that are awaiting a response. Each entry is
// identified by a token, and its index in the table is the token modulo the table's size. The other bits of the token
// are random, so that nobody can guess a token from earlier ones. Entries cannot collide when the table doubles: the
// entry at index i either stays there or moves to i plus the old size.
//
// A map was measured to be twice as slow. A request and its response are usually handled by different processors, so
// the cost depends on how much memory both touch. Slots are used in sequence, so that consecutive entries are close
// together in memory.
type responseTable struct {
	// Immutable after construction.
	account       *Account
	prefix        []byte    // begins the reply subjects that the table generates: "_R_.XXXXXX."
	lookupSubject []byte    // replaces a response's subject in subscriber lookups, so that they share a cache entry
	created       time.Time // expiry times are stored relative to this time
	maxWeight     int       // limits the weight of one importing account's entries

	_ cacheLinePad // the fields above are read for each message, while other processors write those below

	mu           sync.Mutex      // guards the fields below
	slots        []responseEntry // the length is 0 or a power of two
	nextSlot     int             // index at which the search for a free slot starts
	pendingCount int             // number of slots in use
	weight       int             // sum of the weights of the entries
	chargedBytes int64           // the slots' part of responseBudget
	timer        *time.Timer     // removes expired entries
	timerDue     time.Duration   // when the timer fires, relative to the table's creation; 0 if it is not set
	// weightByImporter is nil until the table as a whole reaches maxWeight, so that other tables do not pay for the
	// map.
	weightByImporter map[*Account]int
}

// maxPendingResponses is the number of requests that one account may have pending at the services of another. The limit
// is per importer, so that one cannot lock the others out of a service, such as the JetStream API.
const maxPendingResponses = 2_000_000

// responseEntryBytes is the size of a responseEntry.
const responseEntryBytes = 128

// responseBudget has the slots of all tables.
var responseBudget memlimit.Share

// weightLimit returns maxWeight, or less if one importer would otherwise take more than half of what the budget
// has for all tables.
func (t *responseTable) weightLimit() int {
	const slotsPerEntry = 4 // after the table has doubled
	const divisor = 2 * slotsPerEntry * responseEntryBytes
	return int(min(int64(t.maxWeight), responseBudget.Free()/divisor+responseBudget.Used()/divisor))
}

// responseEntry is an entry of a responseTable. It routes back either the responses to a request, or the trace messages
// that other servers publish about the request after it was imported. An entry occupies two cache lines.
type responseEntry struct {
	id        token.Token     // 0 if the slot is free
	expires   time.Duration   // relative to the table's creation
	viaImport *ServiceImport  // the import through which the request arrived
	extras    *responseExtras // nil for nearly all entries
	// long takes the place of subjects if they do not fit. The slot keeps it for later entries.
	long       *longSubjects
	replyLen   uint8
	requestLen uint8
	subjects   [86]byte // the requester's reply subject, and then the subject of the request
}

// longSubjects has the subjects of a responseEntry that are too long for it.
type longSubjects struct{ reply, request []byte }

// responseExtras has the fields that few entries of a responseTable need.
type responseExtras struct {
	measurement  *LatencyMeasurement // nil unless the request's latency is measured
	traceReturns *trace.Returns      // counts trace messages from other servers; nil in an entry for responses
	minLifetime  time.Duration       // keeps the entry beyond the export's response threshold
	awaited      ImportedRequest     // nil unless the requester's trace follows the response
	inbox        *importedInbox      // nil unless the request is a pull
}

// weight returns what x, which may be nil, adds to the weight of its entry.
func (x *responseExtras) weight() int {
	const inboxWeight = 2 // a client may use each inbox only once
	if x == nil || x.inbox == nil {
		return 0
	}
	return inboxWeight
}

// setSubjects stores the subject of a request and its reply subject, which must not be empty.
func (r *responseEntry) setSubjects(request, reply []byte) {
	if len(reply)+len(request) <= len(r.subjects) {
		r.replyLen = uint8(copy(r.subjects[:], reply))
		r.requestLen = uint8(copy(r.subjects[r.replyLen:], request))
		return
	}
	if r.long == nil {
		r.long = new(longSubjects)
	}
	r.replyLen = 0
	r.long.reply = append(r.long.reply[:0], reply...)
	r.long.request = append(r.long.request[:0], request...)
}

// replySubject returns the requester's reply subject.
func (r *responseEntry) replySubject() []byte {
	if r.replyLen == 0 {
		return r.long.reply
	}
	return r.subjects[:r.replyLen]
}

// requestSubject returns the subject that the request had in the importing account.
func (r *responseEntry) requestSubject() []byte {
	if r.replyLen == 0 {
		return r.long.request
	}
	return r.subjects[r.replyLen:][:r.requestLen]
}

// weighSubjects returns the weight of an entry with the given subjects: its memory, as a number of ordinary entries.
func weighSubjects(request, reply []byte) int {
	return 1 + (len(request)+len(reply))/responseEntryBytes
}

func (r *responseEntry) weight() int {
	return weighSubjects(r.requestSubject(), r.replySubject()) + r.extras.weight()
}

// minSlots is the minimum number of slots in a responseTable.
const minSlots = 16

// addEntry adds an entry for a request on the given subject, whose responses will be forwarded to reply in the
// importing account. It returns the entry's token, or 0 if memory is short, or if the importer has reached its limit or
// has just lost the import. The extras argument may be nil.
func (t *responseTable) addEntry(p *Publisher, im *ServiceImport, request, reply []byte, extras *responseExtras) token.Token {
	now := p.Now().Sub(t.created)
	expires := now + im.Export.responseThreshold()
	if extras != nil {
		expires = max(expires, now+extras.minLifetime)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if im.refuses(request) { // removeUnauthorized may have run already
		return 0
	}
	weight := weighSubjects(request, reply) + extras.weight()
	if 2*t.pendingCount >= len(t.slots) && !t.growLocked() {
		return 0
	}
	if (t.weight+weight > t.weightLimit() || t.weightByImporter != nil) && !t.chargeImporterLocked(im.importer, weight) {
		return 0
	}
	t.weight += weight
	mask := len(t.slots) - 1
	for t.slots[t.nextSlot&mask].id != 0 {
		t.nextSlot++
	}
	at := t.nextSlot & mask
	t.nextSlot = at + 1
	r := &t.slots[at]
	r.id, r.expires = token.New(at, len(t.slots)), expires
	if r.viaImport != im {
		r.viaImport = im
	}
	if extras != nil {
		r.extras = extras
		if ms := extras.measurement; ms != nil && ms.hadReplyInterest {
			im.importer.measuredReplies.Add(reply)
		}
	}
	r.setSubjects(request, reply)
	t.pendingCount++
	if t.timerDue == 0 || expires < t.timerDue {
		t.setTimerLocked(now, expires)
	}
	return r.id
}

// chargeImporterLocked adds weight to that of an importer, unless that would exceed the limit. It reports whether it
// did.
func (t *responseTable) chargeImporterLocked(importer *Account, weight int) bool {
	if t.weightByImporter == nil {
		t.weightByImporter = make(map[*Account]int)
		for i := range t.slots {
			if r := &t.slots[i]; r.id != 0 {
				t.weightByImporter[r.viaImport.importer] += r.weight()
			}
		}
	}
	if t.weightByImporter[importer]+weight > t.weightLimit() {
		return false
	}
	t.weightByImporter[importer] += weight
	return true
}

// growLocked doubles the table, and reports whether there was memory for that.
func (t *responseTable) growLocked() bool {
	const alwaysAffordableSlots = 256
	old, n := t.slots, max(2*len(t.slots), minSlots)
	size := int64(n) * responseEntryBytes
	if n > alwaysAffordableSlots && size > responseBudget.Free() {
		return false
	}
	responseBudget.Set(&t.chargedBytes, size)
	t.slots = make([]responseEntry, n)
	for i := range old {
		if id := old[i].id; id != 0 {
			t.slots[id.TableIndex(len(t.slots))] = old[i]
		}
	}
	return true
}

// findLocked returns the entry with the given token, or nil if there is none.
func (t *responseTable) findLocked(id token.Token) *responseEntry {
	if id == 0 || len(t.slots) == 0 {
		return nil
	}
	if r := &t.slots[id.TableIndex(len(t.slots))]; r.id == id {
		return r
	}
	return nil
}

func (t *responseTable) removeLocked(r *responseEntry) {
	r.id = 0
	weight := r.weight()
	t.weight -= weight
	if t.weightByImporter != nil {
		t.weightByImporter[r.viaImport.importer] -= weight
	}
	if r.extras != nil {
		if ms := r.extras.measurement; ms != nil && ms.hadReplyInterest {
			r.viaImport.importer.measuredReplies.Remove(r.replySubject())
		}
		if in := r.extras.inbox; in != nil {
			in.release()
		}
		r.extras = nil
	}
	if weight > 2 {
		r.long = nil // a free slot has no weight, so it must not keep much
	}
	t.pendingCount--
}

// remove removes an entry if it is still there, and returns its latency measurement, if any.
func (t *responseTable) remove(id token.Token) (measured *LatencyMeasurement) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.findLocked(id)
	if r == nil {
		return nil
	}
	if r.extras != nil {
		measured = r.extras.measurement
	}
	t.removeLocked(r)
	return measured
}

// removeUnauthorized removes the entries of requests that their senders could not send any more, and returns the pulls
// among them.
func (t *responseTable) removeUnauthorized() (pulls []endedPull) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var remote []byte
	for i := range t.slots {
		r := &t.slots[i]
		if r.id == 0 || !r.viaImport.isRetired() {
			continue
		}
		remote = r.viaImport.appendRemoteSubject(remote[:0], r.requestSubject())
		if r.viaImport.reaches(remote) {
			continue
		}
		if subj := t.account.MapSubject(string(remote)); t.account.isPullSubject([]byte(subj)) {
			pulls = append(pulls, endedPull{t.account, subj, t.generatedReply(r)})
		}
		t.removeLocked(r)
	}
	return pulls
}

// generatedReply returns the reply subject that the service has got with the entry's request.
func (t *responseTable) generatedReply(r *responseEntry) string {
	return string(t.appendReply(nil, r.id, r.extras))
}

// appendReply appends the reply subject of the entry with the given token and extras, which may be nil.
func (t *responseTable) appendReply(dst []byte, id token.Token, extras *responseExtras) []byte {
	prefix := t.prefix
	if extras != nil && extras.inbox != nil {
		prefix = extras.inbox.prefix
	}
	dst = id.Append(append(dst, prefix...))
	if extras != nil && extras.measurement != nil {
		dst = t.account.broker.latency.markReply(dst)
	}
	return dst
}

// expireWithin shortens the life of an entry, if it is still there.
func (t *responseTable) expireWithin(id token.Token, d time.Duration) {
	now := time.Since(t.created)
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.findLocked(id); r != nil {
		r.expires = min(r.expires, now+d)
		if r.expires < t.timerDue {
			t.setTimerLocked(now, r.expires)
		}
	}
}

// measuredRequestsOf returns the reply subjects of the requester's pending requests whose latency is measured, keyed by
// token. It omits a request if nobody was subscribed to its reply subject when it was sent.
func (t *responseTable) measuredRequestsOf(requester *Account) map[token.Token][]byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	found := make(map[token.Token][]byte)
	for i := range t.slots {
		r := &t.slots[i]
		isMeasured := r.id != 0 && r.extras != nil && r.extras.measurement != nil
		if isMeasured && r.viaImport.importer == requester && r.extras.measurement.hadReplyInterest {
			found[r.id] = bytes.Clone(r.replySubject())
		}
	}
	return found
}

// lookup finds the entry for the response m. It returns the import through which the request arrived, and the
// requester's reply subject appended to dst. The import is nil if there is no entry. The entry is removed if m is the
// last response: the single response of an ordinary service, or the empty message without headers that ends a streamed
// or chunked response.
func (t *responseTable) lookup(p *Publisher, id token.Token, m *Msg, dst []byte) (im *ServiceImport, reply []byte, extras *responseExtras) {
	now := p.Now().Sub(t.created)
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.findLocked(id)
	if r == nil || r.expires <= now { // the timer that removes an expired entry may be late
		return nil, dst, nil
	}
	im, extras = r.viaImport, r.extras
	reply = append(dst, r.replySubject()...)
	isForTraces := extras != nil && extras.traceReturns != nil
	if isForTraces || m.IsTraceOnly() {
		return im, reply, extras
	}
	if im.Export.Response == ResponseSingle || m.Size() == 0 {
		t.removeLocked(r)
	} else {
		r.expires = now + im.Export.responseThreshold()
	}
	return im, reply, extras
}

// setTimerLocked sets the expiry timer to fire at the time given by the expires argument. The timer is not reset when
// an entry is removed: nearly every response arrives long before its expiry, and letting the timer fire in vain is
// cheaper than resetting it for each response.
func (t *responseTable) setTimerLocked(now, expires time.Duration) {
	if t.timer == nil {
		t.timer = time.AfterFunc(expires-now, t.expire)
	} else {
		t.timer.Reset(expires - now)
	}
	t.timerDue = expires
}

// stop stops the expiry timer. A running timer would keep the account in memory until the last entry expires.
func (t *responseTable) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
	}
	responseBudget.Set(&t.chargedBytes, 0)
}

// sweepPausePerSlot limits how often a table is scanned for expired entries: the pause between two scans is at least
// this duration times the number of slots. Checking one slot takes about a hundredth of this duration.
const sweepPausePerSlot = 200 * time.Nanosecond

// expire removes expired entries and reports their latency measurements.
func (t *responseTable) expire() {
	for _, ms := range t.removeExpired() {
		ms.finish(t.account.broker, LatencyServiceTimeout)
	}
}

// removeExpired removes expired entries and returns their latency measurements. It frees the slots if no entry is left.
func (t *responseTable) removeExpired() (measured []*LatencyMeasurement) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Since(t.created)
	t.timerDue = 0
	next := time.Duration(0)
	for i := range t.slots {
		r := &t.slots[i]
		if r.id == 0 {
			continue
		}
		switch {
		case r.expires <= now:
			if r.extras != nil && r.extras.measurement != nil {
				measured = append(measured, r.extras.measurement)
			}
			t.removeLocked(r)
		case next == 0 || r.expires < next:
			next = r.expires
		}
	}
	if t.weight < t.weightLimit()/2 {
		t.weightByImporter = nil
	}
	if t.pendingCount == 0 {
		t.slots = nil
		responseBudget.Set(&t.chargedBytes, 0)
		return measured
	}
	t.setTimerLocked(now, max(next, now+sweepPausePerSlot*time.Duration(len(t.slots))))
	return measured
}

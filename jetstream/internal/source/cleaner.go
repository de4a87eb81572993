package source

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
)

// ConsumerCleaner tracks the durable consumers that an account's mirrors and sources have created on their origins, and
// deletes the consumers that are no longer used. An origin retains messages for such a consumer, so the consumer must
// be deleted when its mirror or source is removed. The origin may be unreachable at that time, so pending deletions
// are saved in a file.
//
// A memory stream is lost when its server stops, which may happen without warning. The consumers of its mirror or
// sources are therefore added to the file as soon as they are created.
type ConsumerCleaner struct {
	// Immutable after construction.
	account *core.Account
	log     core.Logger
	file    DeletionsFile

	mu              sync.Mutex        // guards the fields below
	loaded          bool              // deletions has been read from the file
	deletionEnabled bool              // set once all existing mirrors and sources have registered their consumers
	userCounts      map[string]int    // number of mirrors and sources that use each consumer, by its key
	deletions       []*originConsumer // consumers to delete once they are unused; saved in the file
	publisher       *core.Publisher
}

// DeletionsFile persists the pending consumer deletions. Load returns an empty slice if nothing was saved.
type DeletionsFile interface {
	Load() ([]byte, error)
	Save(text []byte) error
}

// originConsumer describes a durable consumer that a mirror or source has created on its origin.
type originConsumer struct {
	API      string            `json:"api"` // subject prefix of the origin's API
	Stream   string            `json:"stream"`
	Name     string            `json:"name"`
	Metadata map[string]string `json:"metadata"` // distinguishes this consumer from a later one with the same name

	nextRequestAt     time.Time // when to send the next request
	retryDelay        time.Duration
	sub               *core.Subscription // receives the response to the pending request; nil if there is none
	response          chan *consumerResponse
	numBoundResponses int  // number of responses that showed a subscriber bound to the consumer
	deletionLogged    bool // the pending deletion has been logged
}

// consumerResponse holds the relevant fields of the responses to CONSUMER.INFO and CONSUMER.DELETE.
type consumerResponse struct {
	Error     *api.Error `json:"error"`
	Success   bool       `json:"success"`
	PushBound bool       `json:"push_bound"`
	Config    struct {
		Sourcing bool              `json:"sourcing"`
		Metadata map[string]string `json:"metadata"`
	} `json:"config"`
}

const (
	// maxPendingDeletions limits the number of pending deletions in the file.
	maxPendingDeletions = 1000
	// maxBoundResponses limits the attempts to delete a consumer that still has a subscriber. The cleaner gives up
	// after this many CONSUMER.INFO responses with push_bound set.
	maxBoundResponses = 10
)

// NewConsumerCleaner returns a ConsumerCleaner for the consumers of an account's mirrors and sources.
func NewConsumerCleaner(account *core.Account, b *core.Broker, file DeletionsFile) *ConsumerCleaner {
	return &ConsumerCleaner{account: account, log: b.Log(), file: file, publisher: b.NewPublisher(core.KindJetStream), userCounts: make(map[string]int)}
}

func (e *originConsumer) key() string { return e.API + " " + e.Stream + " " + e.Name }

// loadLocked reads the pending deletions from the file, unless they are already loaded.
func (r *ConsumerCleaner) loadLocked() {
	if r.loaded {
		return
	}
	r.loaded = true
	text, err := r.file.Load()
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, &r.deletions)
	}
	if err != nil {
		r.log.Errorf("JetStream account %q: the list of consumers to delete at other streams cannot be read: %v", r.account.Name(), err)
	}
	r.deletions = slices.DeleteFunc(r.deletions, func(e *originConsumer) bool { return e == nil })
	// Earlier versions of midge leave a file with an empty list. Saving the list removes that file.
	if err == nil && len(text) > 0 && len(r.deletions) == 0 {
		r.saveLocked()
	}
}

func (r *ConsumerCleaner) saveLocked() {
	text, err := json.Marshal(r.deletions)
	if len(r.deletions) == 0 {
		// Saving no bytes removes the file.
		text = nil
	}
	if err == nil {
		err = r.file.Save(text)
	}
	if err != nil {
		r.log.Errorf("JetStream account %q: the list of consumers to delete at other streams cannot be written: %v", r.account.Name(), err)
	}
}

// addReference records that a mirror or source uses the consumer e. If onDisk is true, the local stream will be
// recovered after a restart and will still need the consumer, so any pending deletion of the consumer is canceled.
func (r *ConsumerCleaner) addReference(e *originConsumer, onDisk bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.loadLocked()
	key := e.key()
	r.userCounts[key]++
	if i := r.indexOfDeletionLocked(key); i >= 0 && onDisk {
		r.removeDeletionLocked(i)
	}
}

// scheduleDeletion records that a consumer is to be deleted when no mirror or source uses it.
func (r *ConsumerCleaner) scheduleDeletion(e *originConsumer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.loadLocked()
	if r.indexOfDeletionLocked(e.key()) >= 0 {
		return
	}
	if len(r.deletions) >= maxPendingDeletions {
		if i := slices.IndexFunc(r.deletions, func(e *originConsumer) bool { return r.userCounts[e.key()] == 0 }); i >= 0 {
			r.abandonDeletionLocked(i, "there are too many")
		}
	}
	r.deletions = append(r.deletions, e)
	r.saveLocked()
}

// removeReference records that a mirror or source has stopped using a consumer, and reports whether the consumer has no
// users left.
func (r *ConsumerCleaner) removeReference(e *originConsumer) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := e.key()
	r.userCounts[key]--
	if r.userCounts[key] > 0 {
		return false
	}
	delete(r.userCounts, key)
	return true
}

func (r *ConsumerCleaner) indexOfDeletionLocked(key string) int {
	return slices.IndexFunc(r.deletions, func(e *originConsumer) bool { return e.key() == key })
}

func (r *ConsumerCleaner) removeDeletionLocked(i int) {
	r.stopAwaitingResponse(r.deletions[i])
	r.deletions = slices.Delete(r.deletions, i, i+1)
	r.saveLocked()
}

func (r *ConsumerCleaner) abandonDeletionLocked(i int, why string) {
	e := r.deletions[i]
	r.log.Warnf("JetStream account %q: consumer %s of stream %q (%s) is not deleted, %s. If nobody uses it, delete it by hand: it keeps messages",
		r.account.Name(), e.Name, e.Stream, e.API, why)
	r.removeDeletionLocked(i)
}

// EnableDeletion enables DeleteUnused. It must be called only after all existing mirrors and sources have registered
// their consumers, because an unregistered consumer appears to be unused. It reports whether any deletions are pending.
func (r *ConsumerCleaner) EnableDeletion() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.loadLocked()
	r.deletionEnabled = true
	return len(r.deletions) > 0
}

// DeleteUnused deletes the upstream consumers that no mirror or source uses any more. It does not block: each call
// sends the delete requests that are due, and handles the responses that have arrived. It is called about once a
// second.
func (r *ConsumerCleaner) DeleteUnused() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.deletionEnabled {
		return
	}
	for i := len(r.deletions) - 1; i >= 0; i-- {
		e := r.deletions[i]
		if r.userCounts[e.key()] > 0 {
			r.stopAwaitingResponse(e)
			continue
		}
		select {
		case a := <-e.response:
			r.handleResponseLocked(i, a)
		default:
			r.requestConsumerInfo(e)
		}
	}
	r.publisher.EndBatch()
}

// handleResponseLocked handles the response to a CONSUMER.INFO or CONSUMER.DELETE request for r.deletions[i].
func (r *ConsumerCleaner) handleResponseLocked(i int, a *consumerResponse) {
	e := r.deletions[i]
	r.stopAwaitingResponse(e)
	missing := a.Error != nil && (errors.Is(a.Error, api.ErrConsumerNotFound) || errors.Is(a.Error, api.ErrStreamNotFound))
	if a.Success || missing {
		if e.deletionLogged {
			r.log.Noticef("JetStream account %q: consumer %s of stream %q (%s) is deleted", r.account.Name(), e.Name, e.Stream, e.API)
		}
		r.removeDeletionLocked(i)
		return
	}
	if a.Error != nil {
		return
	}
	switch {
	case !a.Config.Sourcing || !maps.Equal(e.Metadata, entriesWithKeysIn(a.Config.Metadata, e.Metadata)):
		r.abandonDeletionLocked(i, "another client created it")
	// The consumer has a subscriber. The subscriber may be just the removed source, whose unsubscribe has not reached
	// the origin yet, so check several times before giving up.
	case a.PushBound:
		e.numBoundResponses++
		if e.numBoundResponses >= maxBoundResponses {
			r.abandonDeletionLocked(i, "another client uses it")
		}
	default:
		r.sendRequest(e, "DELETE")
	}
}

// entriesWithKeysIn returns the entries of m whose keys are also in other.
func entriesWithKeysIn(m, other map[string]string) map[string]string {
	m = maps.Clone(m)
	maps.DeleteFunc(m, func(k, _ string) bool { _, ok := other[k]; return !ok })
	return m
}

// requestConsumerInfo sends a CONSUMER.INFO request before a deletion. The response shows whether the consumer still
// exists, and whether another client has replaced it. Repeated requests back off exponentially.
func (r *ConsumerCleaner) requestConsumerInfo(e *originConsumer) {
	now := time.Now()
	if now.Before(e.nextRequestAt) {
		return
	}
	if e.retryDelay > minRetryDelay && !e.deletionLogged {
		e.deletionLogged = true
		r.log.Noticef("JetStream account %q: consumer %s of stream %q (%s) is not needed any more and will be deleted when it can be reached",
			r.account.Name(), e.Name, e.Stream, e.API)
	}
	e.retryDelay = min(max(2*e.retryDelay, minRetryDelay), maxRetryDelay)
	e.nextRequestAt = now.Add(e.retryDelay)
	r.sendRequest(e, "INFO")
}

// sendRequest sends the API request CONSUMER.<verb> for the consumer e. If a response arrives, the next call of
// DeleteUnused handles it.
func (r *ConsumerCleaner) sendRequest(e *originConsumer, verb string) {
	r.stopAwaitingResponse(e)
	reply := "$JSC.R." + nuid.Next()
	response := make(chan *consumerResponse, 1)
	sub, err := r.account.AddHandlerWithImports(reply, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		a := new(consumerResponse)
		if json.Unmarshal(m.Payload(), a) != nil {
			return true
		}
		select {
		case response <- a:
		default:
		}
		return true
	})
	if err != nil {
		return // cannot happen: the subject is valid
	}
	e.sub, e.response = sub, response
	to := apiSubject(r.account, e.API, "CONSUMER."+verb+"."+e.Stream+"."+e.Name)
	if !r.publisher.PublishWithIntent(core.IntentSourcing, r.account, to, []byte(reply), nil, nil) {
		r.stopAwaitingResponse(e)
	}
}

func (r *ConsumerCleaner) stopAwaitingResponse(e *originConsumer) {
	if e.sub != nil {
		r.account.RemoveHandler(e.sub)
	}
	e.sub, e.response = nil, nil
}

// apiPrefix returns the subject prefix of the origin's API.
func apiPrefix(cfg *api.StreamSource) string {
	if x := cfg.External; x != nil && x.APIPrefix != "" {
		return x.APIPrefix
	}
	return strings.TrimSuffix(api.Prefix, ".")
}

// apiSubject returns the subject of a request to the API with the given prefix.
func apiSubject(account *core.Account, prefix, endpoint string) []byte {
	to := []byte(prefix + "." + endpoint)
	// The prefix may name this server's own JetStream domain, which the account's subject mappings resolve.
	if m := account.Mappings(); m != nil {
		to, _, _ = m.Map(nil, to)
	}
	return to
}

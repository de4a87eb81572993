package operator

// This file lets a server catch up on the pushes and deletions that it has missed. It asks the full resolvers whenever
// one of them comes into reach, and periodically.

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/core"
)

const (
	// firstSyncDelay is the time from a new link to the first request. It lets the rest of the link's interest
	// arrive. The delay then grows by syncBackoff up to the interval, because a response may come from a server
	// that is behind too, or be lost while a gateway is connected in only one direction.
	firstSyncDelay = 20 * time.Millisecond
	syncBackoff    = 4

	// A server that may be behind holds back the requests for its JWTs until the responses to its own have paused for
	// syncPause, but for no longer than maxHold.
	syncPause = 50 * time.Millisecond
	maxHold   = 500 * time.Millisecond

	// packToken ends the reply subject of a PACK request. That of lookUp ends in the account's key.
	packToken = "pack"
	// deletionMark begins the line of a deleted account in a response to PACK.
	deletionMark = "-"
)

// syncState is the part of a Service that only its goroutine uses.
type syncState struct {
	delay     time.Duration    // from the previous request to due
	due       <-chan time.Time // the next request
	holdUntil time.Time        // the latest end of the hold; zero if there is none
	release   <-chan time.Time // the end of the hold
	hasAsked  bool             // no new link waits for its first request

	mayAskForPack bool            // a cache has not asked for deletions since its latest lookup
	repeated      map[string]bool // the pushes and deletions that were repeated since the latest request
	hashGroup     *core.Subscription
}

// isFull reports whether the resolver is of type "full".
func (s *Service) isFull() bool { return s.dir != nil && s.dir.IsFullResolver() }

// isCache reports whether the resolver is of type "cache".
func (s *Service) isCache() bool { return s.dir != nil && !s.dir.IsFullResolver() }

// InterestAdded tells the Service that another server has subscribed to a subject. If that is one of the resolver's, a
// server has come into reach that may have seen other pushes. InterestAdded does not block.
func (s *Service) InterestAdded(account, subject string) {
	isResolvers := subject == packSubject || subject == lookupSubject || subject == accountUpdateSubject
	if !isResolvers || account != s.account.Name() {
		return
	}
	for _, ch := range []chan struct{}{s.linked, s.refetch} {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}

// restartSync schedules the first of a series of requests, and holds back those of other servers.
func (s *Service) restartSync() {
	y := &s.sync
	if y.hasAsked {
		y.delay = min(firstSyncDelay, s.syncInterval)
		y.due = time.After(y.delay)
	}
	y.hasAsked = false
	if y.holdUntil.IsZero() {
		y.holdUntil = time.Now().Add(maxHold)
	}
	s.releaseAfter(maxHold)
}

// releaseAfter sets the end of the hold, if there is one.
func (s *Service) releaseAfter(d time.Duration) {
	if y := &s.sync; !y.holdUntil.IsZero() {
		y.release = time.After(min(d, time.Until(y.holdUntil)))
	}
}

// askPeers sends the requests that are due. A full resolver asks for all JWTs, and any other for those that it has.
func (s *Service) askPeers(p *core.Publisher) {
	y := &s.sync
	y.delay = min(syncBackoff*y.delay, s.syncInterval)
	y.due = time.After(y.delay)
	y.hasAsked = true
	clear(y.repeated)
	if s.isFull() {
		if !s.askForPack(p) {
			s.releaseAfter(0)
		}
		return
	}
	for _, id := range s.heldAccounts() {
		s.lookUp(p, id)
		p.EndBatch()
	}
}

// heldAccounts returns the accounts that are loaded, preloaded or in the directory.
func (s *Service) heldAccounts() []string {
	source := s.manager.source.Load()
	source.mu.Lock()
	ids := slices.AppendSeq(s.manager.loadedIDs(), maps.Keys(source.preload))
	source.mu.Unlock()
	if s.dir != nil {
		ids = append(ids, s.dir.List()...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (m *Manager) loadedIDs() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.accounts))
}

// publish sends a message to the other servers, and reports whether any may get it.
func (s *Service) publish(p *core.Publisher, subject string, reply, payload []byte) bool {
	return p.PublishInternalWithIntent(core.IntentServer, s.account, []byte(subject), reply, nil, payload)
}

// askForPack sends the hash of this server's JWTs. A full resolver with another hash responds with its JWTs and
// deletions. askForPack reports whether there may be one.
func (s *Service) askForPack(p *core.Publisher) bool {
	hash := s.dir.Hash()
	isTaken := s.publish(p, packEachHashSubject, s.inbox.Subject(packToken), hash[:])
	return s.publish(p, packSubject, s.inbox.Subject(packToken), hash[:]) || isTaken
}

// lookUp asks all full resolvers for an account's JWT, if there may be one.
func (s *Service) lookUp(p *core.Publisher, id string) {
	s.sync.mayAskForPack = s.isCache()
	if subject := lookupSubjectOf(id); s.account.HasInterest([]byte(subject)) {
		s.publish(p, subject, s.inbox.Subject(id), nil)
	}
}

// joinHashGroup moves the subscription to packEachHashSubject into the queue group of the directory's hash.
func (s *Service) joinHashGroup() {
	hash, old := s.dir.Hash(), s.sync.hashGroup
	group := "responder-" + hex.EncodeToString(hash[:8])
	if old != nil && old.Queue() == group {
		return
	}
	sub, err := s.addHandler(packEachHashSubject, group, s.jobs, s.sendAllTokens)
	if err != nil {
		s.broker.Log().Errorf("%v", err)
		return
	}
	s.sync.hashGroup = sub
	if old != nil {
		s.account.RemoveHandler(old)
	}
}

// sendAllTokens handles a PACK request, whose payload is the hash of the requester's JWTs. If this server's hash
// differs, it responds with its deletions and JWTs, one in each message. An empty message marks the end.
func (s *Service) sendAllTokens(p *core.Publisher, r *claimsRequest) {
	send := func(mark string, ids []string, load func(id string) (string, error)) {
		for _, id := range ids {
			if token, err := load(id); err == nil {
				s.reply(p, r, []byte(mark+id+"|"+token))
				p.EndBatch()
			}
		}
	}
	if hash := s.dir.Hash(); !bytes.Equal(r.payload, hash[:]) {
		send(deletionMark, s.dir.ListDeleted(), s.dir.LoadDeletion)
		send("", s.dir.List(), s.dir.Load)
	}
	s.reply(p, r, nil)
}

// receiveResponse queues a response to askForPack or lookUp.
func (s *Service) receiveResponse(token string, body []byte) bool {
	return s.responses.Push(func(p *core.Publisher) {
		switch {
		case token == packToken:
			s.mergePack(p, string(body))
		case !s.holds(token): // also a late response to RequestToken
		case len(body) > 0:
			s.mergeToken(p, token, string(body))
		case s.sync.mayAskForPack: // only a pack tells a deletion from a full resolver that is behind
			s.sync.mayAskForPack = false
			s.askForPack(p)
		}
		if s.sync.hasAsked {
			s.releaseAfter(syncPause)
		}
	})
}

// holds reports whether this server has a JWT of the account.
func (s *Service) holds(id string) bool {
	return s.manager.currentToken(s.manager.source.Load(), id) != ""
}

func (s *Service) mergePack(p *core.Publisher, text string) {
	for line := range strings.Lines(text) {
		name, token, ok := strings.Cut(strings.TrimSpace(line), "|")
		id, isDeletion := strings.CutPrefix(name, deletionMark)
		switch {
		case !ok || s.dir == nil:
		case isDeletion:
			s.mergeDeletion(id, token)
		default:
			s.mergeToken(p, id, token)
		}
	}
}

// mergeToken takes another server's JWT, unless this server knows better. Then the other server is behind, and might
// never find out: it cannot order the JWTs of one second, and not every server reads the deletions in a pack. So the
// push or deletion that it has missed is repeated.
func (s *Service) mergeToken(p *core.Publisher, id, token string) {
	from := fromSource
	if s.isFull() {
		from = fromPeer
	}
	switch err := s.manager.storeToken(id, token, from); {
	case errors.Is(err, resolver.ErrDeleted) && s.dir != nil:
		s.repeat(p, deleteSubject, s.repeatableDeletion(id))
	case errors.Is(err, errReplaced) && s.isFull():
		s.repeat(p, updateSubject, s.manager.currentToken(s.manager.source.Load(), id))
	case err != nil && !isOutdated(err) && !errors.Is(err, errNotHeld):
		s.broker.Log().Warnf("Account [%s] of another server refused: %v", id, err)
	}
}

func (s *Service) repeat(p *core.Publisher, subject, token string) {
	if token != "" && !s.sync.repeated[token] {
		s.sync.repeated[token] = true
		s.publish(p, subject, nil, []byte(token))
	}
}

// repeatableDeletion returns the request that has deleted an account. It returns "" if one of the request's accounts
// has been issued again, because a server that does not compare the times would delete that too.
func (s *Service) repeatableDeletion(id string) string {
	token, err := s.dir.LoadDeletion(id)
	if err != nil || s.sync.repeated[token] {
		return ""
	}
	r, err := s.parseDeleteRequest(token)
	if err != nil || slices.ContainsFunc(r.accounts, s.holds) {
		return ""
	}
	return token
}

// mergeDeletion applies a deletion that another server has kept. The request may have expired since.
func (s *Service) mergeDeletion(id, token string) {
	if s.dir.CheckDeleteAllowed() != nil {
		return
	}
	if s.isCache() && !s.holds(id) {
		return
	}
	if known, err := s.dir.LoadDeletion(id); err == nil && known == token {
		return
	}
	r, err := s.parseDeleteRequest(token)
	if err == nil && !slices.Contains(r.accounts, id) {
		err = errors.New("the request does not name the account")
	}
	if err == nil {
		err = s.manager.deleteAccount(s.dir, id, r)
	}
	if err != nil && !errors.Is(err, resolver.ErrReissued) {
		s.broker.Log().Warnf("Deletion of account [%s] on another server refused: %v", id, err)
	}
}

// RequestToken requests an account's JWT from all full resolvers, and returns the first one that arrives. It may be
// called from any goroutine.
func (s *Service) RequestToken(ctx context.Context, id string) (string, error) {
	if !s.started.Load() {
		return "", resolver.ErrUnknownAccount
	}
	token, err := s.inbox.AwaitFirst(ctx, func(reply []byte) error {
		p := s.broker.NewPublisher(core.KindSystem)
		s.publish(p, lookupSubjectOf(id), reply, nil)
		p.EndBatch()
		return nil
	})
	if err != nil {
		return "", errors.Join(resolver.ErrUnknownAccount, err)
	}
	return string(token), nil
}

// ConfirmToken looks an account up again, and takes all responses into account. The first response, which RequestToken
// has returned, may have come from a server that is behind.
func (s *Service) ConfirmToken(id string) {
	s.jobs.Push(func(p *core.Publisher) { s.lookUp(p, id) })
}

// refetchAccounts fetches the loaded accounts from the web server of a URL resolver again, whenever another server has
// come into reach. It repeats the fetches that fail, because the web server may have been cut off too.
func (s *Service) refetchAccounts(web Store) {
	var ids []string
	var retry <-chan time.Time
	for delay := time.Second; ; delay = min(syncBackoff*delay, s.syncInterval) {
		select {
		case <-s.refetch:
			ids, delay = s.manager.loadedIDs(), time.Second
		case <-retry:
		case <-s.stop:
			return
		}
		ids = slices.DeleteFunc(ids, func(id string) bool {
			if !s.started.Load() || !s.holds(id) {
				return true
			}
			token, err := web.Load(id)
			if err == nil {
				s.responses.Push(func(p *core.Publisher) { s.mergeToken(p, id, token) })
			}
			return err == nil
		})
		retry = nil
		if len(ids) > 0 {
			retry = time.After(delay)
		}
	}
}

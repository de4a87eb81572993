package operator

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/base/queue"
	"github.com/midge-nats/midge/internal/pubsub/inbox"
)

// Service handles the requests in the system account that push account JWTs to this server and exchange them between
// servers. A single goroutine owns the Service's publisher and processes the requests; the subscription handlers only
// queue them.
type Service struct {
	broker        *core.Broker
	account       *core.Account // the system account
	manager       *Manager
	dir           *resolver.Dir // nil unless the resolver keeps JWTs in files
	syncInterval  time.Duration // how often JWTs are compared with other servers; 0 for never
	refusesPushes bool          // pushed JWTs are refused, because the resolver would lose them at the next restart
	gatewayName   string        // this server's cluster name; empty without gateways

	inboxPrefix string                                // of the reply subjects of this server's own requests
	inbox       *inbox.Inbox                          // nil until started is set
	jobs        *queue.Queue[func(p *core.Publisher)] // requests that are waiting for the goroutine
	stop        chan struct{}                         // closed to end the goroutine
	done        chan struct{}                         // closed when the goroutine has ended
	started     atomic.Bool
	// hasSynced is set once another server has responded to a request to compare JWTs.
	hasSynced atomic.Bool

	mu   sync.Mutex // guards the field below
	subs []*core.Subscription
}

// ServiceConfig configures a Service.
type ServiceConfig struct {
	Broker       *core.Broker
	Account      *core.Account // the system account
	Manager      *Manager      // receives the JWTs that are pushed
	Dir          *resolver.Dir // nil unless the resolver keeps JWTs in files
	SyncInterval time.Duration // how often JWTs are compared with other servers; 0 for never
	// RefusePushes makes the Service refuse all pushed JWTs. It is set if the resolver would lose a pushed JWT at the
	// next restart, because users that the JWT revoked could then connect again.
	RefusePushes bool
	// GatewayName is the name of this server's cluster. It is empty if no gateways are configured.
	GatewayName string
}

// maxQueuedRequests is the maximum number of queued requests. Requests that arrive while the queue is full get no
// response.
const maxQueuedRequests = 4096

// NewService returns a Service with the given configuration.
func NewService(c ServiceConfig) *Service {
	return &Service{
		broker: c.Broker, account: c.Account, manager: c.Manager, dir: c.Dir, syncInterval: c.SyncInterval, refusesPushes: c.RefusePushes, gatewayName: c.GatewayName,
		inboxPrefix: "$SYS._INBOX." + rand.Text()[:8] + ".",
		jobs:        queue.New[func(p *core.Publisher)](maxQueuedRequests), stop: make(chan struct{}), done: make(chan struct{}),
	}
}

// claimsRequest holds the parts of a request message, copied so that the request can be queued.
type claimsRequest struct {
	account, reply string
	payload        []byte
}

// The prefixes of the subjects that name an account.
const (
	accountSubjectPrefix       = "$SYS.REQ.ACCOUNT."
	legacyAccountSubjectPrefix = "$SYS.ACCOUNT."
)

// Start subscribes to the subjects of the service.
func (s *Service) Start() error {
	for _, subject := range []string{accountSubjectPrefix + "*.CLAIMS.UPDATE", legacyAccountSubjectPrefix + "*.CLAIMS.UPDATE", "$SYS.REQ.CLAIMS.UPDATE"} {
		if err := s.subscribe(subject, "", s.handleUpdate); err != nil {
			return err
		}
	}
	// Requesters take the first response, and a cache may lack a JWT or have an outdated one.
	if !s.isCache() {
		if err := s.subscribe(accountSubjectPrefix+"*.CLAIMS.LOOKUP", "", s.handleLookup); err != nil {
			return err
		}
	}
	if s.dir != nil {
		if err := s.serveDirResolverRequests(); err != nil {
			return err
		}
	}
	in, err := inbox.Open(inbox.Config{Account: s.account, Prefix: s.inboxPrefix, Receive: s.receivePack, IgnoresEmpty: true})
	if err != nil {
		return fmt.Errorf("replies of claims: %w", err)
	}
	s.inbox = in
	s.started.Store(true)
	s.broker.Go("claims", s.loop)
	if s.isCache() {
		s.broker.Go("cached claims", s.refreshCache)
	}
	return nil
}

// serveDirResolverRequests subscribes to the subjects that are served only if the resolver keeps JWTs in a directory.
//
func (s *Service) serveDirResolverRequests() error {
	if err := s.subscribe("$SYS.REQ.CLAIMS.LIST", "", s.handleList); err != nil {
		return err
	}
	if err := s.subscribe("$SYS.REQ.CLAIMS.DELETE", "", s.handleDelete); err != nil {
		return err
	}
	if !s.dir.IsFullResolver() {
		return nil
	}
	if s.gatewayName != "" {
		if err := s.subscribe(packClustersSubject, "responder-"+s.gatewayName, s.sendAllTokens); err != nil {
			return err
		}
	}
	return s.subscribe("$SYS.REQ.CLAIMS.PACK", "responder", s.sendAllTokens)
}

// packClustersSubject is the subject on which a server requests the account JWTs of every cluster. Each cluster
// subscribes with its own queue group, so one server of each cluster responds. On the plain CLAIMS.PACK subject, all
// servers share one queue group, and the response always comes from the requester's own cluster. With only that
// subject, a cluster that has missed a push would never receive the JWT.
const packClustersSubject = "$SYS.REQ.CLAIMS.PACK.CLUSTERS"

func (s *Service) subscribe(subject, group string, handle func(p *core.Publisher, r *claimsRequest)) error {
	sub, err := s.account.AddHandler(subject, group, func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		if group != "" && bytes.HasPrefix(m.Reply, []byte(s.inboxPrefix)) {
			// This server sent the request, so leave it to another member of the queue group.
			return false
		}
		r := &claimsRequest{account: accountFromSubject(string(m.Subject)), reply: string(m.Reply), payload: bytes.Clone(m.Payload())}
		return s.jobs.Push(func(p *core.Publisher) {
			if err := p.RunWithRecovery("claims request", subject, func() { handle(p, r) }); err != nil {
				s.replyError(p, r, r.account, "request failed", err)
			}
		})
	})
	if err != nil {
		return fmt.Errorf("claims service %q: %w", subject, err)
	}
	s.trackSubscription(sub)
	return nil
}

// accountFromSubject returns the token of a request subject that identifies an account, or "" if the subject has no
// such token.
func accountFromSubject(subject string) string {
	for _, prefix := range []string{accountSubjectPrefix, legacyAccountSubjectPrefix} {
		if rest, ok := strings.CutPrefix(subject, prefix); ok {
			id, _, _ := strings.Cut(rest, ".")
			return id
		}
	}
	return ""
}

func (s *Service) trackSubscription(sub *core.Subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subs = append(s.subs, sub)
}

// Stop ends the service.
func (s *Service) Stop() {
	if !s.started.Swap(false) {
		return
	}
	close(s.stop)
	s.inbox.Close()
	<-s.done
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range s.subs {
		s.account.RemoveHandler(sub)
	}
	s.subs = nil
}

// firstSyncDelay is the time from the start to the first comparison of JWTs.
const firstSyncDelay = 50 * time.Millisecond

// loop handles the queued requests, and periodically compares this server's account JWTs with those of other servers.
//
// A server that was down may have missed pushes, and would enforce old limits and admit revoked users for a whole
// interval. So the first comparison is due at once, and is repeated with backoff until another server responds.
func (s *Service) loop() {
	defer close(s.done)
	p := s.broker.NewPublisher(core.KindSystem)
	var due <-chan time.Time
	delay := min(firstSyncDelay, s.syncInterval)
	if s.dir != nil && s.dir.IsFullResolver() && s.syncInterval > 0 {
		due = time.After(delay)
	}
	var batch []func(p *core.Publisher)
	for {
		select {
		case <-s.jobs.Ready():
		case <-due:
			delay = min(2*delay, s.syncInterval)
			if s.hasSynced.Load() {
				delay = s.syncInterval
			}
			due = time.After(delay)
			s.publishTokensHash(p)
		case <-s.stop:
			return
		}
		batch = s.jobs.PopAll(batch[:0])
		for _, do := range batch {
			do(p)
			p.EndBatch()
		}
		clear(batch)
		p.EndBatch()
	}
}

// publishTokensHash sends the hash of this server's account JWTs to other servers. A server with a different hash
// responds with its JWTs.
func (s *Service) publishTokensHash(p *core.Publisher) {
	hash := s.dir.Hash()
	p.PublishInternalWithIntent(core.IntentServer, s.account, []byte("$SYS.REQ.CLAIMS.PACK"), s.inbox.Subject(packToken), nil, hash[:])
	if s.gatewayName != "" {
		p.PublishInternalWithIntent(core.IntentServer, s.account, []byte(packClustersSubject), s.inbox.Subject(packToken), nil, hash[:])
	}
}

// packToken ends the reply subject of a request to compare JWTs.
const packToken = "pack"

// receivePack handles the responses to publishTokensHash. An empty one means that the other server has sent all its
// JWTs.
func (s *Service) receivePack(token string, body []byte) bool {
	if token != packToken { // a late response to RequestToken
		return true
	}
	if len(body) == 0 {
		s.hasSynced.Store(true)
		return true
	}
	return s.jobs.Push(func(*core.Publisher) { s.mergeTokens(string(body)) })
}

// RequestToken requests an account's JWT from all servers and returns the first one that arrives. A server that does
// not have the account sends an empty response. RequestToken may be called from any goroutine.
func (s *Service) RequestToken(ctx context.Context, id string) (string, error) {
	if !s.started.Load() {
		return "", resolver.ErrUnknownAccount
	}
	token, err := s.inbox.AwaitFirst(ctx, func(reply []byte) error {
		p := s.broker.NewPublisher(core.KindSystem)
		p.PublishInternalWithIntent(core.IntentServer, s.account, []byte(accountSubjectPrefix+id+".CLAIMS.LOOKUP"), reply, nil, nil)
		p.EndBatch()
		return nil
	})
	switch {
	case errors.Is(err, inbox.ErrClosed):
		return "", resolver.ErrUnknownAccount
	case err != nil:
		return "", errors.Join(resolver.ErrUnknownAccount, err)
	}
	return string(token), nil
}

// reply sends a response if the request has a reply subject.
func (s *Service) reply(p *core.Publisher, r *claimsRequest, payload []byte) {
	if r.reply != "" {
		p.PublishInternal(s.account, []byte(r.reply), nil, nil, payload)
	}
}

// replyJSON responds with the JSON object {"server": <this server's description>, <key>: <value>}.
func (s *Service) replyJSON(p *core.Publisher, r *claimsRequest, key string, value any) {
	server := json.RawMessage("{}")
	if b := s.broker.TraceServerInfo(); b != nil {
		server = b.AppendJSON(nil, s.broker.NextEventSeq(), time.Now())
	}
	text, err := json.Marshal(map[string]any{"server": server, key: value})
	if err != nil {
		s.broker.Log().Errorf("Encode claims response: %v", err)
		return
	}
	s.reply(p, r, text)
}

// updateResponse is the body of the response to a request that updates or deletes account JWTs.
type updateResponse struct {
	Account     string `json:"account,omitempty"`
	Code        int    `json:"code"`
	Message     string `json:"message,omitempty"`     // set on success
	Description string `json:"description,omitempty"` // the error text; set on failure
}

// replyError logs a failed request and sends an error response with the text "<summary> - <err>".
func (s *Service) replyError(p *core.Publisher, r *claimsRequest, account, summary string, err error) {
	if account == "" {
		s.broker.Log().Errorf("%s - %v", summary, err)
	} else {
		s.broker.Log().Errorf("%s - %s - %v", summary, account, err)
	}
	s.replyJSON(p, r, "error", updateResponse{Account: account, Code: 500, Description: fmt.Sprintf("%s - %v", summary, err)})
}

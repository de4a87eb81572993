package operator

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/base/queue"
	"github.com/midge-nats/midge/internal/core"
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
	syncInterval  time.Duration // how often JWTs are compared with other servers
	forgetsPushes bool          // the resolver loses pushed JWTs at the next restart

	inboxPrefix string       // of the reply subjects of this server's own requests
	inbox       *inbox.Inbox // set before started

	// The queues are separate so that a flood of lookups or a large pack crowds out no push.
	jobs      *queue.Queue[job] // pushes, deletions and other requests
	questions *queue.Queue[job] // the requests for JWTs that are held back while this server catches up
	responses *queue.Queue[job] // the responses to this server's requests
	linked    chan struct{}     // signalled when another server has come into reach
	refetch   chan struct{}     // like linked, for refetchAccounts
	stop      chan struct{}     // closed to end the goroutine
	done      chan struct{}     // closed when the goroutine has ended
	started   atomic.Bool
	sync      syncState

	mu   sync.Mutex // guards the field below
	subs []*core.Subscription
}

// ServiceConfig configures a Service.
type ServiceConfig struct {
	Broker       *core.Broker
	Account      *core.Account // the system account
	Manager      *Manager      // receives the JWTs that are pushed
	Dir          *resolver.Dir // nil unless the resolver keeps JWTs in files
	SyncInterval time.Duration // how often JWTs are compared with other servers
	// ForgetsPushes is set if the resolver loses a pushed JWT at the next restart. The push then gets an error, because
	// the users that it revokes could connect again.
	ForgetsPushes bool
}

// job is work for the goroutine of a Service.
type job func(p *core.Publisher)

// The lengths of the queues. A message that finds its queue full is dropped. Lookups and packs have a message for each
// account.
const (
	maxQueuedRequests = 4096
	maxQueuedAccounts = 1 << 16
)

// NewService returns a Service with the given configuration.
func NewService(c ServiceConfig) *Service {
	return &Service{
		broker: c.Broker, account: c.Account, manager: c.Manager, dir: c.Dir, syncInterval: c.SyncInterval, forgetsPushes: c.ForgetsPushes,
		inboxPrefix: "$SYS._INBOX." + rand.Text()[:8] + ".",
		jobs:        queue.New[job](maxQueuedRequests), questions: queue.New[job](maxQueuedAccounts), responses: queue.New[job](maxQueuedAccounts),
		linked: make(chan struct{}, 1), refetch: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
		sync: syncState{delay: c.SyncInterval, due: time.After(c.SyncInterval), hasAsked: true, repeated: make(map[string]bool)},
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

// The subjects of the service.
const (
	updateSubject        = "$SYS.REQ.CLAIMS.UPDATE"
	accountUpdateSubject = accountSubjectPrefix + "*.CLAIMS.UPDATE"
	deleteSubject        = "$SYS.REQ.CLAIMS.DELETE"
	lookupSubject        = accountSubjectPrefix + "*.CLAIMS.LOOKUP"
	// On packSubject all full resolvers are in one queue group. So the response comes from a server nearby, which may
	// have missed the same pushes.
	packSubject = "$SYS.REQ.CLAIMS.PACK"
	// On packEachHashSubject the servers with the same JWTs form a queue group. So each set of JWTs is sent once,
	// whether it is in this cluster, or behind a gateway or leafnode.
	packEachHashSubject = "$SYS.REQ.CLAIMS.PACK.CLUSTERS"
)

func lookupSubjectOf(id string) string { return strings.Replace(lookupSubject, "*", id, 1) }

// Start subscribes to the subjects of the service. The Manager must be open.
func (s *Service) Start() error {
	for _, h := range []struct {
		isServed       bool
		subject, group string
		queue          *queue.Queue[job]
		handle         func(p *core.Publisher, r *claimsRequest)
	}{
		{true, accountUpdateSubject, "", s.jobs, s.handleUpdate},
		{true, legacyAccountSubjectPrefix + "*.CLAIMS.UPDATE", "", s.jobs, s.handleUpdate},
		{true, updateSubject, "", s.jobs, s.handleUpdate},
		{s.dir != nil, "$SYS.REQ.CLAIMS.LIST", "", s.jobs, s.handleList},
		{s.dir != nil, deleteSubject, "", s.jobs, s.handleDelete},
		// Requesters take the first response, and any other resolver may lack a JWT or have an outdated one.
		{s.isFull(), lookupSubject, "", s.questions, s.handleLookup},
		{s.isFull(), packSubject, "responder", s.questions, s.sendAllTokens},
	} {
		if !h.isServed {
			continue
		}
		sub, err := s.addHandler(h.subject, h.group, h.queue, h.handle)
		if err != nil {
			return err
		}
		s.trackSubscription(sub)
	}
	in, err := inbox.Open(inbox.Config{Account: s.account, Prefix: s.inboxPrefix, Receive: s.receiveResponse, IgnoresEmpty: true})
	if err != nil {
		return fmt.Errorf("replies of claims: %w", err)
	}
	s.inbox = in
	s.started.Store(true)
	if s.isFull() {
		s.joinHashGroup()
	}
	s.broker.Go("claims", s.loop)
	if source := s.manager.source.Load(); source.IsWebServer {
		s.broker.Go("claims of the web server", func() { s.refetchAccounts(source.Store) })
	}
	return nil
}

// addHandler subscribes to a subject, and puts its requests into q.
func (s *Service) addHandler(subject, group string, q *queue.Queue[job], handle func(p *core.Publisher, r *claimsRequest)) (*core.Subscription, error) {
	sub, err := s.account.AddHandler(subject, group, func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		if bytes.HasPrefix(m.Reply, []byte(s.inboxPrefix)) {
			// This server sent the request, so leave it to the others.
			return false
		}
		r := &claimsRequest{account: accountFromSubject(string(m.Subject)), reply: string(m.Reply), payload: bytes.Clone(m.Payload())}
		return q.Push(func(p *core.Publisher) {
			if err := p.RunWithRecovery("claims request", subject, func() { handle(p, r) }); err != nil {
				s.replyError(p, r, r.account, "request failed", err)
			}
		})
	})
	if err != nil {
		return nil, fmt.Errorf("claims service %q: %w", subject, err)
	}
	return sub, nil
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
	if sub := s.sync.hashGroup; sub != nil {
		s.account.RemoveHandler(sub)
	}
}

// loop handles the queued messages, and sends the requests with which this server catches up.
func (s *Service) loop() {
	defer close(s.done)
	p := s.broker.NewPublisher(core.KindSystem)
	var batch []job
	run := func(q *queue.Queue[job]) {
		batch = q.PopAll(batch[:0])
		for _, do := range batch {
			do(p)
			p.EndBatch()
		}
		clear(batch)
	}
	for {
		select {
		case <-s.jobs.Ready():
		case <-s.responses.Ready():
		case <-s.questions.Ready():
		case <-s.linked:
			s.restartSync()
		case <-s.sync.due:
			s.askPeers(p)
			p.EndBatch()
		case <-s.sync.release:
			s.sync.holdUntil = time.Time{}
		case <-s.stop:
			return
		}
		run(s.jobs)
		run(s.responses)
		if s.sync.holdUntil.IsZero() && len(s.linked) == 0 {
			run(s.questions)
		}
		if s.isFull() {
			s.joinHashGroup()
		}
	}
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

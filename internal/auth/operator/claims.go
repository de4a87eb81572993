package operator

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/base/pqkey"
	"github.com/midge-nats/midge/internal/core"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// The response texts of the claims API. [accounts.md 10]
const (
	textUpdated      = "jwt updated"
	textCacheUpdated = "jwt updated cache"
	textCacheSkipped = "jwt update cache skipped"
	textUpdateFailed = "jwt update resulted in error"
	textCacheFailed  = "jwt update cache resulted in error"
	textInvalid      = "jwt validation failed"
	textNoAccount    = "n/a" // stands in for the account when it is not known
)

// errPushNotPersisted is the response to a JWT that is pushed to a server with a memory resolver. The nsc tool shows
// this text to the person who pushed the JWT.
var errPushNotPersisted = errors.New("the memory resolver keeps a pushed JWT only for an account that it has, and only until a restart: " +
	"put the new JWT into resolver_preload and reload, or configure a resolver of type full")

// handleLookup responds with an account's JWT, or with an empty message if the account is unknown. It does not
// respond if the request's subject does not contain a valid account public key.
func (s *Service) handleLookup(p *core.Publisher, r *claimsRequest) {
	if !nkeys.IsValidPublicAccountKey(r.account) {
		return
	}
	token, _ := s.dir.Load(r.account) // the token is empty after an error
	s.reply(p, r, []byte(token))
}

// handleUpdate handles a request that pushes an account JWT to this server: it validates and stores the JWT.
func (s *Service) handleUpdate(p *core.Publisher, r *claimsRequest) {
	token := strings.TrimSpace(string(r.payload))
	id := r.account
	if id == "" {
		id = resolver.PeekSubject(token) // updateAccount checks the signature
	}
	outcome, err := s.updateAccount(id, token)
	if err != nil {
		if _, err := resolver.Decode(token); err != nil {
			s.replyError(p, r, textNoAccount, textUpdateFailed, err)
			return
		}
	}
	if _, invalid := errors.AsType[*validationError](err); invalid {
		s.replyError(p, r, id, textInvalid, err)
		return
	}
	if err != nil && s.isCache() {
		s.replyError(p, r, id, textCacheFailed, err)
		return
	}
	if err != nil {
		s.replyError(p, r, id, textUpdateFailed, err)
		return
	}
	s.broker.Log().Debugf("%s - %s", outcome, id)
	s.replyJSON(p, r, "data", updateResponse{Account: id, Code: 200, Message: outcome})
}

// updateAccount stores and applies a pushed JWT, and returns the text of the response. A cache does not evict a JWT for
// that of an account which nobody has used on this server.
func (s *Service) updateAccount(id, token string) (outcome string, err error) {
	switch {
	case s.forgetsPushes && s.holds(id): // a revocation does not wait for the reload
		return "", cmp.Or(s.manager.UpdateAccount(id, token), errPushNotPersisted)
	case s.forgetsPushes:
		return "", errPushNotPersisted
	case !s.isCache():
		return textUpdated, s.manager.UpdateAccount(id, token)
	case s.dir.HasSpaceFor(id) || s.manager.isUsedOrImported(id):
		return textCacheUpdated, s.manager.UpdateAccount(id, token)
	}
	return textCacheSkipped, s.manager.checkPush(id, token)
}

// handleList responds with the public keys of all accounts in the resolver's directory.
func (s *Service) handleList(p *core.Publisher, r *claimsRequest) {
	s.replyJSON(p, r, "data", s.dir.List())
}

// handleDelete handles a request to delete accounts.
func (s *Service) handleDelete(p *core.Publisher, r *claimsRequest) {
	request, err := s.parseDeleteRequest(strings.TrimSpace(string(r.payload)))
	err = cmp.Or(err, request.timeErr)
	if err != nil {
		s.replyError(p, r, "", fmt.Sprintf("delete accounts request by %s failed", request.requester), err)
		return
	}
	var failures []error
	for _, id := range request.accounts {
		if err := s.manager.deleteAccount(s.dir, id, request); err != nil {
			failures = append(failures, err)
		}
	}
	outcome := fmt.Sprintf("deleted %d accounts", len(request.accounts)-len(failures))
	if len(failures) > 0 {
		s.replyError(p, r, "", fmt.Sprintf("%s, failed for %d", outcome, len(failures)), errors.Join(failures...))
		return
	}
	s.replyJSON(p, r, "data", updateResponse{Code: 200, Message: outcome})
}

// deleteRequest is a generic JWT that lists accounts, and is self-signed with an operator's key.
type deleteRequest struct {
	token     string
	requester string // the operator's key; "" if the JWT cannot be decoded
	issuedAt  int64
	accounts  []string
	timeErr   error // not nil if the request has expired, or is not valid yet
}

// parseDeleteRequest parses and validates a request to delete accounts. It returns a request even with an error.
func (s *Service) parseDeleteRequest(token string) (*deleteRequest, error) {
	r := &deleteRequest{token: token}
	c, err := resolver.DecodeWith(jwt.DecodeGeneric, token)
	if err != nil {
		return r, err
	}
	r.requester, r.issuedAt = c.Subject, c.IssuedAt
	if err := s.dir.CheckDeleteAllowed(); err != nil {
		return r, err
	}
	if err := s.manager.Trust.Algorithms.Check(token); err != nil {
		return r, err
	}
	if !c.IsSelfSigned() {
		return r, errors.New("not self signed")
	}
	if s.manager.Trust.checkIssuer(c.Issuer) != nil {
		return r, errors.New("not trusted")
	}
	vr, err := validate(c)
	if err != nil {
		return r, err
	}
	if vr.IsBlocking(true) { // a generic JWT has nothing but its times to validate
		r.timeErr = errors.New(joinIssues(vr))
	}
	list, ok := c.Data["accounts"].([]any)
	if !ok {
		return r, errors.New("malformed request")
	}
	for _, v := range list {
		id, _ := v.(string)
		switch {
		case id == s.account.Name():
			return r, errors.New("not allowed to delete system account")
		case pqkey.Is(id):
			return r, pqkey.ErrUnsupported
		case !nkeys.IsValidPublicAccountKey(id): // it becomes a file name
			return r, errors.New("malformed request")
		}
		r.accounts = append(r.accounts, id)
	}
	return r, nil
}

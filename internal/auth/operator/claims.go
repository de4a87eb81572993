package operator

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// The response texts of the claims API. [accounts.md 10]
const (
	textUpdated      = "jwt updated"
	textCacheUpdated = "jwt updated cache"
	textCacheSkipped = "jwt update cache skipped"
	textUpdateFailed = "jwt update resulted in error"
	textInvalid      = "jwt validation failed"
	textNoAccount    = "n/a" // stands in for the account when it is not known
)

// errPushNotPersisted is the response to a JWT that is pushed to a server with a memory resolver. The nsc tool shows
// this text to the person who pushed the JWT.
var errPushNotPersisted = errors.New("the memory resolver forgets pushed accounts at a restart: " +
	"put the new JWT into resolver_preload and reload, or configure a resolver of type full")

// handleLookup responds with an account's JWT, or with an empty message if the account is unknown. It does not
// respond if the request's subject does not contain a valid account public key.
func (s *Service) handleLookup(p *core.Publisher, r *claimsRequest) {
	if !nkeys.IsValidPublicAccountKey(r.account) {
		return
	}
	token, err := s.manager.StoredToken(r.account)
	if err != nil {
		token = ""
	}
	s.reply(p, r, []byte(token))
}

// handleUpdate handles a request that pushes an account JWT to this server: it validates and stores the JWT.
func (s *Service) handleUpdate(p *core.Publisher, r *claimsRequest) {
	token := strings.TrimSpace(string(r.payload))
	id := r.account
	c, err := resolver.Decode(token)
	if err != nil {
		s.replyError(p, r, textNoAccount, textUpdateFailed, err)
		return
	}
	if id == "" {
		id = c.Subject
	}
	if s.refusesPushes {
		s.replyError(p, r, id, textUpdateFailed, errPushNotPersisted)
		return
	}
	outcome, err := s.updateAccount(id, token)
	if _, invalid := errors.AsType[*validationError](err); invalid {
		s.replyError(p, r, id, textInvalid, err)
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
	case !s.isCache():
		return textUpdated, s.manager.UpdateAccount(id, token)
	case s.dir.HasSpaceFor(id) || s.manager.isUsedOrImported(id):
		return textCacheUpdated, s.manager.UpdateAccount(id, token)
	}
	return textCacheSkipped, s.manager.CheckToken(id, token)
}

// handleList responds with the public keys of all accounts in the resolver's directory.
func (s *Service) handleList(p *core.Publisher, r *claimsRequest) {
	s.replyJSON(p, r, "data", s.dir.List())
}

// handleDelete handles a request to delete accounts. The payload is a list of accounts, signed by an operator.
func (s *Service) handleDelete(p *core.Publisher, r *claimsRequest) {
	requester, ids, err := s.parseDeleteRequest(string(r.payload))
	what := fmt.Sprintf("delete accounts request by %s failed", requester)
	if err != nil {
		s.replyError(p, r, "", what, err)
		return
	}
	asked := len(ids)
	err = s.dir.Delete(ids)
	gone := slices.DeleteFunc(ids, func(id string) bool {
		_, e := s.dir.Load(id)
		return e == nil
	})
	// Clients of a deleted account are told that the account has expired.
	s.manager.DropAccounts(gone, protocol.ErrAccountExpired)
	if err != nil {
		s.replyError(p, r, "", what, err)
		return
	}
	s.replyJSON(p, r, "data", updateResponse{Code: 200, Message: fmt.Sprintf("deleted %d accounts", asked)})
}

// parseDeleteRequest parses and validates a request to delete accounts. The request is a generic JWT, self-signed with
// an operator's key. parseDeleteRequest returns that key, taken from the JWT's "sub" claim, and the accounts to delete.
// The key is "" if the JWT cannot be decoded.
func (s *Service) parseDeleteRequest(token string) (requester string, ids []string, err error) {
	defer resolver.RecoverPanic(&err)
	c, err := jwt.DecodeGeneric(strings.TrimSpace(token))
	if err != nil {
		return requester, nil, err
	}
	requester = c.Subject
	if err := s.dir.CheckDeleteAllowed(); err != nil {
		return requester, nil, err
	}
	if !c.IsSelfSigned() {
		return requester, nil, errors.New("not self signed")
	}
	if s.manager.Trust.checkIssuer(c.Issuer) != nil {
		return requester, nil, errors.New("not trusted")
	}
	vr, err := validate(c)
	if err != nil {
		return requester, nil, err
	}
	if vr.IsBlocking(true) {
		return requester, nil, errors.New(joinIssues(vr))
	}
	list, ok := c.Data["accounts"].([]any)
	if !ok {
		return requester, nil, errors.New("malformed request")
	}
	for _, v := range list {
		id, ok := v.(string)
		switch {
		case !ok:
			return requester, nil, errors.New("malformed request")
		case id == s.account.Name():
			return requester, nil, errors.New("not allowed to delete system account")
		}
		ids = append(ids, id)
	}
	return requester, ids, nil
}

// sendAllTokens handles a CLAIMS.PACK request, whose payload is the hash of the requesting server's account JWTs. If
// this server's hash differs, sendAllTokens responds with all of this server's JWTs. An empty message marks the end of
// the responses.
func (s *Service) sendAllTokens(p *core.Publisher, r *claimsRequest) {
	if hash := s.dir.Hash(); !bytes.Equal(r.payload, hash[:]) {
		for _, id := range s.dir.List() {
			token, err := s.dir.Load(id)
			if err != nil {
				continue // deleted since List returned
			}
			s.reply(p, r, []byte(id+"|"+token))
			p.EndBatch()
		}
	}
	s.reply(p, r, nil)
}

// mergeTokens takes the account JWTs in another server's response to CLAIMS.PACK, and stores each one that is newer
// than the local JWT for its account.
func (s *Service) mergeTokens(text string) {
	for line := range strings.Lines(text) {
		id, token, ok := strings.Cut(strings.TrimSpace(line), "|")
		if !ok {
			continue
		}
		c, err := s.manager.Trust.parseAccount(id, token)
		if err != nil {
			s.broker.Log().Warnf("Account [%s] of another server refused: %v", id, err)
			continue
		}
		newer, err := s.dir.SaveIfNewer(id, token)
		if err != nil {
			s.broker.Log().Errorf("Save account [%s]: %v", id, err)
			continue
		}
		if newer {
			s.manager.applyToken(id, token, c)
		}
	}
}

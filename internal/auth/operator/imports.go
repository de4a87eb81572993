package operator

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/nats-io/jwt/v2"
)

// compileImports compiles the imports of an account. It skips each import that is not allowed, and adds an error for it
// to problems. The until result is the earliest expiry time among the activation tokens of the compiled imports, or
// zero if no token expires. The caller must hold Manager.mu.
func (m *Manager) compileImports(a *account, now time.Time) (streams []*core.StreamImport, services []*core.ServiceImport, until time.Time, problems []error) {
	for _, im := range a.claims.Imports {
		from := m.accounts[im.Account]
		if from == nil {
			problems = append(problems, fmt.Errorf("import of %q: account %s is unknown", im.Subject, im.Account))
			continue
		}
		remote, local := importSubjects(im)
		if err := cmp.Or(m.checkSubjectLength(remote), m.checkSubjectLength(local)); err != nil {
			problems = append(problems, fmt.Errorf("import of %.128q from %s: %w", remote, im.Account, err))
			continue
		}
		x, ends, err := from.authorizeImport(a, im, remote, now)
		if err == nil && im.Token != "" {
			err = m.Trust.Algorithms.Check(im.Token)
		}
		if err == nil && im.IsStream() {
			var s *core.StreamImport
			s, err = core.NewStreamImport(from.core, remote, local, im.AllowTrace)
			if err == nil {
				streams = append(streams, s)
			}
		} else if err == nil {
			var s *core.ServiceImport
			s, err = core.NewServiceImport(from.core, remote, local, im.Share, x)
			if err == nil {
				if m.formsCycle(a.core, s) {
					err = errors.New("import forms a cycle")
				} else {
					services = append(services, s)
				}
			}
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("import of %q from %s: %w", remote, im.Account, err))
			continue
		}
		if !ends.IsZero() && (until.IsZero() || ends.Before(until)) {
			until = ends
		}
	}
	return streams, services, until, problems
}

// importSubjects returns an import's subject in the exporting account (remote) and in the importing account (local). It
// also handles the deprecated "to" field of an import. In a stream import, that field is a prefix for the local
// subject. In a service import, it is the remote subject.
func importSubjects(im *jwt.Import) (remote, local string) {
	remote, local = string(im.Subject), string(im.LocalSubject)
	to := im.GetTo()
	if to == "" || local != "" {
		return remote, local
	}
	if im.IsStream() {
		return remote, to + "." + remote
	}
	return to, remote
}

// authorizeImport finds the account's export that allows another account, the importer, to import a subject.
// The remote argument is that subject as the exporting account names it. authorizeImport also returns when the
// permission expires, or the zero time if it never does. If several exports cover the subject, only the narrowest one
// is considered.
func (a *account) authorizeImport(importer *account, im *jwt.Import, remote string, now time.Time) (*core.Export, time.Time, error) {
	var e *export
	for i := range a.exports {
		x := &a.exports[i]
		if x.claim.Type != im.Type || !subject.IsSubset(remote, x.core.Subject) {
			continue
		}
		if e == nil || subject.IsMoreSpecific(x.core.Subject, e.core.Subject) || (x.core.Subject == e.core.Subject && x.claim.TokenReq) {
			e = x
		}
	}
	if e == nil {
		return nil, time.Time{}, errors.New("not exported")
	}
	if p := int(e.claim.AccountTokenPosition); p > 0 {
		if tokens := strings.Split(remote, "."); p > len(tokens) || tokens[p-1] != importer.id {
			return nil, time.Time{}, errors.New("not authorized: the account's key is not in its place")
		}
	}
	if !needsActivation(e.claim) {
		return e.core, time.Time{}, nil
	}
	ends, err := a.checkActivation(importer, e.claim, im, remote, now)
	if err != nil {
		return nil, time.Time{}, err
	}
	return e.core, ends, nil
}

// checkActivation checks the activation token that is required to import a private export, and returns the token's
// expiry time. The token must be issued to the importing account, cover the imported subject (remote), be signed by the
// exporting account, and be neither expired nor revoked.
func (a *account) checkActivation(importer *account, e *jwt.Export, im *jwt.Import, remote string, now time.Time) (ends time.Time, err error) {
	defer resolver.RecoverPanic(&err)
	if im.Token == "" {
		return ends, errors.New("not authorized: an activation token is required")
	}
	act, err := importer.decodeActivation(im.Token)
	if err != nil {
		return ends, fmt.Errorf("activation token: %w", err)
	}
	ends = claimTime(act.Expires)
	switch {
	case act.Subject != importer.id:
		err = errors.New("activation token is another account's")
	case !a.hasSigningKey(act.Issuer, act.IssuerAccount):
		err = errors.New("activation token is not signed by the exporter")
	case act.ImportType != e.Type:
		err = errors.New("activation token is for another type")
	case !subject.Valid(string(act.ImportSubject)) || !subject.IsSubset(remote, string(act.ImportSubject)):
		err = fmt.Errorf("activation token is for %q", act.ImportSubject)
	case now.Before(claimTime(act.NotBefore)):
		err = errors.New("activation token is not yet valid")
	case !ends.IsZero() && !now.Before(ends):
		err = errors.New("activation token is expired")
	case e.Revocations.IsRevoked(act.Subject, time.Unix(act.IssuedAt, 0)):
		err = errors.New("activation token is revoked")
	}
	return ends, err
}

// decodeActivation decodes one of the account's activation tokens. It verifies the signature only once, because each
// change of an export has the tokens of all its importers checked.
func (a *account) decodeActivation(token string) (*jwt.ActivationClaims, error) {
	if act := a.activations[token]; act != nil {
		return act, nil
	}
	act, err := jwt.DecodeActivationClaims(token)
	if err != nil {
		return nil, err
	}
	if a.activations == nil {
		a.activations = make(map[string]*jwt.ActivationClaims)
	}
	a.activations[token] = act
	return act, nil
}

// formsCycle reports whether a request sent through the service import im could reach im again by following the
// existing service imports. An account that imports its own service does not form a cycle: it only makes the service
// available under a second subject.
func (m *Manager) formsCycle(importer *core.Account, im *core.ServiceImport) bool {
	if im.From == importer {
		return false
	}
	seen := make(map[*core.ServiceImport]bool)
	var reaches func(acc *core.Account, subj string) bool
	reaches = func(acc *core.Account, subj string) bool {
		if acc == importer && subject.Overlaps(subj, im.Local) {
			return true
		}
		at := m.accounts[acc.Name()]
		if at == nil {
			return false
		}
		for _, next := range at.serviceImports {
			if !seen[next] && subject.Overlaps(subj, next.Local) {
				seen[next] = true
				if reaches(next.From, next.Subject) {
					return true
				}
			}
		}
		return false
	}
	return reaches(im.From, im.Subject)
}

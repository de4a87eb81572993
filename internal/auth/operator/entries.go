package operator

// This file checks an account's mappings, imports and exports one by one. A push with a mistake in one of them is
// refused, because somebody waits for the answer. In any other JWT, the mistake costs only that entry.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// siftEntries replaces the account-hash functions in the entries of c, removes those that cannot work, and returns the
// mistakes. It leaves a mapping with a bad destination to compileAccount, because that may be for another cluster.
func siftEntries(c *jwt.AccountClaims) []error {
	mistakes := slices.Concat(siftExports(c), siftImports(c), siftMappings(c))
	if err := checkDenied(convertPermissions(&c.DefaultPermissions)); err != nil {
		mistakes = append(mistakes, fmt.Errorf("default permissions: %w", err))
	}
	return mistakes
}

func siftExports(c *jwt.AccountClaims) (mistakes []error) {
	var good, bad jwt.Exports
	for _, e := range c.Exports {
		if err := prepareExport(c, e, len(good)); err != nil {
			mistakes = append(mistakes, fmt.Errorf("export of %.128q: %w", e.Subject, err))
			bad = append(bad, e)
		} else {
			good = append(good, e)
		}
	}
	// Exports that overlap stay, and the narrowest decides.
	if err := validateEntry(good.Validate); err != nil {
		mistakes = append(mistakes, err)
	}
	c.Exports = good
	for _, e := range bad {
		covers := func(o *jwt.Export) bool {
			return o.Type == e.Type && subject.IsSubset(string(e.Subject), string(o.Subject))
		}
		isPrivate := e.TokenReq || e.AccountTokenPosition > 0
		if isPrivate && subject.Valid(string(e.Subject)) && slices.ContainsFunc(good, covers) {
			// Without the entry, the wider export would let others import its subject.
			c.Exports.Add(&jwt.Export{Subject: e.Subject, Type: e.Type, TokenReq: true, Revocations: jwt.RevocationList{jwt.All: math.MaxInt64}})
		}
	}
	return mistakes
}

func prepareExport(c *jwt.AccountClaims, e *jwt.Export, numEarlier int) error {
	if err := expand(subject.ExpandPattern, &e.Subject, c.Subject, ""); err != nil {
		return err
	}
	if err := validateEntry(e.Validate); err != nil {
		return err
	}
	isLimited := c.Limits.Exports != jwt.NoLimit
	switch {
	case !subject.Valid(string(e.Subject)):
		return subject.ErrInvalidSubject
	case isLimited && int64(numEarlier) >= c.Limits.Exports:
		return errors.New("the account contains more exports than allowed by the operator")
	case isLimited && !c.Limits.WildcardExports && e.Subject.HasWildCards():
		return errors.New("the account contains wildcard exports that are not allowed by the operator")
	}
	return nil
}

func siftImports(c *jwt.AccountClaims) (mistakes []error) {
	var good jwt.Imports
	for _, im := range c.Imports {
		if err := prepareImport(c, im, good); err != nil {
			mistakes = append(mistakes, fmt.Errorf("import of %.128q from %s: %w", im.Subject, im.Account, err))
		} else {
			good = append(good, im)
		}
	}
	c.Imports = good
	return mistakes
}

// prepareImport does not look at the exporter, whose JWT may be pushed later.
func prepareImport(c *jwt.AccountClaims, im *jwt.Import, earlier jwt.Imports) error {
	err := cmp.Or(
		expand(subject.ExpandPattern, &im.Subject, c.Subject, im.Account),
		expand(subject.ExpandPattern, &im.To, c.Subject, im.Account), //nolint:staticcheck // old JWTs have the field
		expand(subject.ExpandAccountHashes, &im.LocalSubject, c.Subject, im.Account),
		validateEntry(func(vr *jwt.ValidationResults) {
			im.Validate(c.Subject, vr)
			resolver.ValidateImport(im, vr)
		}))
	if err != nil {
		return err
	}
	remote, local := importSubjects(im)
	switch {
	case !subject.Valid(remote):
		return subject.ErrInvalidSubject
	case c.Limits.Imports != jwt.NoLimit && int64(len(earlier)) >= c.Limits.Imports:
		return errors.New("the account contains more imports than allowed by the operator")
	case local != "" && local != remote:
		_, err = subject.NewImportTransform(remote, local)
	}
	return cmp.Or(err, checkOverlap(im, earlier))
}

// checkOverlap applies the JWT library's rule for the service imports from one account.
func checkOverlap(im *jwt.Import, earlier jwt.Imports) error {
	if !im.IsService() {
		return nil
	}
	nameOf := func(im *jwt.Import) jwt.Subject {
		return cmp.Or(jwt.Subject(im.GetTo()), im.LocalSubject.ToSubject(), im.Subject)
	}
	name := nameOf(im)
	for _, e := range earlier {
		if !e.IsService() || e.Account != im.Account {
			continue
		}
		if other := nameOf(e); name.IsContainedIn(other) || other.IsContainedIn(name) {
			return fmt.Errorf("overlapping subject namespace for %q and %q", name, other)
		}
	}
	return nil
}

func siftMappings(c *jwt.AccountClaims) (mistakes []error) {
	all := c.Mappings
	c.Mappings = make(jwt.Mapping, len(all))
	for _, source := range slices.Sorted(maps.Keys(all)) {
		if err := addMapping(c, source, all[source]); err != nil {
			mistakes = append(mistakes, fmt.Errorf("mapping of %.128q: %w", source, err))
		}
	}
	return mistakes
}

func addMapping(c *jwt.AccountClaims, source jwt.Subject, dests []jwt.WeightedMapping) error {
	err := expand(subject.ExpandPattern, &source, c.Subject, "")
	for i := range dests {
		err = cmp.Or(err, expand(subject.ExpandAccountHashes, &dests[i].Subject, c.Subject, ""))
	}
	entry := jwt.Mapping{source: dests}
	if err := cmp.Or(err, validateEntry(entry.Validate)); err != nil {
		return err
	}
	if _, isMapped := c.Mappings[source]; isMapped {
		return errors.New("another mapping has the same source")
	}
	c.Mappings[source] = dests
	return convertMappings(entry)[0].Check()
}

// expand replaces the account-hash functions in *s.
func expand[S ~string](with func(s, account, exporter string) (string, error), s *S, account, exporter string) error {
	expanded, err := with(string(*s), account, exporter)
	*s = S(expanded)
	return err
}

// validateEntry returns what a validation of the JWT library finds as an error.
func validateEntry(validate func(*jwt.ValidationResults)) (err error) {
	defer resolver.RecoverPanic(&err)
	vr := jwt.CreateValidationResults()
	validate(vr)
	if vr.IsBlocking(false) {
		return errors.New(joinIssues(vr))
	}
	return nil
}

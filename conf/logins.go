package conf

// This file finds valid options that lock clients out, or admit other importers than they seem to.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

func (f *ineffectiveOptions) checkLockouts(o *Options) {
	if o.MaxConn < 0 {
		const text = `a "max_connections" of 0 or less refuses every client; to admit clients, write a large number, or remove it`
		f.warnings = append(f.warnings, Problem{Pos: o.positions["max_connections"], Text: text})
	}
	if o.hasOperators() {
		return
	}
	for _, a := range o.Accounts {
		f.checkAccount(a)
	}
	if o.AuthCallout == nil {
		return
	}
	if a := o.account(cmp.Or(o.AuthCallout.Account, GlobalAccount)); a != nil {
		f.checkCalloutImports(a)
	}
}

// checkAccount looks for limits that allow nothing, and for lists of importers that are ignored.
func (f *ineffectiveOptions) checkAccount(a *Account) {
	isFromFile := a.Pos != Pos{}
	hasZeroLimit := a.Limits != nil && (a.Limits.MaxSubs == 0 || a.Limits.MaxPayload == 0)
	if isFromFile && hasZeroLimit {
		text := fmt.Sprintf(`a "max_subs" or "max_payload" of 0 allows account %q nothing; write -1 for unlimited`, a.Name)
		f.notes = append(f.notes, Problem{Pos: a.Pos, Text: text})
	}
	for _, e := range a.Exports {
		if e.TokenPosition > 0 && len(e.Accounts) > 0 {
			f.warnings = append(f.warnings, Problem{Pos: e.Pos, Text: `"accounts" is not used: with "account_token_position", ` +
				"every account may import the subjects with its own name; remove one of the two"})
		}
	}
}

// checkCalloutImports looks for imports of a callout's account that seem to lead to its service, and do not.
func (f *ineffectiveOptions) checkCalloutImports(a *Account) {
	const request = "$SYS.REQ.USER.AUTH"
	if slices.ContainsFunc(a.Imports, func(im *Import) bool { return im.Service != "" && im.LocalSubject() == request }) {
		return
	}
	for _, im := range a.Imports {
		if im.Service != "" && subject.Matches(request, im.LocalSubject()) {
			f.warnings = append(f.warnings, Problem{Pos: im.Pos, Text: "an import with a wildcard gets no login requests; " +
				`if it leads to the auth callout's service, import exactly "` + request + `"; otherwise narrow it`})
		}
	}
}

func (t *TLS) mapsCertificates() bool { return t != nil && t.Map }

func (o *Options) leafnodesUseTopLevelUsers() bool {
	l := &o.LeafNode
	return l.Port != 0 && l.Username+l.Nkey == "" && len(l.Users) == 0
}

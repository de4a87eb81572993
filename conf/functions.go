package conf

// This file replaces the account-hash functions in subjects, so that no other code sees one.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// hashExpander replaces the functions in the subjects of one account. A subject with a mistake stays as it is.
type hashExpander struct {
	account  string
	problems []Problem
}

// expandAccountHashes replaces the functions in all subjects that may have them, and returns the mistakes.
func (o *Options) expandAccountHashes() []Problem {
	x := &hashExpander{account: GlobalAccount}
	x.expandMappings(o.Mappings)
	for _, a := range o.Accounts {
		x.account = a.Name
		x.expandMappings(a.Mappings)
		for _, e := range a.Exports {
			x.expandExport(e)
		}
		for _, im := range a.Imports {
			x.expandImport(im)
		}
	}
	for i, r := range o.LeafNode.Remotes {
		x.account = cmp.Or(r.LocalAccount, GlobalAccount)
		x.expandDenied(r.DenyImports, o.remotePos(i, "deny_imports"))
		x.expandDenied(r.DenyExports, o.remotePos(i, "deny_exports"))
	}
	x.refuseInAllPermissions(o)
	return x.problems
}

// checkFunctions returns an error for the functions that SetDefaults could not replace.
func (o *Options) checkFunctions() error {
	if problems := o.expandAccountHashes(); len(problems) > 0 {
		return &Errors{problems}
	}
	return nil
}

func (x *hashExpander) refuseInAllPermissions(o *Options) {
	x.refuseInPermissions(o.DefaultPermissions)
	x.refuseInPermissions(o.Cluster.Permissions)
	for _, a := range o.Accounts {
		x.refuseInPermissions(a.DefaultPermissions)
	}
	for _, u := range o.Users {
		x.refuseInPermissions(u.Permissions)
	}
	for _, u := range o.Nkeys {
		x.refuseInPermissions(u.Permissions)
	}
}

func (x *hashExpander) expandMappings(list []*Mapping) {
	for _, m := range list {
		x.expand(subject.ExpandPattern, &m.Source, "", m.Pos)
		for i := range m.Destinations {
			x.expand(subject.ExpandAccountHashes, &m.Destinations[i].Subject, "", m.Pos)
		}
	}
}

func (x *hashExpander) expandExport(e *Export) {
	x.expand(subject.ExpandPattern, &e.Stream, "", e.Pos)
	x.expand(subject.ExpandPattern, &e.Service, "", e.Pos)
}

func (x *hashExpander) expandImport(im *Import) {
	x.expand(subject.ExpandPattern, &im.Stream, im.Account, im.Pos)
	x.expand(subject.ExpandPattern, &im.Service, im.Account, im.Pos)
	x.expand(subject.ExpandPattern, &im.Prefix, im.Account, im.Pos)
	x.expand(subject.ExpandAccountHashes, &im.To, im.Account, im.Pos)
}

func (x *hashExpander) expandDenied(list []string, at Pos) {
	for i := range list {
		x.expand(subject.ExpandPattern, &list[i], "", at)
	}
}

// expand writes only a subject that changes, because the options of a reload may share it with the running server.
func (x *hashExpander) expand(with func(s, account, exporter string) (string, error), s *string, exporter string, at Pos) {
	expanded, err := with(*s, x.account, exporter)
	if err != nil {
		x.problems = append(x.problems, Problem{Pos: at, Text: fmt.Sprintf("subject %q: %v", *s, err)})
	} else if expanded != *s {
		*s = expanded
	}
}

// refuseInPermissions reports each function in p. nats-server takes it literally there, so that it denies nothing.
func (x *hashExpander) refuseInPermissions(p *Permissions) {
	if p == nil {
		return
	}
	refuse := func(list []string, at Pos) {
		for _, s := range list {
			problem := Problem{Pos: at, Text: fmt.Sprintf("subject %q: permissions have no functions: write the token itself, or *", s)}
			if subject.HasFunction(s) && !slices.Contains(x.problems, problem) { // users share default permissions
				x.problems = append(x.problems, problem)
			}
		}
	}
	for _, rule := range []*SubjectPermission{p.Publish, p.Subscribe} {
		if rule != nil {
			refuse(rule.Allow, rule.AllowPos)
			refuse(rule.Deny, rule.DenyPos)
		}
	}
}

// isValidOnceExpanded reports whether s is a subject, apart from its account-hash functions, which may have spaces.
func isValidOnceExpanded(s string) bool {
	expanded, _ := subject.ExpandAccountHashes(s, "account", "exporter") // checkFunctions reports a mistake
	return subject.Valid(expanded)
}

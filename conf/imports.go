package conf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// CheckImports checks the imports and exports of all accounts against each other and returns the problems. It finds
// exports to unknown accounts, imports that no export authorizes, imports with an invalid subject mapping, duplicate
// imports, and import cycles.
func CheckImports(accounts []*Account) []Problem {
	c := importChecker{accountsByName: make(map[string]*Account), validImports: make(map[string][]*Import)}
	for _, a := range accounts {
		c.accountsByName[a.Name] = a
	}
	for _, a := range accounts {
		for _, e := range a.Exports {
			c.checkExport(e)
		}
	}
	for _, a := range accounts {
		seen := make(map[string]bool)
		for _, im := range a.Imports {
			c.checkImport(a, im, seen)
		}
	}
	return c.problems
}

// importChecker checks the accounts' imports and exports against each other and collects the problems.
type importChecker struct {
	accountsByName map[string]*Account
	validImports   map[string][]*Import // imports that passed the checks, by name of the importing account
	problems       []Problem
}

func (c *importChecker) addProblem(format string, v ...any) {
	c.problems = append(c.problems, Problem{Text: fmt.Sprintf(format, v...)})
}

// kindAndSubject takes the Stream and Service fields of an import or export. It returns "stream" or "service",
// depending on which field is set, and the subject in that field.
func kindAndSubject(stream, service string) (word, subj string) {
	if stream != "" {
		return "stream", stream
	}
	return "service", service
}

func (c *importChecker) checkExport(e *Export) {
	word, subj := kindAndSubject(e.Stream, e.Service)
	for _, name := range e.Accounts {
		if c.accountsByName[name] == nil {
			c.addProblem("%q account not defined for %s export", name, word)
		}
	}
	if e.TokenPosition > 0 && tokenAt(subj, e.TokenPosition) != "*" {
		c.addProblem("Error adding %s export %q: sublist: invalid subject", word, subj)
	}
}

// tokenAt returns the n-th token of subj, counting from 1, or "" if subj has fewer than n tokens.
func tokenAt(subj string, n int) string {
	for token := range subject.Tokens(subj) {
		n--
		if n == 0 {
			return token
		}
	}
	return ""
}

// checkImport checks one import of account a. The seen argument holds the account's earlier stream imports, to detect
// duplicates.
func (c *importChecker) checkImport(a *Account, im *Import, seen map[string]bool) {
	word, subj := kindAndSubject(im.Stream, im.Service)
	from := c.accountsByName[im.Account]
	switch why := im.localSubjectProblem(); {
	case from == nil:
		c.addProblem("%q account not defined for %s import", im.Account, word)
	case from.ExportOf(a.Name, im) == nil:
		c.addProblem("Error adding %s import %q: %s import not authorized", word, subj, word)
	case why != "":
		c.addProblem("Error adding %s import %q: %s", word, subj, why)
	case im.Stream != "" && seen[im.Account+" "+im.Stream]:
		c.addProblem("Error adding stream import %q: stream import already exists", subj)
	default:
		if cycle := c.findCycle(a, im); cycle != nil {
			c.addProblem("Error adding %s import %q: import forms a cycle", word, subj)
			c.problems[len(c.problems)-1].More = strings.Join(cycle, ", ")
		} else {
			c.validImports[a.Name] = append(c.validImports[a.Name], im)
		}
	}
	if im.Stream != "" {
		seen[im.Account+" "+im.Stream] = true
	}
}

// localSubjectProblem checks the import's Prefix or To field, which determine its subject in the importing account. It
// returns a description of the problem, or "" if there is none.
func (im *Import) localSubjectProblem() string {
	word, subj := kindAndSubject(im.Stream, im.Service)
	if im.Stream != "" && im.Prefix != "" {
		if !subject.ValidLiteral(im.Prefix) {
			return "stream import prefix can not contain wildcard tokens"
		}
		return ""
	}
	if im.To == "" || im.To == subj {
		return ""
	}
	t, err := subject.NewImportTransform(subj, im.To)
	if err == nil {
		_, err = t.Inverse()
	}
	switch {
	case err == nil:
		return ""
	case im.Stream != "":
		return fmt.Sprintf("failed to create mapping transform for %s import subject from %q to %q: %v", word, subj, im.To, err)
	}
	return fmt.Sprintf("failed to create mapping transform for %s import subject from %q to %q: %v", word, im.To, subj, err)
}

// ExportOf returns the account's export that authorizes the import im, or nil if there is none. The importer argument
// is the name of the importing account.
//
// If several exports cover the imported subject, only the most specific subject is considered, so a private service
// stays private even if a public wildcard export also covers it. If the same subject is exported twice with different
// account lists, the accounts on either list may import it.
func (a *Account) ExportOf(importer string, im *Import) (found *Export) {
	word, subj := kindAndSubject(im.Stream, im.Service)
	narrowest, private := "", false
	for _, e := range a.Exports {
		eWord, exported := kindAndSubject(e.Stream, e.Service)
		if eWord != word || !subject.IsSubset(subj, exported) {
			continue
		}
		if narrowest != "" && subject.IsMoreSpecific(narrowest, exported) {
			continue
		}
		if exported != narrowest {
			narrowest = exported
			private = false
			found = nil
		}
		isRestricted := e.Accounts != nil || e.TokenPosition > 0
		switch {
		case isRestricted && !private:
			private, found = true, nil
		case !isRestricted && private:
			continue
		}
		if e.allowsImport(importer, subj) {
			found = e
		}
	}
	return found
}

// allowsImport reports whether the account named importer may import subj, which must be covered by the export's
// subject. A token position takes the place of the list of accounts.
func (e *Export) allowsImport(importer, subj string) bool {
	if e.TokenPosition > 0 {
		return tokenAt(subj, e.TokenPosition) == importer
	}
	return e.Accounts == nil || slices.Contains(e.Accounts, importer)
}

// maxImportDepth is the length of the longest chain of imports that the search for cycles follows.
const maxImportDepth = 1024

// findCycle checks whether newImport forms a cycle with the imports that were already checked. The start argument is
// the account that declares newImport. A cycle is a chain of imports that leads back to this account on an overlapping
// subject. findCycle returns a description of each import in the cycle, or nil if there is no cycle.
//
// An import from the account itself is not a cycle: it only adds an alias for the subject.
func (c *importChecker) findCycle(start *Account, newImport *Import) []string {
	type place struct{ account, subj string }
	seen := make(map[place]bool)
	local := newImport.LocalSubject()
	var visit func(importer string, im *Import, depth int) []string
	visit = func(importer string, im *Import, depth int) []string {
		word, subj := kindAndSubject(im.Stream, im.Service)
		step := fmt.Sprintf("account %q imports %s %q from %q", importer, word, subj, im.Account)
		if im.Account == start.Name && im != newImport && subject.Overlaps(subj, local) {
			return []string{step}
		}
		at := place{im.Account, subj}
		if seen[at] || depth > maxImportDepth {
			return nil
		}
		seen[at] = true
		for _, next := range c.validImports[im.Account] {
			if (next.Stream != "") != (newImport.Stream != "") || !subject.Overlaps(next.LocalSubject(), subj) {
				continue
			}
			if cycle := visit(im.Account, next, depth+1); cycle != nil {
				return append([]string{step}, cycle...)
			}
		}
		return nil
	}
	return visit(start.Name, newImport, 0)
}

// LocalSubject returns the subject, possibly with wildcards, under which the import appears in the importing account.
func (im *Import) LocalSubject() string {
	_, subj := kindAndSubject(im.Stream, im.Service)
	switch {
	case im.Prefix != "":
		return im.Prefix + "." + subj
	case im.To == "":
		return subj
	}
	if t, err := subject.NewImportTransform(subj, im.To); err == nil {
		if back, err := t.Inverse(); err == nil {
			return back.Source()
		}
	}
	return im.To
}

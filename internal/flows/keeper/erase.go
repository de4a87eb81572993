package keeper

// The subject of a message may be the very thing for which it is erased. So an erasure leaves only the declared pattern
// of the earlier flows that may have that subject. It does so too for those that had drops, because flows have no ids,
// and a dropped message may have been a copy of the erased one. [I-46]
//
// An erasure has only a digest of the subject that was stored. So that goes for each flow in which an id was folded,
// and for those that a mapping, an import or a transform may have renamed on their way to the stream.

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// sweepDelay lets the erasures of a series share a pass over the steps.
const sweepDelay = time.Second

// Sweep makes the Keeper soon forget what has been erased or has ended. It does not block.
func (k *Keeper) Sweep() {
	k.timerMu.Lock()
	defer k.timerMu.Unlock()
	if k.sweepTimer != nil || k.isClosed {
		return
	}
	k.sweepTimer = time.AfterFunc(sweepDelay, func() {
		k.timerMu.Lock()
		k.sweepTimer = nil
		k.timerMu.Unlock()
		k.Collect()
		k.save(false)
	})
}

// erased is what the erasures of one account mean for the flows.
type erased struct {
	account  string
	subjects drops.ErasedSubjects
	renamed  []string // the patterns of the subjects that may have been stored under others
}

// eraseLocked applies erasures to the finished steps.
func (k *Keeper) eraseLocked(erasures []drops.Erasure) {
	if len(erasures) == 0 {
		return
	}
	byAccount := make(map[string]*erased)
	for _, e := range erasures {
		x := byAccount[e.Account]
		if x == nil {
			x = &erased{account: e.Account}
			byAccount[e.Account] = x
		}
		x.subjects.Add(e)
		x.addRenamed(e.Transformed)
	}
	var rules []flows.Path
	for account := range k.kept {
		rules = append(rules, k.server.ListRules(account)...)
	}
	for account := range byAccount {
		if _, isKept := k.kept[account]; !isKept {
			rules = append(rules, k.server.ListRules(account)...)
		}
	}
	for _, x := range byAccount {
		for _, account := range x.followBack(rules) {
			l := slices.Clone(k.kept[account])
			for i := range l {
				if s, isChanged := l[i].erase(x, account); isChanged {
					l[i] = s
					k.kept[account], k.mustErase = l, true
					k.forgetPastsLocked(account)
				}
			}
		}
	}
}

// addRenamed leaves out a literal subject, which the configuration has anyway.
func (x *erased) addRenamed(pattern string) {
	if subject.HasWildcard(pattern) && !slices.Contains(x.renamed, pattern) {
		x.renamed = append(x.renamed, pattern)
	}
}

// followBack returns the accounts from which rules lead to that of x, and adds the subjects that they rename.
func (x *erased) followBack(rules []flows.Path) []string {
	accounts := []string{x.account}
	for i := 0; i < len(accounts); i++ {
		for _, rule := range rules {
			if rule.To.Account != accounts[i] {
				continue
			}
			if rule.From.Subject != rule.To.Subject || rule.Kind == flows.PathMapping {
				x.addRenamed(rule.From.Subject)
			}
			if !slices.Contains(accounts, rule.From.Account) {
				accounts = append(accounts, rule.From.Account)
			}
		}
	}
	return accounts
}

// covers reports whether f, a flow of an account in the step that begins at start, may name an erased message.
func (x *erased) covers(f *flows.Flow, account string, start time.Time) bool {
	if !subject.ValidLiteral(f.Subject) {
		return true
	}
	if x.subjects.Has(f.Subject, start) || (f.Dropped > 0 && account == x.account) {
		return true
	}
	return slices.ContainsFunc(x.renamed, func(pattern string) bool { return subject.Matches(f.Subject, pattern) })
}

func (s step) erase(x *erased, account string) (_ step, isChanged bool) {
	if s.start.After(x.subjects.Latest) {
		return s, false
	}
	return s.change(func(f *flows.Flow) bool {
		if !x.covers(f, account, s.start) {
			return false
		}
		isItself := subject.ValidLiteral(f.Declared) && x.subjects.Has(f.Declared, s.start)
		if isItself {
			f.Declared = ""
		}
		return f.KeepDeclared() || isItself
	})
}

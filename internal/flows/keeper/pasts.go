package keeper

// The pasts of the flows follow from the steps. They are kept only so that a query need not read all steps again, and a
// server that nobody asks for findings has none.

import (
	"maps"
	"time"

	"github.com/midge-nats/midge/internal/flows"
)

const (
	// maxAccountPasts leaves room for the flows that have stopped beside those that are admitted.
	maxAccountPasts = 2 * maxAccountFlows
	// pastBytes is about the memory of a flow's past.
	pastBytes = 1500
)

// pasts is what the steps of one account say about its flows, up to some time.
type pasts struct {
	until time.Time
	flows map[flows.Key]*flowPast
}

type flowPast struct {
	flows.Learner
	pattern flows.Pattern
}

// learn adds the steps that it has not had, as far as they end by the given time.
func (p *pasts) learn(l steps, until time.Time) {
	if p.flows == nil {
		p.flows = make(map[flows.Key]*flowPast)
	}
	for _, s := range l {
		if s.start.Before(p.until) || s.end.After(until) {
			continue
		}
		if len(p.flows) >= maxAccountPasts {
			maps.DeleteFunc(p.flows, func(_ flows.Key, x *flowPast) bool { return s.start.Sub(x.Last()) > maxIdleTime })
		}
		r := s.decode()
		for i := range r.Flows {
			p.addFlow(&r.Flows[i], s)
		}
		p.until = s.end
	}
}

func (p *pasts) addFlow(f *flows.Flow, s step) {
	if f.Role == flows.Consume && f.Messages+f.Errors+f.Took.Count() == 0 { // a limit's removals say nothing about a worker
		return
	}
	x := p.flows[f.Key]
	if x == nil {
		if f.IsOfStream() || len(p.flows) >= maxAccountPasts {
			return
		}
		x = new(flowPast)
		p.flows[f.Key] = x
	}
	x.Add(&f.Counts, s.start, s.end)
	x.pattern = f.Pattern
}

// addPasts adds to sum the pasts at the end of a query's period, also of the flows that had no messages in it. It needs
// reportMu.
func (k *Keeper) addPasts(sum *flows.Sum, until, now time.Time, includes func(account string) bool) {
	present := k.server.ListPresent()
	for _, account := range k.Accounts() {
		if account == "" || !includes(account) {
			continue
		}
		l, p := k.findPasts(account, until)
		p.learn(l, until)
		end := earlier(until, now)
		for key, x := range p.flows {
			if end.Sub(x.Last()) > flows.MaxChange {
				continue
			}
			f := flows.Flow{Key: key, Pattern: x.pattern, Past: x.Past(end)}
			if key.Role != flows.Receive {
				key = flows.Key{Account: account, Client: key.Client, ByUser: key.ByUser}
			}
			f.Past.IsConnected = present[key]
			sum.AddFlow(&f)
		}
		k.mu.Lock()
		if k.pasts[account] == p {
			k.numPasts[account] = len(p.flows)
		}
		k.mu.Unlock()
	}
}

// findPasts returns the steps of an account, and pasts that end no later than until.
func (k *Keeper) findPasts(account string, until time.Time) (steps, *pasts) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.pasts[account] == nil {
		k.pasts[account] = new(pasts)
	}
	if k.pasts[account].until.After(until) {
		return k.kept[account], new(pasts)
	}
	return k.kept[account], k.pasts[account]
}

// forgetPastsLocked is called when the steps of an account have changed other than by a new one.
func (k *Keeper) forgetPastsLocked(account string) {
	delete(k.pasts, account)
	delete(k.numPasts, account)
}

package core

import "iter"

// GlobalAccount is the name of the account that clients belong to unless they are assigned to another.
const GlobalAccount = "$G"

// Account returns the named account, creating it if it does not exist.
func (b *Broker) Account(name string) *Account {
	if a := b.LookupAccount(name); a != nil {
		return a
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if a := b.LookupAccount(name); a != nil {
		return a
	}
	a := newAccount(b, name)
	a.SetSelector(nil) // a sandbox wants the messages even without a watch
	a.updateWatches()
	b.accounts.Store(name, a)
	return a
}

// LookupAccount returns the named account, or nil if there is none.
func (b *Broker) LookupAccount(name string) *Account {
	if a, ok := b.accounts.Load(name); ok {
		return a.(*Account)
	}
	return nil
}

// Accounts iterates over all accounts, in no particular order.
func (b *Broker) Accounts() iter.Seq[*Account] {
	return func(yield func(*Account) bool) {
		b.accounts.Range(func(_, a any) bool { return yield(a.(*Account)) })
	}
}

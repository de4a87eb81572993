package jetstream

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/internal/catalog"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// This file connects the engine and its accounts to the catalogs, which own the streams.

// newCatalogServer returns what the catalogs of all accounts share.
func (e *Engine) newCatalogServer() *catalog.Server {
	o := &e.opts
	return catalog.NewServer(catalog.Options{
		Name: o.ServerName, FS: o.FS, Dir: o.Dir, MemoryOnly: o.MemoryOnly, Broker: e.broker,
		All:   func() []*catalog.Catalog { return catalogsOf(e.accountList()) },
		InUse: func() []*catalog.Catalog { return catalogsOf(e.accountsInUse()) },
		Find:  e.findCatalog, LoadAccount: o.LoadAccount, WhileDisabled: e.runWhileDisabled, IsRunning: e.isStarted,
		CheckSpace: e.checkSpaceForStream, HasSpace: e.reserve.claimSpaceForMessages, OnOpened: e.handleStreamOpened,
		CheckCopy: e.migration.CheckCopy,
	})
}

func (e *Engine) findCatalog(account string) *catalog.Catalog {
	if acc := e.account(account); acc != nil {
		return acc.catalog
	}
	return nil
}

func catalogsOf(accounts []*account) (list []*catalog.Catalog) {
	for _, acc := range accounts {
		list = append(list, acc.catalog)
	}
	return list
}

// runWhileDisabled implements catalog.Options.WhileDisabled.
func (e *Engine) runWhileDisabled(account string, f func()) {
	e.enableMu.Lock()
	defer e.enableMu.Unlock()
	if e.account(account) == nil && e.isStarted() {
		f()
	}
}

// checkSpaceForStream implements catalog.Options.CheckSpace. A replica may use the reserve, because its stream needs it
// for a majority.
func (e *Engine) checkSpaceForStream(isReplica bool) error {
	if e.reserve.isFull() {
		e.reserve.fillReserveFile() // the client may just have deleted a stream, as errDiskFull advises
	}
	if !e.reserve.isFull() || (isReplica && e.reserve.claimSpace(newReplicaBytes, 0)) {
		return nil
	}
	return errDiskFull
}

// StoredAccounts lists the accounts that have streams on disk. It omits accounts whose names are too long to be used
// as directory names.
func (e *Engine) StoredAccounts() []string {
	return layout.ListAccounts(e.opts.FS, e.catalogs.AccountsDir())
}

// load subscribes the account to the API, and opens its streams from disk.
func (acc *account) load() {
	if err := acc.subscribeAPI(); err != nil {
		acc.engine.log.Errorf("JetStream account %q: %v", acc.name, err)
	}
	acc.catalog.Load()
}

// stream returns an open stream, or nil if there is none.
func (acc *account) stream(name string) *stream.Stream { return acc.catalog.Stream(name) }

// sortedStreams returns the open streams, sorted by name.
func (acc *account) sortedStreams() []*stream.Stream {
	return slices.SortedFunc(slices.Values(acc.catalog.Streams()), func(a, b *stream.Stream) int { return cmp.Compare(a.Name, b.Name) })
}

// replica returns this server's replica of a stream, or nil if the stream is unreplicated.
func (acc *account) replica(s *stream.Stream) *replica.Replica {
	if s == nil {
		return nil // acc may be nil too
	}
	return acc.catalog.Replica(s)
}

// assignment returns the assignment of a stream, even if the stream was deleted, or nil if there is none.
func (acc *account) assignment(name string) *meta.Assignment { return acc.catalog.Assignment(name) }

// offlineReason returns why a stream is offline. It returns "" if the stream is served or does not exist.
func (acc *account) offlineReason(name string) string {
	if err := acc.catalog.OfflineError(name); err != nil {
		return err.Error()
	}
	return ""
}

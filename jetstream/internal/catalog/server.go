package catalog

import (
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Options configure a Server. All are required, except LoadAccount.
type Options struct {
	Name       string // the name of this server
	FS         vfs.FS
	Dir        string // the store directory
	MemoryOnly bool   // the server cannot write to Dir
	Broker     *core.Broker

	// Find returns the catalog of an account, or nil if the account has no JetStream on this server. All returns all
	// catalogs.
	Find func(account string) *Catalog
	All  func() []*Catalog
	// InUse returns the catalogs that have called the onUse function of NewCatalog. The others have no streams.
	InUse func() []*Catalog
	// LoadAccount loads an account from the resolver.
	LoadAccount func(account string)
	// WhileDisabled calls f if the engine is running and the account has no JetStream. That stays so until f returns.
	WhileDisabled func(account string, f func())
	// IsRunning reports whether the engine has been started and is not stopping.
	IsRunning func() bool

	// CheckSpace returns an error if the disk is too full for a new stream or replica. HasSpace is
	// replica.Options.HasSpace.
	CheckSpace func(isReplica bool) error
	HasSpace   func(size int) bool
	// CheckCopy is migrate.StartupMigrator.CheckCopy.
	CheckCopy func(account, stream string) error
	// OnOpened is called whenever a stream has been opened.
	OnOpened func(*stream.Stream)
}

// Cluster holds the parts of a clustered server that the catalogs use. All fields are required.
type Cluster struct {
	Node        *cluster.Node
	Assignments *meta.Assignments
	Registrar   *cluster.Registrar
	Placer      *cluster.Placer
	Replicas    *replica.Registry
	RPC         *rpc.Endpoint
	Migrator    *migrate.ClusterMigrator
	Migration   *migrate.StartupMigrator
	// WasStandby is set if this server stood by for another one before it joined the cluster.
	WasStandby bool
	// IsStable asks the assigned servers whether a stream has a leader, and has finished changing its replicas.
	IsStable func(k meta.Key, a *meta.Assignment) bool
}

// Server is what the catalogs of all accounts share. It is safe for concurrent use.
type Server struct {
	// Reconciler runs the steps of reconcile.NextStep, and retries them. The engine starts and stops it.
	Reconciler reconcile.Loop

	opt         Options
	log         core.Logger
	cluster     atomic.Pointer[Cluster] // nil on a standalone server
	phase       atomic.Uint32           // see startup.go
	allAssigned atomic.Bool             // all open streams are assigned; reset when a stream or an assignment changes
	dirOwners   sync.Map                // maps a lower-cased directory name to the name of the first account that used it
	dirListing  dirListing

	numDiscards            atomic.Int64 // the streams that are being closed in order to remove their files
	clearing               dirSet       // the directories that goroutines of clearDir are removing
	isInterruptingClearing atomic.Bool

	reservedBytes reservedTotals // see index.go
}

// NewServer returns the Server of a standalone server. JoinCluster makes it that of a clustered one.
func NewServer(opt Options) *Server {
	srv := &Server{opt: opt, log: opt.Broker.Log()}
	srv.Reconciler.Go = opt.Broker.Go
	srv.Reconciler.Reconcile = func(account string, streams []string) []reconcile.Result {
		return srv.reconcile(account, streams, true)
	}
	return srv
}

// AssignmentChanged must be called after this server has applied a change of an assignment. It does not block.
func (srv *Server) AssignmentChanged(k meta.Key) {
	srv.allAssigned.Store(false)
	srv.Reconciler.Add(k)
}

// AssignmentsCleared must be called after this server has left its meta group. It does not block.
func (srv *Server) AssignmentsCleared() { srv.allAssigned.Store(false) }

// ReconcileAccount queues an account's assigned streams for the reconciler, after JetStream was enabled or disabled for
// it.
func (srv *Server) ReconcileAccount(account string) {
	if cl := srv.cluster.Load(); cl != nil {
		cl.Assignments.Each(account, func(name string, _ *meta.Assignment) bool {
			srv.Reconciler.Add(meta.Key{Account: account, Stream: name})
			return true
		})
	}
}

// RetryOutOfSync queues the streams that do not match their assignments, without waiting for their backoff to expire.
func (srv *Server) RetryOutOfSync() {
	for _, c := range srv.opt.All() {
		c.changed.Notify() // for AwaitRemoved, which also depends on the state of the meta group
	}
	for _, s := range srv.Reconciler.OutOfSync() {
		srv.Reconciler.Retry(s.Key)
	}
}

// assignment returns the assignment of a stream, even if the stream was deleted, or nil if there is none.
func (srv *Server) assignment(k meta.Key) *meta.Assignment {
	if cl := srv.cluster.Load(); cl != nil {
		return cl.Assignments.Get(k.Account, k.Stream)
	}
	return nil
}

// isMetaCurrent reports whether the meta group has a leader, and this server has caught up with it.
func (srv *Server) isMetaCurrent() bool {
	cl := srv.cluster.Load()
	return cl != nil && cl.Node.State().IsCurrent()
}

// isBehindMetaGroup reports whether this server has restarted, and has not yet applied all that the meta group has
// committed.
func (srv *Server) isBehindMetaGroup() bool {
	cl := srv.cluster.Load()
	return cl != nil && cl.Node.HadMetaGroupAtStartup() && !cl.Node.State().CaughtUp
}

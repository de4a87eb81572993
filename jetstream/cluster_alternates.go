package jetstream

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// listAlternates returns a stream and its mirrors in the same account, starting with those in the client's cluster.
// It returns nil for a stream without mirrors, and on a standalone server. [JC-16]
func (r *request) listAlternates(stream string) (list []api.StreamAlternate) {
	ce := r.engine.cluster.Load()
	if ce == nil {
		return nil
	}
	var names []string
	ce.assignments.ReadConfigs(r.account.name, func(x *meta.ConfigIndex) { names = x.Mirrors(stream) })
	if !slices.Contains(names, stream) {
		names = append(names, stream)
	}
	var found []*meta.Assignment
	for _, name := range names {
		if a := ce.assignments.GetLive(r.account.name, name); a != nil {
			found = append(found, a)
		}
	}
	if len(found) < 2 {
		return nil
	}
	st := ce.node.State()
	for _, a := range found {
		list = append(list, api.StreamAlternate{Name: a.StreamConfig.Name, Domain: r.engine.opts.Domain, Cluster: ce.placer.ClusterOf(st, a.Members)})
	}
	near := cmp.Or(api.ReadCaller(r.clientInfo).Cluster, r.engine.opts.ClusterName)
	// Within a cluster the origin ranks before its mirrors, because it is the most up to date.
	rank := func(a api.StreamAlternate) (n int) {
		if a.Cluster != near {
			n += 2
		}
		if a.Name != stream {
			n++
		}
		return n
	}
	slices.SortFunc(list, func(a, b api.StreamAlternate) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name))
	})
	return list
}

// awaitMirrorKnownToOrigin waits until the servers of a mirror's origin stream have learned that the mirror was created
// or deleted. The origin's next stream info then lists the right alternates. c is the configuration of the created or
// deleted stream; if that stream is not a mirror, there is no wait.
func (acc *account) awaitMirrorKnownToOrigin(c *api.StreamConfig) {
	if c.Mirror == nil || c.Mirror.External != nil {
		return
	}
	if origin := acc.assignment(c.Mirror.Name); origin.IsLive() {
		// Ignore a failed wait, because the mirror has been created or deleted regardless.
		_, _ = acc.engine.cluster.Load().registrar.AwaitMetaApplied(origin.Members...)
	}
}

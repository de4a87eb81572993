package migrate

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

const (
	// maxBootstraps limits the number of streams that one call of bootstrapReadyStreams bootstraps.
	maxBootstraps = 200
	// gracePeriod is how long a stream waits for its remaining replicas once a majority of them is present. The wait is
	// needed because servers do not become ready at the same time. A server that is still starting may hold a
	// consumer's only replica.
	gracePeriod = 10 * time.Second
	// waitLogDelay is how long replicas may wait before the reason is logged. waitLogInterval is the interval at which
	// that log message is repeated.
	waitLogDelay    = 30 * time.Second
	waitLogInterval = 5 * time.Minute
)

// bootstrapReadyStreams bootstraps each waiting stream once a majority of its replicas has been reported. It also
// orders servers to quarantine their replicas of deleted streams. It runs on the meta leader.
func (p *ClusterMigrator) bootstrapReadyStreams(st *cluster.State) {
	if !anyServerHasPendingMigrations(st) {
		p.setPendingBootstraps(map[meta.Key]pendingBootstrap{})
		p.waitingSince = time.Time{}
		return
	}
	if p.waitingSince.IsZero() {
		p.waitingSince = time.Now()
	}
	offers, whole := p.collectReplicaReports(st)
	newest, missing := findServerWithNewestMeta(offers)
	streams, now := chooseBootstrapReplicas(offers), make(map[meta.Key]pendingBootstrap)
	var ids []string
	for id, c := range streams {
		ids = append(ids, id)
		why := c.bootstrapWaitReason()
		if missing > 0 {
			why = fmt.Sprintf("%d more servers of the former cluster have to be online", missing)
		}
		now[c.key()] = pendingBootstrap{c.ID, why}
	}
	if whole || p.arePendingBootstrapsKnown() {
		p.setPendingBootstraps(now)
	}
	p.logPendingBootstraps(now)
	if missing > 0 {
		return
	}
	assigned, err := p.filterOutDeletedIDs(newest, ids)
	if err != nil {
		p.opt.Log.Debugf("JetStream: %v", err)
		return
	}
	p.bootstrapStreams(streams, assigned, newest)
	p.quarantineDeletedStreams(offers, assigned)
}

// anyServerHasPendingMigrations reports whether any server that is present has waiting migrated replicas.
func anyServerHasPendingMigrations(st *cluster.State) bool {
	return slices.ContainsFunc(st.Present, func(peer cluster.Peer) bool { return peer.Place.PendingMigrations > 0 })
}

// setPendingBootstraps replaces the set of streams that are waiting to be bootstrapped. A nil map means that the set is
// unknown on this server.
func (p *ClusterMigrator) setPendingBootstraps(now map[meta.Key]pendingBootstrap) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pendingBootstraps = now
}

// arePendingBootstrapsKnown reports whether this server knows which streams are waiting to be bootstrapped.
func (p *ClusterMigrator) arePendingBootstrapsKnown() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pendingBootstraps != nil
}

// logPendingBootstraps logs the reason why each stream is waiting, once the wait has lasted for waitLogDelay.
func (p *ClusterMigrator) logPendingBootstraps(now map[meta.Key]pendingBootstrap) {
	if time.Since(p.waitingSince) < waitLogDelay || time.Since(p.loggedAt) < waitLogInterval {
		return
	}
	p.loggedAt = time.Now()
	for k, a := range now {
		p.opt.Log.Warnf("JetStream stream '%s > %s' of a nats-server cluster waits: %s. Start midge on their store directories; if they are gone for good, "+
			"stop a server that has a replica, and \"midge store import DIR --alone %s\" migrates that one", k.Account, k.Stream, a.why, k.Stream)
	}
}

// collectReplicaReports asks all servers for their waiting replicas. The boolean result is true if every server has
// responded and has finished loading its streams.
func (p *ClusterMigrator) collectReplicaReports(st *cluster.State) (list []replicaReport, whole bool) {
	var mu sync.Mutex
	own := p.serveRequest(&clusterMigrationRequest{}).(replicaReport)
	list, whole = []replicaReport{own}, !own.Partial
	p.opt.RPC.CallAll(st.OtherServers(p.opt.Server), func(server string) error {
		var o replicaReport
		err := p.opt.RPC.Call(server, RegroupMethod, &clusterMigrationRequest{}, &o, nil)
		mu.Lock()
		defer mu.Unlock()
		whole = whole && err == nil && !o.Partial
		if err == nil {
			list = append(list, o)
		}
		return err
	})
	return list, whole
}

// filterOutDeletedIDs returns those of the given stream and consumer IDs that the nats-server cluster had not deleted.
// It asks the named server, which has saved that cluster's meta state. An empty name means that no server has the meta
// state; all IDs are then returned.
func (p *ClusterMigrator) filterOutDeletedIDs(server string, ids []string) (map[string]bool, error) {
	if server != "" && len(ids) > 0 {
		q := &clusterMigrationRequest{IDsToCheck: slices.Clone(ids)}
		ids = nil
		if err := p.sendRequest(server, q, &ids); err != nil {
			return nil, err
		}
	}
	has := make(map[string]bool)
	for _, id := range ids {
		has[id] = true
	}
	return has, nil
}

// bootstrapStreams orders the servers with the chosen replicas to bootstrap their streams. newestServer is the server
// with the newest meta state from the nats-server cluster.
func (p *ClusterMigrator) bootstrapStreams(streams map[string]*bootstrapReplicaChoice, assigned map[string]bool, newestServer string) {
	begun := 0
	for _, c := range streams {
		awaitsReplicas := len(c.servers) < c.Replicas && time.Since(p.waitingSince) < gracePeriod
		isReady := assigned[c.ID] && c.reportsNeeded <= 0 && !awaitsReplicas
		if !isReady || begun == maxBootstraps {
			continue
		}
		begun++
		b, err := p.planBootstrap(c, newestServer)
		if err != nil {
			p.opt.Log.Debugf("JetStream stream '%s > %s' cannot start yet: %v", c.Account, c.Stream, err)
			continue
		}
		p.sendOneWayRequest(c.bootstrapServer, &clusterMigrationRequest{Bootstrap: b})
	}
}

// quarantineDeletedStreams orders servers to quarantine their replicas of streams that the nats-server cluster had
// deleted.
func (p *ClusterMigrator) quarantineDeletedStreams(offers []replicaReport, assigned map[string]bool) {
	for _, o := range offers {
		for i := range o.Replicas {
			if !assigned[o.Replicas[i].ID] {
				p.sendOneWayRequest(o.Server, &clusterMigrationRequest{Quarantine: &o.Replicas[i]})
			}
		}
	}
}

// sendOneWayRequest sends a request to a server, which may be this one, and expects no response.
func (p *ClusterMigrator) sendOneWayRequest(server string, q *clusterMigrationRequest) {
	if server == p.opt.Server {
		p.serveRequest(q)
		return
	}
	if err := p.opt.RPC.Notify(server, RegroupMethod, q); err != nil {
		p.opt.Log.Debugf("JetStream: ask %q about nats-server's replicas: %v", server, err)
	}
}

// sendRequest sends a request to a server, which may be this one, and decodes the response.
func (p *ClusterMigrator) sendRequest(server string, q *clusterMigrationRequest, into any) error {
	if server != p.opt.Server {
		return p.opt.RPC.Call(server, RegroupMethod, q, into, nil)
	}
	text, err := json.Marshal(p.serveRequest(q))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

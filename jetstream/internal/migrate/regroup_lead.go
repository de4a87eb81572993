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
	// maxBegun bounds the streams that are begun in one round.
	maxBegun = 200
	// latecomers is how long a stream waits for its remaining copies once enough are there: servers
	// that start together are not equally fast, and a consumer may have only one copy.
	latecomers = 10 * time.Second
	// regroupTimeout is how long copies may wait before the reason is logged; it is logged again after pause.
	regroupTimeout = 30 * time.Second
	regroupPause   = 5 * time.Minute
)

// planStreams begins the streams of which enough copies are present. It runs on the leader of the list.
func (p *Regrouper) planStreams(st *cluster.State) {
	if !anyWaits(st) {
		p.noteAwaited(map[meta.Key]awaited{})
		p.since = time.Time{}
		return
	}
	if p.since.IsZero() {
		p.since = time.Now()
	}
	offers, whole := p.askServers(st)
	newest, missing := newestMeta(offers)
	streams, now := chooseReplicas(offers), make(map[meta.Key]awaited)
	var ids []string
	for id, c := range streams {
		ids = append(ids, id)
		why := c.waitReason()
		if missing > 0 {
			why = fmt.Sprintf("%d more servers of the former cluster have to be here", missing)
		}
		now[c.key()] = awaited{c.ID, why}
	}
	if whole || p.knowsAwaited() {
		p.noteAwaited(now)
	}
	p.logAwaited(now)
	if missing > 0 {
		return
	}
	listed, err := p.findAssigned(newest, ids)
	if err != nil {
		p.opt.Log.Debugf("JetStream: %v", err)
		return
	}
	p.beginStreams(streams, listed, newest)
	p.quarantineDeleted(offers, listed)
}

// anyWaits reports whether any server has copies that wait.
func anyWaits(st *cluster.State) bool {
	return slices.ContainsFunc(st.Present, func(peer cluster.Peer) bool { return peer.Place.Waiting > 0 })
}

// noteAwaited records the streams that are waited for, nil if this server does not know them.
func (p *Regrouper) noteAwaited(now map[meta.Key]awaited) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.awaited = now
}

func (p *Regrouper) knowsAwaited() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.awaited != nil
}

// logAwaited logs what streams wait for, when that takes long.
func (p *Regrouper) logAwaited(now map[meta.Key]awaited) {
	if time.Since(p.since) < regroupTimeout || time.Since(p.logged) < regroupPause {
		return
	}
	p.logged = time.Now()
	for k, a := range now {
		p.opt.Log.Warnf("JetStream stream '%s > %s' of a nats-server cluster waits: %s. Start midge on their store directories; if they are gone for good, "+
			"stop a server that has a replica, and \"midge store import DIR --alone %s\" migrates that one", k.Account, k.Stream, a.why, k.Stream)
	}
}

// askServers asks all servers what they have from their former cluster, and reports whether all have answered.
func (p *Regrouper) askServers(st *cluster.State) (list []offer, whole bool) {
	var mu sync.Mutex
	own := p.serveRequest(&regroupRequest{}).(offer)
	list, whole = []offer{own}, !own.Part
	p.opt.RPC.CallAll(st.Others(p.opt.Server), func(server string) error {
		var o offer
		err := p.opt.RPC.Call(server, RegroupMethod, &regroupRequest{}, &o, nil)
		mu.Lock()
		defer mu.Unlock()
		if whole = whole && err == nil && !o.Part; err == nil {
			list = append(list, o)
		}
		return err
	})
	return list, whole
}

// findAssigned returns which of these streams and consumers are in a server's former list. If server
// is "", because none has a list, all count as listed.
func (p *Regrouper) findAssigned(server string, ids []string) (map[string]bool, error) {
	if server != "" && len(ids) > 0 {
		q := &regroupRequest{Listed: slices.Clone(ids)}
		ids = nil
		if err := p.askServer(server, q, &ids); err != nil {
			return nil, err
		}
	}
	has := make(map[string]bool)
	for _, id := range ids {
		has[id] = true
	}
	return has, nil
}

// beginStreams orders the servers with the chosen copies to begin their streams. list is the server
// with the newest list of the former cluster.
func (p *Regrouper) beginStreams(streams map[string]*choice, listed map[string]bool, list string) {
	begun := 0
	for _, c := range streams {
		if !listed[c.ID] || c.missing > 0 || begun == maxBegun || len(c.servers) < c.Replicas && time.Since(p.since) < latecomers {
			continue
		}
		begun++
		b, err := p.planBeginning(c, list)
		if err != nil {
			p.opt.Log.Debugf("JetStream stream '%s > %s' cannot start yet: %v", c.Account, c.Stream, err)
			continue
		}
		p.sendOrder(c.holder, &regroupRequest{Begin: b})
	}
}

// quarantineDeleted orders servers to set aside their copies of streams that the former cluster had
// deleted.
func (p *Regrouper) quarantineDeleted(offers []offer, listed map[string]bool) {
	for _, o := range offers {
		for i := range o.Copies {
			if !listed[o.Copies[i].ID] {
				p.sendOrder(o.Server, &regroupRequest{Gone: &o.Copies[i]})
			}
		}
	}
}

// sendOrder sends an order to a server, which may be this one, and expects no answer.
func (p *Regrouper) sendOrder(server string, q *regroupRequest) {
	if server == p.opt.Server {
		p.serveRequest(q)
		return
	}
	if err := p.opt.RPC.Request(server, RegroupMethod, q); err != nil {
		p.opt.Log.Debugf("JetStream: ask %q about nats-server's replicas: %v", server, err)
	}
}

// askServer asks a server, which may be this one, and decodes the answer.
func (p *Regrouper) askServer(server string, q *regroupRequest, into any) error {
	if server != p.opt.Server {
		return p.opt.RPC.Call(server, RegroupMethod, q, into, nil)
	}
	text, err := json.Marshal(p.serveRequest(q))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

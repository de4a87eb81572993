package jetstream

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/protocol"
)

// Every server with streams receives every API call, and exactly one answers: the server that has
// the stream for a call about a stream, and the leader of the list for all others. [JC-20] [JC-21]

// streamToken returns the name of the stream that a call is about, "" for one about the
// account.
func (r *request) streamToken() string {
	switch {
	case r.About != "":
		return r.About
	case r.namesAccount():
		return r.tokens[4]
	case len(r.tokens) < 3 || r.call.typ == "stream_create" || r.call.typ == "stream_restore":
		return ""
	case r.tokens[1] == "DURABLE" || r.tokens[1] == "LEADER" || r.tokens[1] == "PEER" || r.tokens[1] == "MSG":
		return r.tokens[min(3, len(r.tokens)-1)]
	}
	return r.tokens[2]
}

// claim reports whether this server answers a call, and with which error if that is known already.
// The server where the call came in repeats it, in case none answers. [JC-23]
func (r *request) claim() (bool, *api.Error) {
	sh := r.engine.shared.Load()
	if sh == nil {
		return true, nil
	}
	if r.isOutdated(sh) {
		return false, nil
	}
	if r.watch && (r.isReadOnly() || api.IsRepeatable(r.call.typ)) {
		sh.repeater.Watch(rpc.Message{Subject: r.subject, Reply: r.reply, Header: r.header, Payload: r.payload})
	}
	r.watch = false
	scope := r.streamToken()
	if scope == "" && r.call.typ == "stream_create" && !r.Chosen { // placed anew if the chosen server may have left
		scope = strings.Join(sh.site.State().Others(r.engine.opts.ServerName), ".") + "."
	}
	ours, err := r.isOurs(sh)
	return ours && sh.handled.Admit(r.reply, scope, r.Again), err
}

// isOurs is claim by this server's view of the leaders alone.
func (r *request) isOurs(sh *sharing) (bool, *api.Error) {
	if r.Chosen {
		return true, nil
	}
	st := sh.site.State()
	if name := r.streamToken(); name != "" && r.tenant != nil {
		l, own := sh.streams.Get(r.tenant.name, name), r.engine.opts.ServerName
		if l != nil && l.Settings != nil && l.Group != "" {
			return r.isOursAsCopy(l)
		}
		if l != nil && l.Settings != nil && l.Members[0] != own {
			return r.isOursInstead(st, l.Members[0])
		}
		s := r.tenant.stream(name)
		if s == nil && l != nil && l.Settings != nil { // it may be closed for a moment, as when it ends its group
			r.tenant.change.Lock()
			s = r.tenant.stream(name)
			r.tenant.change.Unlock()
		}
		if m := sh.copies.OfStream(s); l == nil && m != nil && !m.Leadership().Leads { // this server lacks the list for a moment
			if s = nil; m.Leadership().Leader != "" {
				return false, nil
			}
		}
		if s != nil && (l == nil || l.Settings != nil || l.ID != identity(s)) || r.tenant.offlineReason(name) != "" {
			return true, nil
		}
		if l != nil && l.Settings != nil && r.call.typ == "stream_delete" {
			return true, nil // so its name is free again
		}
		if l != nil && l.Settings != nil {
			return true, api.ErrStreamOfflineReason.With("it is not on the disk of the server that has it")
		}
		if why := sh.regroup.WaitReason(meta.Key{Account: r.tenant.name, Stream: name}); why != "" {
			return st.Leads, api.ErrStreamOfflineReason.With(why)
		}
	}
	if st.Leader == "" || !st.Usable {
		return r.direct && !sh.holdCall(r, time.Unix(0, sh.leaderSeen.Load()), sh.list.Leader), api.ErrClusterNotAvail // [JC-47]
	}
	return st.Leads, nil
}

// maxHeld bounds the calls that wait for a leader.
const maxHeld = 1000

// holdCall keeps a call until the list or the stream has a leader again, and reports whether it did.
// The wait and the number of held calls are bounded, and nothing is held after long without a leader.
func (sh *sharing) holdCall(r *request, since time.Time, find func() (server string, known bool)) bool {
	if r.held || time.Since(since) > cluster.ElectionTimeout || sh.heldCalls.Load() >= maxHeld {
		return false
	}
	sh.heldCalls.Add(1)
	r.held = true
	sh.engine.workers.Go("jetstream held call", func() {
		defer sh.heldCalls.Add(-1)
		deadline := time.Now().Add(cluster.ElectionTimeout)
		leader, known := find()
		for ; !known && time.Now().Before(deadline); leader, known = find() {
			if <-time.After(10 * time.Millisecond); !sh.engine.isStarted() {
				return
			}
		}
		if r.wasAnswered() {
			return
		}
		r.publish = sh.engine.broker.NewPublisher(core.KindJetStream)
		if !known || leader == sh.engine.opts.ServerName {
			r.handle()
		} else if err := r.forward(leader, handover{About: r.About, Again: true, HeldFor: r.HeldFor}); err != nil {
			sh.engine.log.Warnf("JetStream: %v", err)
		}
		r.publish.EndBatch()
	})
	return true
}

// wasAnswered reports whether a request of this server's own client has had its response from another server.
func (r *request) wasAnswered() bool {
	return r.direct && strings.HasPrefix(r.reply, protocol.ServiceReplyPrefix) && !r.engine.system.AwaitsResponse([]byte(r.reply))
}

// isOutdated reports whether another stream has the name of the one that a held request is for. The leader
// that this server did not know may have answered long ago, and a delete or purge must not hit the successor.
func (r *request) isOutdated(sh *sharing) bool {
	if r.HeldFor == "" || r.tenant == nil {
		return false
	}
	s, l := r.tenant.stream(r.About), sh.streams.Live(r.tenant.name, r.About)
	return s != nil && identity(s) != r.HeldFor || l != nil && l.ID != r.HeldFor
}

// isOursInstead reports whether this server answers in place of the server that has the stream. The
// leader of the list does so while that server is away. [JC-49]
func (r *request) isOursInstead(st *cluster.State, server string) (bool, *api.Error) {
	switch {
	case !st.Leads || st.IsPresent(server):
		return false, nil
	case r.call.typ == "stream_delete":
		return true, nil
	case r.call.typ == "consumer_info":
		return true, api.ErrConsumerOffline
	}
	return true, api.ErrStreamOffline
}

// placeStream chooses the server for a new stream and forwards the call to it. It returns false if
// this server is to create the stream. [JC-30]
func (r *request) placeStream(c *api.StreamConfig) (bool, *api.Error) {
	sh := r.engine.shared.Load()
	if sh == nil || r.Chosen || r.About != "" || c.Replicas < 0 || c.Replicas > api.MaxReplicas {
		r.tenant.awaitDeleted(c.Name, r.Replaces)
		return false, nil // also where it is refused anyway
	}
	l, own := sh.streams.Live(r.tenant.name, c.Name), r.engine.opts.ServerName
	if l != nil && l.Group != "" {
		return r.askCopies(l)
	}
	if l != nil {
		r.Servers = l.Members
		if !sh.site.State().IsPresent(l.Members[0]) {
			return true, api.ErrStreamOffline
		}
	} else {
		var err *api.Error
		near := cmp.Or(api.ReadCaller(r.info).Cluster, r.engine.opts.ClusterName)
		if r.Servers, err = sh.placer.Choose(sh.site.State(), meta.Key{Account: r.tenant.name, Stream: c.Name}, c, near); err != nil {
			return true, err
		}
	}
	if old := sh.streams.Get(r.tenant.name, c.Name); old != nil && old.Settings == nil {
		r.Replaces = old.ID
	}
	if r.Servers[0] == own {
		r.tenant.awaitDeleted(c.Name, r.Replaces)
		return false, nil
	}
	return true, r.forward(r.Servers[0], handover{Chosen: true, Servers: r.Servers, Replaces: r.Replaces})
}

// awaitDeleted waits until this server has reconciled the deletion of the stream with an ID, "" for none.
// A request that uses the name again would take that stream for its own.
func (t *tenant) awaitDeleted(name, id string) {
	for deadline := time.Now().Add(rpc.Timeout); id != "" && time.Now().Before(deadline); {
		s, l := t.stream(name), t.listing(name)
		if (s == nil || identity(s) != id) && (l == nil || l.ID != id || l.Settings == nil) || !t.pause(time.Millisecond) {
			return
		}
	}
}

// deleteUnreachable deletes a stream that is only in the list: its server is away, and removes it on
// returning, or has lost it. It reports whether there is one. [JC-49]
func (r *request) deleteUnreachable(name string) (bool, *api.Error) {
	sh := r.engine.shared.Load()
	if sh == nil || r.tenant.stream(name) != nil {
		return false, nil
	}
	l := sh.streams.Live(r.tenant.name, name)
	if l == nil {
		return false, nil
	}
	err := sh.list.Unlist(r.tenant.name, name, l.ID, r.reply)
	if err == nil {
		r.noteDeleted(name, l.Created)
	}
	return true, err
}

// describeQuestion asks a server about streams that it has.
type describeQuestion struct {
	Account string   `json:"account"`
	Streams []string `json:"streams"`
}

// describeStreams returns what a listing shows of streams that this server answers for.
func (sh *sharing) describeStreams(q *describeQuestion) (list []*api.StreamInfo) {
	t := sh.engine.tenant(q.Account)
	if t == nil {
		return nil
	}
	for _, name := range q.Streams {
		s := t.stream(name)
		if s == nil || !sh.answersFor(t, s) {
			continue
		}
		if info := t.listed(s); info != nil {
			list = append(list, info)
		}
	}
	return list
}

// listed returns what a listing shows of a stream, nil if it is gone.
func (t *tenant) listed(s *stream.Stream) *api.StreamInfo {
	info := new(api.StreamInfo)
	if s.Describe(info, nil, nil) != nil {
		return nil
	}
	s.DescribeOrigins(info)
	info.Config, info.Domain = s.Config(), t.engine.opts.Domain
	if t.engine.shared.Load() != nil {
		info.Cluster = t.clusterInfo(s)
	}
	return info
}

// listAll returns what a listing shows of streams, in their order, and the names of those whose
// servers do not answer.
func (t *tenant) listAll(names []string) (list []*api.StreamInfo, missing []string) {
	sh := t.engine.shared.Load()
	if sh == nil {
		for _, name := range names {
			if s := t.stream(name); s != nil {
				if info := t.listed(s); info != nil { // else it was deleted meanwhile
					list = append(list, info)
				}
			}
		}
		return list, nil
	}
	q := &describeQuestion{t.name, names}
	list = sh.describeStreams(q)
	var mu sync.Mutex
	sh.peers.AskAll(sh.site.State().Others(sh.engine.opts.ServerName), func(server string) error {
		var part []*api.StreamInfo
		err := sh.peers.Ask(server, callDescribe, q, &part, nil)
		mu.Lock()
		defer mu.Unlock()
		list = append(list, part...)
		return err
	})
	for _, name := range names {
		if !slices.ContainsFunc(list, func(i *api.StreamInfo) bool { return i.Config.Name == name }) {
			missing = append(missing, name)
			if info := sh.placer.DescribeOffline(sh.site.State(), sh.streams.Live(t.name, name)); info != nil {
				list = append(list, info)
			}
		}
	}
	slices.SortFunc(list, func(a, b *api.StreamInfo) int { return cmp.Compare(a.Config.Name, b.Config.Name) })
	return list, missing
}

// usage returns what this server has stored for an account.
func (sh *sharing) usage(account string) (u rpc.Usage) {
	if t := sh.engine.tenant(account); t != nil {
		u.Usage = t.usageHere(0)
		for tier := 1; tier <= api.MaxReplicas && t.accounting().Tiers; tier++ {
			u.Tiers = append(u.Tiers, t.usageHere(tier))
		}
	}
	return u
}

// usageElsewhere adds up what other servers have stored for the account, by tier.
func (t *tenant) usageElsewhere() (sums rpc.UsageByTier) {
	if sh := t.engine.shared.Load(); sh != nil {
		return sh.peers.AskUsage(sh.site.State().Others(sh.engine.opts.ServerName), t.name)
	}
	return sums
}

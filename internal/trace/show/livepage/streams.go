package livepage

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/jetstream/api"
)

// StreamView is one stream.
type StreamView struct {
	Account   string         `json:"account"`
	Name      string         `json:"name"`
	Key       string         `json:"key"`      // identifies the stream in the page's URLs
	Server    string         `json:"server"`   // the leader, or "" if there is none that responds
	Replicas  []ReplicaView  `json:"replicas"` // including the leader
	Messages  uint64         `json:"messages"`
	Bytes     uint64         `json:"bytes"`
	Waiting   uint64         `json:"waiting"` // undelivered and unacknowledged messages of all consumers
	Consumers []ConsumerView `json:"consumers"`
	More      int            `json:"more"` // number of consumers omitted from Consumers
	Problems  []ProblemView  `json:"problems,omitempty"`

	id            consumerName         // without a consumer
	reportsCauses bool                 // its server diagnoses consumers
	noLeader      *api.ConsumerSummary // the diagnosis of all its consumers if it has no leader, or nil
}

// ReplicaView is one replica of a stream.
type ReplicaView struct {
	Server string `json:"server"`
	State  string `json:"state"`
	Lag    uint64 `json:"lag"` // number of Raft log entries that the replica lacks
}

// The values of ReplicaView.State.
const (
	replicaLeader  = "leader"
	replicaCurrent = "current"
	replicaBehind  = "behind"
	replicaOffline = "offline"
	replicaWaiting = "waiting" // the replica is waiting for a leader
)

// toleratedLag is the lag at which a replica counts as behind. The replicas of a busy stream always lack a few entries.
const toleratedLag = 100

// ConsumerView is the backlog and the cause of one consumer.
type ConsumerView struct {
	Name        string    `json:"name"`
	Pending     uint64    `json:"pending"` // messages not yet delivered
	Unacked     int       `json:"unacked"`
	Redelivered int       `json:"redelivered"` // -1 if unknown
	Cause       api.Cause `json:"cause"`       // or causeUnknown
	Text        string    `json:"text"`        // why it is stuck, or ""
	Address     string    `json:"address"`     // of its view

	rawName, remedy string // not sanitized
}

func (c *ConsumerView) backlog() uint64 { return c.Pending + uint64(max(0, c.Unacked)) }

// streamReport is what one server says about a stream.
type streamReport struct {
	*stream
	server    *server
	accountID string
	stuck     []*api.ConsumerSummary // the stream's consumers that are not healthy
	problems  []*api.ProblemNote
}

// isFromLeader reports whether r comes from the stream's leader or only server, and that server is still responding.
func (r streamReport) isFromLeader() bool {
	return r.server.silence == 0 && (r.Cluster.Leader == r.server.Name || (r.Cluster.Leader == "" && len(r.Cluster.Replicas) == 0))
}

// streamsOf returns the streams of all servers, first those with a stuck consumer or a problem, and then those with the
// largest backlog.
func streamsOf(all []*server) []StreamView {
	type key struct{ account, name, system string }
	reports, silent := make(map[key][]streamReport), make(map[string]bool)
	for _, s := range all {
		silent[s.Name] = s.silence > 0
		stuck, problems := s.stuckByStream(), s.problemsByStream()
		for _, a := range s.jsz.latest.Accounts {
			for i := range a.Streams {
				k := key{a.Name, a.Streams[i].Name, s.clusterOrServerName()}
				id := consumerName{account: a.ID, stream: k.name}
				reports[k] = append(reports[k], streamReport{&a.Streams[i], s, cmp.Or(a.ID, a.Name), stuck[id], problems[id]})
			}
		}
	}
	namesakes := make(map[key]int)
	for k := range reports {
		namesakes[key{k.account, k.name, ""}]++
	}
	list := make([]StreamView, 0, len(reports))
	for k, of := range reports {
		v := mergeReports(of, silent)
		v.Account = tracepage.SanitizeText(k.account)
		v.id = consumerName{account: of[0].accountID, stream: k.name, system: k.system}
		n := consumerName{account: v.id.account, stream: k.name}
		v.Key = v.Account + "/" + v.Name
		if namesakes[key{k.account, k.name, ""}] > 1 {
			v.Key += "/" + tracepage.SanitizeText(k.system)
			n.system = k.system
		}
		for i := range v.Consumers {
			n.consumer = v.Consumers[i].rawName
			v.Consumers[i].Address = n.address()
		}
		for i := range v.Problems {
			if p := &v.Problems[i]; p.Consumer != nil {
				n.consumer = p.rawConsumer
				p.Consumer.Address = n.address()
			}
		}
		list = append(list, v)
	}
	slices.SortFunc(list, func(a, b StreamView) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(b.Waiting, a.Waiting), compareNames(a.Key, b.Key))
	})
	return list
}

// rank is 0 for a stream with a stuck consumer or a problem, and otherwise 1.
func (s *StreamView) rank() int {
	hasStuckConsumer := len(s.Consumers) > 0 && s.Consumers[0].isStuck()
	if s.noLeader != nil || hasStuckConsumer || len(s.Problems) > 0 {
		return 0
	}
	return 1
}

// clusterOrServerName returns a name for the JetStream system that s belongs to: its cluster name, or else its own
// name. It distinguishes unrelated streams with the same name, which are common on leafnodes that run their own
// JetStream.
func (s *serverIdentity) clusterOrServerName() string { return cmp.Or(s.Cluster, s.Name) }

// mergeReports builds a stream's view from its leader's report, or from the latest report if no leader responds. The
// silent map says, for each known server, whether the server has stopped responding.
func mergeReports(reports []streamReport, silent map[string]bool) StreamView {
	best := slices.MaxFunc(reports, func(a, b streamReport) int {
		switch {
		case a.isFromLeader() == b.isFromLeader():
			return a.server.jsz.at.Compare(b.server.jsz.at)
		case a.isFromLeader():
			return 1
		}
		return -1
	})
	v := StreamView{
		Name: tracepage.SanitizeText(best.Name), Messages: best.State.Messages, Bytes: best.State.Bytes,
		Consumers: consumersOf(best, reports), Replicas: best.replicas(silent),
		reportsCauses: best.server.jsz.latest.Causes != nil, noLeader: findNoLeader(best, reports), Problems: problemsOf(best),
	}
	for _, r := range v.Replicas {
		if r.State == replicaLeader {
			v.Server = r.Server
		}
	}
	for _, c := range v.Consumers {
		v.Waiting += c.backlog()
	}
	if best.Waiting != nil {
		v.Waiting = *best.Waiting
	}
	shown := min(len(v.Consumers), maxShownConsumers)
	for shown < len(v.Consumers) && v.Consumers[shown].isStuck() {
		shown++
	}
	v.Consumers, v.More = v.Consumers[:shown], max(len(v.Consumers), best.State.Consumers)-shown
	return v
}

// replicas returns the stream's replicas in the order of their names.
func (r streamReport) replicas(silent map[string]bool) []ReplicaView {
	leader := r.Cluster.Leader
	if r.isFromLeader() {
		leader = r.server.Name
	}
	var list []ReplicaView
	add := func(name string, offline, current bool, lag uint64) {
		v := ReplicaView{serverName(name), replicaCurrent, lag}
		switch {
		case offline || silent[name]:
			v.State = replicaOffline
		case name == leader:
			v.State = replicaLeader
		case leader == "" || silent[leader]:
			v.State = replicaWaiting
		case !current && lag >= toleratedLag && r.isFromLeader(): // only the leader knows a replica's lag
			v.State = replicaBehind
		}
		if !slices.ContainsFunc(list, func(o ReplicaView) bool { return o.Server == v.Server }) {
			list = append(list, v)
		}
	}
	add(r.server.Name, false, true, 0)
	for _, p := range r.Cluster.Replicas {
		add(p.Name, p.Offline, p.Current, p.Lag)
	}
	if leader != "" {
		add(leader, false, true, 0)
	}
	slices.SortFunc(list, func(a, b ReplicaView) int { return compareNames(a.Server, b.Server) })
	return list
}

// consumersOf returns a stream's consumers: the stuck ones, and then those with the largest backlog. best is the report
// that mergeReports chose. On nats-server each consumer has its own leader, whose report takes precedence over best.
func consumersOf(best streamReport, reports []streamReport) []ConsumerView {
	byName := make(map[string]*ConsumerView)
	for _, r := range reports {
		for i := range r.Consumers {
			c := &r.Consumers[i]
			isFallback := r.stream == best.stream && byName[c.Name] == nil
			isFromLeader := c.Cluster.Leader == r.server.Name && r.server.silence == 0
			if isFallback || isFromLeader {
				byName[c.Name] = &ConsumerView{
					Name: tracepage.SanitizeText(c.Name), Pending: c.Pending, Unacked: c.AckPending, Redelivered: c.Redelivered, Cause: causeUnknown,
				}
			}
		}
	}
	addCauses(byName, best, reports)
	list := make([]ConsumerView, 0, len(byName))
	for name, c := range byName {
		c.rawName = name
		list = append(list, *c)
	}
	slices.SortFunc(list, compareConsumers)
	return list
}

// isStreamListTruncated reports whether the server's list of streams is incomplete.
func (s *server) isStreamListTruncated() bool {
	listed := 0
	for _, a := range s.jsz.latest.Accounts {
		listed += len(a.Streams)
	}
	return listed == maxShownStreams && s.jsz.latest.Streams > listed
}

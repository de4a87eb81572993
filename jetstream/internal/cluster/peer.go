package cluster

import (
	"slices"
	"time"
)

// Peer is what a JetStream server announces to the others, each second.
type Peer struct {
	Server string `json:"server"`
	// Size is how many JetStream servers it expects in the system.
	Size int `json:"size"`
	// Counted is set if Size was counted rather than configured, and so may change.
	Counted bool `json:"counted,omitempty"`
	// MetaGroup is the name of its meta group, "" for none. Usable is set once a majority of all servers has
	// joined that group.
	MetaGroup string `json:"list,omitempty"`
	Usable    bool   `json:"usable,omitempty"`
	// Members is the number of voters in that group.
	Members int `json:"members,omitempty"`
	// Leaderless is set while it knows of no leader of that meta group.
	Leaderless bool `json:"leaderless,omitempty"`
	// BootstrapServer is the server that it has chosen to bootstrap the meta group.
	BootstrapServer string `json:"founder,omitempty"`
	// Leaving is set when it shuts down cleanly.
	Leaving bool `json:"leaving,omitempty"`
	// Compares is set if it supports comparing replicas, which earlier versions do not.
	Compares bool `json:"compares,omitempty"`
	// Confirms is set if it knows meta.Record.Forming, which earlier versions ignore.
	Confirms bool `json:"confirms,omitempty"`
	// Level is the version of the protocol that its groups understand.
	Level int `json:"level,omitempty"`
	// Place describes its resources, for placing streams.
	Place Place `json:"place"`
	// Heard is when this server received its last announcement.
	Heard time.Time `json:"-"`
}

// level is the Level of this version. From 1 on, groups understand members that may have lost entries in a
// power failure, and read index requests.
const level = 1

// Place describes a server's resources for streams.
type Place struct {
	Cluster   string   `json:"cluster,omitempty"`
	Tags      []string `json:"tags,omitempty"`
	UniqueTag string   `json:"unique_tag,omitempty"`
	Memory    int64    `json:"memory"` // bytes that streams may still reserve
	File      int64    `json:"file"`
	Streams   int      `json:"streams"`
	Led       int      `json:"led"` // how many replicated streams it leads
	// Waiting is how many replicas migrated from a nats-server cluster it has that are not served yet.
	Waiting int `json:"waiting,omitempty"`
	// Full is set if it has more groups than max_ha_assets allows.
	Full bool `json:"full,omitempty"`
	// DiskFull is set while it refuses messages for lack of disk space.
	DiskFull bool `json:"disk_full,omitempty"`
	// Draining is set in lame duck mode: it gets no new replicas and no leaderships.
	Draining bool `json:"draining,omitempty"`
	// Obstacles are some of the reasons why it lacks replicas that are assigned to it.
	Obstacles []Obstacle `json:"obstacles,omitempty"`
}

// Obstacle is why a server lacks the replica of a stream or, if Stream is "", those of an account.
type Obstacle struct {
	Account string `json:"account"`
	Stream  string `json:"stream,omitempty"`
	Why     string `json:"why"`
}

// peerTimeout is how long a server may be silent before it counts as gone.
const peerTimeout = 3500 * time.Millisecond

// maxPeers bounds the servers that are remembered.
const maxPeers = 1000

// peers are the other JetStream servers that were heard, by name.
type peers map[string]*Peer

// notePeer records a server's announcement, and reports whether it is the first one of that server.
func (m peers) notePeer(x *Peer, now time.Time) (first bool) {
	if first = m[x.Server] == nil; first && len(m) >= maxPeers {
		return false
	}
	m[x.Server] = new(*x)
	m[x.Server].Heard = now
	return first
}

// present returns the servers that are present, sorted by name.
func (m peers) present(now time.Time) []*Peer {
	var list []*Peer
	for _, h := range m {
		if !h.Leaving && now.Sub(h.Heard) < peerTimeout {
			list = append(list, h)
		}
	}
	slices.SortFunc(list, func(a, b *Peer) int {
		if a.Server < b.Server {
			return -1
		}
		return 1
	})
	return list
}

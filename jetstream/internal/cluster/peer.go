package cluster

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// Peer is the announcement that each JetStream server sends to the others every second.
type Peer struct {
	Server string `json:"server"`
	// ClusterSize is how many JetStream servers the announcing server expects in the system.
	ClusterSize int `json:"size"`
	// SizeIsCounted is set if ClusterSize is not configured, but comes from counting the known servers. It may then
	// change.
	SizeIsCounted bool `json:"counted,omitempty"`
	// MetaGroup is the name of the server's meta group, or "" if it has none.
	MetaGroup string `json:"list,omitempty"`
	// MetaUsable is set once the server's meta group is in use, that is, a majority of all servers has joined it.
	MetaUsable bool `json:"usable,omitempty"`
	// NumVoters is the number of voters in the server's meta group.
	NumVoters int `json:"members,omitempty"`
	// Leaderless is set while the server knows of no leader of its meta group.
	Leaderless bool `json:"leaderless,omitempty"`
	// Missing lists the members of the meta group whose announcements the server does not get. It is nil until the
	// server has first looked.
	Missing []string `json:"missing"`
	// BootstrapServer is the server that the announcing server has chosen to bootstrap the meta group.
	BootstrapServer string `json:"founder,omitempty"`
	// Leaving is set when the server is shutting down cleanly.
	Leaving bool `json:"leaving,omitempty"`
	// ProtocolLevel is the server's protocolLevel.
	ProtocolLevel int `json:"level,omitempty"`
	// Place describes the server's resources, for placing streams.
	Place PlacementInfo `json:"place"`
	// Clock is the server's clock at the time of the announcement; see deadline.go.
	Clock Deadline `json:"clock,omitempty"`
	// ReceivedAt is when the local server received this announcement.
	ReceivedAt time.Time `json:"-"`
}

// protocolLevel is the version of the protocol between JetStream servers. A server with a lower one is too old to be a
// member (admission.go).
const protocolLevel = 3

// PlacementInfo contains what stream placement needs to know about a server: its cluster, tags, free space and load.
type PlacementInfo struct {
	Cluster         string   `json:"cluster,omitempty"`
	Tags            []string `json:"tags,omitempty"`
	UniqueTagPrefix string   `json:"unique_tag,omitempty"` // the server's unique_tag setting
	MaxMemory       int64    `json:"max_memory,omitempty"` // the server's max_memory_store
	MaxDisk         int64    `json:"max_file,omitempty"`   // the server's max_file_store, if it is set
	FreeMemory      int64    `json:"memory"`               // bytes that memory streams may still reserve
	FreeDisk        int64    `json:"file"`                 // bytes that file streams may still reserve
	Streams         int      `json:"streams"`              // how many streams the server holds
	StreamsLed      int      `json:"led"`                  // how many replicated streams the server leads
	// DefaultMaxDisk is the default of max_file_store, if MaxDisk is 0.
	DefaultMaxDisk int64 `json:"default_max_file,omitempty"`
	// NoMemory and NoDisk are set if the server takes no new streams of that kind, because its size for them is 0.
	NoMemory bool `json:"no_memory,omitempty"`
	NoDisk   bool `json:"no_file,omitempty"`
	// StoreFormat is the latest format that the server reads; see package layout. It is 0 before format 10.
	StoreFormat int `json:"format,omitempty"`
	// PendingMigrations is the number of the server's replicas that were migrated from a nats-server cluster and are
	// not being served yet.
	PendingMigrations int `json:"waiting,omitempty"`
	// TooManyGroups is set if the server has more Raft groups than max_ha_assets allows.
	TooManyGroups bool `json:"full,omitempty"`
	// DiskFull is set while the server refuses messages for lack of disk space.
	DiskFull bool `json:"disk_full,omitempty"`
	// Draining is set while the server is in lame duck mode. It is then not chosen for new replicas or as a leader.
	Draining bool `json:"draining,omitempty"`
	// Obstacles explains why the server has not opened replicas that are assigned to it. The list may be incomplete.
	Obstacles []MissingReplicaReason `json:"obstacles,omitempty"`
}

// MissingReplicaReason is the reason why a server lacks its replica of a stream. If Stream is "", the reason applies to
// all streams of the account.
type MissingReplicaReason struct {
	Account string `json:"account"`
	Stream  string `json:"stream,omitempty"`
	Why     string `json:"why"`
}

// peerTimeout is how long a server may send no announcement before it counts as offline, unless its routes close.
// The last announcement may be a second older than the silence. [JC-154]
const peerTimeout = raft.SilenceTimeout + time.Second

// maxPeers is the maximum number of servers whose announcements are remembered.
const maxPeers = 1000

// peers contains the latest announcement of each other JetStream server, by server name.
type peers map[string]*Peer

// update records a server's announcement, and reports whether the server was unknown until then.
func (m peers) update(x *Peer, now time.Time) (first bool) {
	first = m[x.Server] == nil
	if first && len(m) >= maxPeers {
		return false
	}
	m[x.Server] = new(*x)
	m[x.Server].ReceivedAt = now
	return first
}

// present returns the servers that have announced themselves within peerTimeout and are not shutting down, sorted by
// name.
func (m peers) present(now time.Time) []*Peer {
	var list []*Peer
	for _, h := range m {
		if !h.Leaving && now.Sub(h.ReceivedAt) < peerTimeout {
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

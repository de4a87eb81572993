package meta

import (
	"cmp"
	"slices"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
)

// Server describes a server that is a candidate for placement, as the other servers see it.
type Server struct {
	Name    string
	Cluster string
	Tags    []string // the configured tags; compared case-insensitively
	// UniqueTagPrefix is a tag prefix: no two replicas of a stream may be on servers that have the same tag with this
	// prefix. It is "" if there is no such restriction.
	UniqueTagPrefix string
	// FreeMemory and FreeDisk are the numbers of bytes that streams may still reserve on the server.
	FreeMemory, FreeDisk int64
	// NoMemory and NoDisk are set if the server takes no new streams of that kind.
	NoMemory, NoDisk bool
	// Streams is the number of stream replicas on the server.
	Streams int
	// Offline is set while the server is unreachable. Such a server gets a replica only if there are too few other
	// candidates.
	Offline bool
	// TooManyGroups is set if the server has more replicated streams than max_ha_assets allows.
	TooManyGroups bool
	// DiskFull is set while the server refuses messages for lack of disk space. Such a server gets a replica only if
	// there are too few other candidates; see also PlacementRequest.NeedsSpace.
	DiskFull bool
}

// NoNewReplicasTag is the tag of servers that keep their replicas but get no new ones. [JC-31]
const NoNewReplicasTag = "!jetstream"

// PlacementRequest describes a stream to be placed.
type PlacementRequest struct {
	Config *api.StreamConfig
	// Cluster is the cluster of the requesting client.
	Cluster string
	// CurrentServers lists the servers that already have a replica. They keep their replicas if possible.
	CurrentServers []string
	// PreferredServer is the server in CurrentServers that is the first choice to keep its replica, or "" for none.
	PreferredServer string
	// NeedsSpace is set if a server with a full disk must not get a new replica, even if there is no other candidate.
	NeedsSpace bool
}

// Place returns the servers for the replicas of a stream, sorted by name. It prefers servers that already have the
// stream, then servers with the fewest streams.
//
// All chosen servers are in one cluster. If the stream's placement names a cluster, that cluster is used. Otherwise
// Place tries the cluster that already has the stream, then the client's cluster, and then the other clusters.
// [JC-30] [JC-31]
func Place(servers []Server, r *PlacementRequest) ([]string, *api.Error) {
	placement := r.Config.Placement
	if placement == nil {
		placement = &api.Placement{}
	}
	var why placementFailure
	for _, cluster := range rankClusters(servers, placement.Cluster, r) {
		if chosen := chooseServers(servers, cluster, placement.Tags, r, &why); len(chosen) > 0 {
			return chosen, nil
		}
	}
	// If max_ha_assets prevents an existing stream from scaling up, report "insufficient resources" instead of "no
	// suitable peers".
	if why.obstacles&tooManyGroups != 0 && len(r.CurrentServers) > 0 && len(r.CurrentServers) < r.Config.Replicas {
		return nil, api.ErrInsufficientResources
	}
	return nil, api.ErrClusterNoPeers.With(why.String())
}

// rankClusters returns the clusters in which the stream may be placed, in order of preference.
func rankClusters(servers []Server, named string, r *PlacementRequest) []string {
	if named != "" {
		return []string{named}
	}
	var list []string
	for i := range servers {
		list = append(list, servers[i].Cluster)
	}
	slices.Sort(list)
	list = slices.Compact(list)
	has := func(cluster string) bool {
		return slices.ContainsFunc(servers, func(s Server) bool { return s.Cluster == cluster && slices.Contains(r.CurrentServers, s.Name) })
	}
	slices.SortStableFunc(list, func(a, b string) int {
		return cmp.Or(compareBool(has(b), has(a)), compareBool(b == r.Cluster, a == r.Cluster))
	})
	return list
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// chooseServers chooses the servers for a stream's replicas within one cluster, or returns nil if the cluster has too
// few suitable servers. It records in the why argument the reason for rejecting each server.
func chooseServers(servers []Server, cluster string, tags []string, r *PlacementRequest, why *placementFailure) (chosen []string) {
	var fit []*Server
	for i := range servers {
		s := &servers[i]
		if s.Cluster != cluster {
			continue
		}
		if o, tag := s.findRejectionReason(tags, r); o != noObstacle {
			why.add(o, tag)
		} else {
			fit = append(fit, s)
		}
	}
	slices.SortFunc(fit, func(a, b *Server) int {
		return cmp.Or(compareBool(b.Name == r.PreferredServer, a.Name == r.PreferredServer),
			compareBool(slices.Contains(r.CurrentServers, b.Name), slices.Contains(r.CurrentServers, a.Name)), compareBool(a.Offline, b.Offline),
			compareBool(a.DiskFull, b.DiskFull), cmp.Compare(a.Streams, b.Streams), cmp.Compare(a.Name, b.Name))
	})
	taken := make(map[string]bool) // the unique tags of the servers chosen so far
	absent := 0
	for _, s := range fit {
		if s.Offline && !slices.Contains(r.CurrentServers, s.Name) {
			absent++
			if 2*absent >= r.Config.Replicas { // a majority of the replicas must be on servers that are online
				why.add(serverOffline, "")
				break
			}
		}
		// Replicas need not have different unique tags if the placement itself requires a tag with that prefix. Such a
		// placement may, for example, keep all replicas in one zone.
		if s.UniqueTagPrefix != "" && !slices.ContainsFunc(tags, s.isUniqueTag) {
			tag, ok := s.uniqueTag()
			if !ok || taken[tag] {
				why.add(tagNotUnique, "")
				continue
			}
			taken[tag] = true
		}
		chosen = append(chosen, s.Name)
		if len(chosen) == max(r.Config.Replicas, 1) {
			slices.Sort(chosen)
			return chosen
		}
	}
	return nil
}

// findRejectionReason returns the first reason why a server cannot have a replica, regardless of which other servers
// are chosen. If the reason is one of the placement's tags, it returns that tag too, and for sizeIsZero the option's
// name.
func (s *Server) findRejectionReason(tags []string, r *PlacementRequest) (o rejectionReason, tag string) {
	has := slices.Contains(r.CurrentServers, s.Name)
	if !has && s.hasTag(NoNewReplicasTag) {
		return serverExcluded, ""
	}
	if o, tag := s.findTagMismatch(tags); o != noObstacle || has {
		return o, tag
	}
	space, hasNone := s.FreeDisk, s.NoDisk
	if r.Config.Storage == api.MemoryStorage {
		space, hasNone = s.FreeMemory, s.NoMemory
	}
	switch {
	case hasNone:
		return sizeIsZero, SizeOption(r.Config.Storage)
	case r.Config.MaxBytes > max(space, 0), s.DiskFull && r.NeedsSpace:
		return insufficientStorage, ""
	case s.TooManyGroups && r.Config.Replicas > 1:
		return tooManyGroups, ""
	}
	return noObstacle, ""
}

// SizeOption returns the name of the server option that limits a kind of storage.
func SizeOption(kind api.Storage) string {
	if kind == api.MemoryStorage {
		return "max_memory_store"
	}
	return "max_file_store"
}

// findTagMismatch checks the server's tags against the tags of a placement. It returns the first required tag that the
// server lacks, or the first excluded tag ("!tag") that the server has.
func (s *Server) findTagMismatch(tags []string) (o rejectionReason, tag string) {
	for _, t := range tags {
		switch name, unwanted := strings.CutPrefix(t, "!"); {
		case unwanted && s.hasTag(name):
			return tagUnwanted, name
		case !unwanted && !s.hasTag(name):
			return tagMissing, name
		}
	}
	return noObstacle, ""
}

// MatchesPlacement reports whether a server with the given cluster and tags matches a placement. The cluster name is
// case-sensitive, but the tags are not. [JC-30]
func MatchesPlacement(cluster string, tags []string, p *api.Placement) bool {
	s := Server{Tags: tags}
	o, _ := s.findTagMismatch(p.Tags)
	return (p.Cluster == "" || p.Cluster == cluster) && o == noObstacle
}

func (s *Server) hasTag(tag string) bool {
	return slices.ContainsFunc(s.Tags, func(t string) bool { return strings.EqualFold(t, tag) })
}

// uniqueTag returns, in lower case, the server's first tag that starts with UniqueTagPrefix.
func (s *Server) uniqueTag() (tag string, ok bool) {
	for _, t := range s.Tags {
		if s.isUniqueTag(t) {
			return strings.ToLower(t), true
		}
	}
	return "", false
}

// isUniqueTag reports whether a tag starts with the server's UniqueTagPrefix, ignoring case.
func (s *Server) isUniqueTag(tag string) bool {
	return strings.HasPrefix(strings.ToLower(tag), strings.ToLower(s.UniqueTagPrefix))
}

package meta

import (
	"cmp"
	"slices"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
)

// Server is a candidate for placement, as the other servers know it.
type Server struct {
	Name    string
	Cluster string
	Tags    []string // of the configuration; letter case does not matter
	// UniqueTag is the prefix of a tag that no two replicas of a stream may share, "" for none.
	UniqueTag string
	// Memory and File are how many bytes streams may still reserve there.
	Memory, File int64
	// Streams is how many replicas it has.
	Streams int
	// Offline is set while it cannot be reached. It gets a replica only if there are too few others.
	Offline bool
	// Full is set if it has more replicated streams than max_ha_assets allows.
	Full bool
	// DiskFull is set while it refuses messages. It gets a replica only if there are too few others; see also
	// Request.NeedsSpace.
	DiskFull bool
}

// NoNewReplicas is the tag of servers that keep their replicas but get no new ones. [JC-31]
const NoNewReplicas = "!jetstream"

// Request describes a stream to be placed.
type Request struct {
	Config *api.StreamConfig
	// Cluster is the cluster of the requesting client.
	Cluster string
	// Has lists the servers that already have a replica: they keep it if possible.
	Has []string
	// Keeps is the server in Has that has priority for keeping its replica, "" for any.
	Keeps string
	// NeedsSpace is set if a server with a full disk must not get a new replica, even if there is no other.
	NeedsSpace bool
}

// Place returns the servers for the replicas of a stream, sorted by name. It prefers servers that already have
// the stream, then those with the fewest streams. All are in one cluster: the one that the placement names, or
// else the client's if it has space, or else another one. [JC-30] [JC-31]
func Place(servers []Server, r *Request) ([]string, *api.Error) {
	placement := r.Config.Placement
	if placement == nil {
		placement = &api.Placement{}
	}
	var why refusal
	for _, cluster := range rankClusters(servers, placement.Cluster, r) {
		if chosen := chooseServers(servers, cluster, placement.Tags, r, &why); len(chosen) > 0 {
			return chosen, nil
		}
	}
	if why.obstacles&tooManyGroups != 0 && len(r.Has) > 0 && len(r.Has) < r.Config.Replicas { // the stream is to grow
		return nil, api.ErrInsufficientResources
	}
	return nil, api.ErrClusterNoPeers.With(why.String())
}

// rankClusters returns the clusters that may have the stream, the best one first.
func rankClusters(servers []Server, named string, r *Request) []string {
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
		return slices.ContainsFunc(servers, func(s Server) bool { return s.Cluster == cluster && slices.Contains(r.Has, s.Name) })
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

// chooseServers returns servers of one cluster, nil if there are not enough. It adds to why the reasons for
// rejecting the others.
func chooseServers(servers []Server, cluster string, tags []string, r *Request, why *refusal) (chosen []string) {
	var fit []*Server
	for i := range servers {
		s := &servers[i]
		if s.Cluster != cluster {
			continue
		}
		if o, tag := s.findObstacle(tags, r); o != none {
			why.add(o, tag)
		} else {
			fit = append(fit, s)
		}
	}
	slices.SortFunc(fit, func(a, b *Server) int {
		return cmp.Or(compareBool(b.Name == r.Keeps, a.Name == r.Keeps),
			compareBool(slices.Contains(r.Has, b.Name), slices.Contains(r.Has, a.Name)), compareBool(a.Offline, b.Offline),
			compareBool(a.DiskFull, b.DiskFull), cmp.Compare(a.Streams, b.Streams), cmp.Compare(a.Name, b.Name))
	})
	taken := make(map[string]bool) // unique tags
	absent := 0
	for _, s := range fit {
		if s.Offline && !slices.Contains(r.Has, s.Name) {
			if absent++; 2*absent >= r.Config.Replicas { // a majority must be online
				why.add(offline, "")
				break
			}
		}
		if s.UniqueTag != "" && !slices.ContainsFunc(tags, s.isUniqueTag) { // a placement in one zone overrides it
			tag, ok := s.uniqueTag()
			if !ok || taken[tag] {
				why.add(tagNotUnique, "")
				continue
			}
			taken[tag] = true
		}
		if chosen = append(chosen, s.Name); len(chosen) == max(r.Config.Replicas, 1) {
			slices.Sort(chosen)
			return chosen
		}
	}
	return nil
}

// findObstacle returns the first reason why a server cannot have a replica, regardless of the other servers
// chosen, and the placement's tag if that is the reason.
func (s *Server) findObstacle(tags []string, r *Request) (o obstacle, tag string) {
	has := slices.Contains(r.Has, s.Name)
	if !has && s.hasTag(NoNewReplicas) {
		return excluded, ""
	}
	if o, tag := s.matchTags(tags); o != none || has {
		return o, tag
	}
	space := s.File
	if r.Config.Storage == api.MemoryStorage {
		space = s.Memory
	}
	switch {
	case r.Config.MaxBytes > max(space, 0), s.DiskFull && r.NeedsSpace:
		return noStorage, ""
	case s.Full && r.Config.Replicas > 1:
		return tooManyGroups, ""
	}
	return none, ""
}

// matchTags returns the first tag of a placement that a server lacks, or has although it is excluded.
func (s *Server) matchTags(tags []string) (o obstacle, tag string) {
	for _, t := range tags {
		switch name, unwanted := strings.CutPrefix(t, "!"); {
		case unwanted && s.hasTag(name):
			return tagUnwanted, name
		case !unwanted && !s.hasTag(name):
			return tagMissing, name
		}
	}
	return none, ""
}

// MatchesPlacement reports whether a server with the given cluster and tags matches a placement. Letter case matters in
// the name of the cluster only. [JC-30]
func MatchesPlacement(cluster string, tags []string, p *api.Placement) bool {
	s := Server{Tags: tags}
	o, _ := s.matchTags(p.Tags)
	return (p.Cluster == "" || p.Cluster == cluster) && o == none
}

func (s *Server) hasTag(tag string) bool {
	return slices.ContainsFunc(s.Tags, func(t string) bool { return strings.EqualFold(t, tag) })
}

// uniqueTag returns the server's tag of the kind that no two replicas may share.
func (s *Server) uniqueTag() (tag string, ok bool) {
	for _, t := range s.Tags {
		if s.isUniqueTag(t) {
			return strings.ToLower(t), true
		}
	}
	return "", false
}

// isUniqueTag reports whether a tag starts with the server's UniqueTag prefix.
func (s *Server) isUniqueTag(tag string) bool {
	return strings.HasPrefix(strings.ToLower(tag), strings.ToLower(s.UniqueTag))
}

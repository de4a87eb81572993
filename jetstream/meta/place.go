package meta

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
)

// Server is a server that can have copies of streams, as the others know it.
type Server struct {
	Name    string
	Cluster string
	Tags    []string // of the configuration; letter case does not matter
	// UniqueTag is the prefix of a tag that no two copies of a stream may share, "" for none.
	UniqueTag string
	// Memory and File are how many bytes streams may still reserve there.
	Memory, File int64
	// Streams is how many copies it has.
	Streams int
	// Gone is set while it cannot be reached. It gets a copy only if there are too few others.
	Gone bool
	// Full is set if it has more streams with several copies than max_ha_assets allows.
	Full bool
}

// noNewCopies is the tag of servers that keep their copies but get no new ones. [JC-31]
const noNewCopies = "!jetstream"

// Request is a stream that needs a place.
type Request struct {
	Config *api.StreamConfig
	// Cluster is that of the client that asks.
	Cluster string
	// Has are servers that have a copy already: they keep it where they can.
	Has []string
}

// obstacle is why a server does not get a copy. The highest value among all servers is reported.
type obstacle uint8

const (
	none obstacle = iota
	tagsDiffer
	noStorage
	tagNotUnique
	excluded
	tooManyGroups
)

// Place returns the servers for the copies of a stream, sorted by name. It prefers servers that
// already have the stream, then those with the fewest streams. All are in one cluster: the one that
// the placement names, or else the client's if it has room, or else another one. [JC-30] [JC-31]
func Place(servers []Server, r *Request) ([]string, *api.Error) {
	placement := r.Config.Placement
	if placement == nil {
		placement = &api.Placement{}
	}
	var worst obstacle
	for _, cluster := range rankClusters(servers, placement.Cluster, r) {
		chosen, why := chooseServers(servers, cluster, placement.Tags, r)
		if len(chosen) > 0 {
			return chosen, nil
		}
		worst = max(worst, why)
	}
	return nil, api.ErrClusterNoPeers.With("no suitable peers for placement" + worst.text(placement.Tags))
}

func (o obstacle) text(tags []string) string {
	switch o {
	case tagsDiffer:
		return fmt.Sprintf(", tags not matched ['%s']", strings.Join(tags, "', '"))
	case noStorage:
		return ", insufficient storage"
	case tagNotUnique:
		return ", server tag not unique"
	case excluded:
		return ", exclude tag set"
	case tooManyGroups:
		return ", miscellaneous issue"
	}
	return ""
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

// chooseServers returns servers of one cluster or, if there are not enough, nil and the obstacle.
func chooseServers(servers []Server, cluster string, tags []string, r *Request) (chosen []string, why obstacle) {
	var fit []*Server
	for i := range servers {
		s := &servers[i]
		if !strings.EqualFold(s.Cluster, cluster) {
			continue
		}
		if o := s.obstacle(tags, r); o != none {
			why = max(why, o)
		} else {
			fit = append(fit, s)
		}
	}
	slices.SortFunc(fit, func(a, b *Server) int {
		return cmp.Or(compareBool(slices.Contains(r.Has, b.Name), slices.Contains(r.Has, a.Name)), compareBool(a.Gone, b.Gone), cmp.Compare(a.Streams, b.Streams), cmp.Compare(a.Name, b.Name))
	})
	taken := make(map[string]bool) // unique tags
	absent := 0
	for _, s := range fit {
		if s.Gone && !slices.Contains(r.Has, s.Name) {
			if absent++; 2*absent >= r.Config.Replicas { // a majority has to be there
				break
			}
		}
		if s.UniqueTag != "" {
			tag, ok := s.uniqueTag()
			if !ok || taken[tag] {
				why = max(why, tagNotUnique)
				continue
			}
			taken[tag] = true
		}
		if chosen = append(chosen, s.Name); len(chosen) == max(r.Config.Replicas, 1) {
			slices.Sort(chosen)
			return chosen, none
		}
	}
	return nil, why
}

// obstacle returns why a server cannot have a copy, regardless of the other servers chosen.
func (s *Server) obstacle(tags []string, r *Request) obstacle {
	if !slices.Contains(r.Has, s.Name) {
		if s.hasTag(noNewCopies) {
			return excluded
		}
		if s.Full && r.Config.Replicas > 1 {
			return tooManyGroups
		}
		if room := s.File; r.Config.MaxBytes > 0 {
			if r.Config.Storage == api.MemoryStorage {
				room = s.Memory
			}
			if r.Config.MaxBytes > room {
				return noStorage
			}
		}
	}
	if !s.suits(tags) {
		return tagsDiffer
	}
	return none
}

// suits reports whether a server has all tags of a placement, and none that it excludes.
func (s *Server) suits(tags []string) bool {
	return !slices.ContainsFunc(tags, func(t string) bool {
		unwanted, ok := strings.CutPrefix(t, "!")
		return s.hasTag(unwanted) == ok
	})
}

// Suits reports whether a server of a cluster, with tags, is what a placement asks for.
func Suits(cluster string, tags []string, p *api.Placement) bool {
	s := Server{Tags: tags}
	return (p.Cluster == "" || strings.EqualFold(p.Cluster, cluster)) && s.suits(p.Tags)
}

func (s *Server) hasTag(tag string) bool {
	return slices.ContainsFunc(s.Tags, func(t string) bool { return strings.EqualFold(t, tag) })
}

// uniqueTag returns the server's tag of the kind that no two copies may share.
func (s *Server) uniqueTag() (tag string, ok bool) {
	for _, t := range s.Tags {
		if t = strings.ToLower(t); strings.HasPrefix(t, strings.ToLower(s.UniqueTag)) {
			return t, true
		}
	}
	return "", false
}

package cluster

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/midge-nats/midge/internal/store/metafile"
)

// placementInfoFileName is the name of the file that stores the last announced PlacementInfo of each member of the meta
// group. Without it, a server that restarts while another server is offline could not assign replicas to the offline
// server.
const placementInfoFileName = "places"

// LoadPlacementInfo reads the file that SavePlacementInfo has written. Call it before any other method of the Placer.
// The file is only a hint, so it is ignored if it is missing or damaged.
func (p *Placer) LoadPlacementInfo(node *Node) {
	m, err := metafile.Read(node.opt.Store.FS, node.opt.Store.Dir, placementInfoFileName)
	var known map[string]PlacementInfo
	if err != nil || json.Unmarshal(m.Data, &known) != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastPlacementInfo, p.savedPlacementInfo = known, maps.Clone(known)
}

// SavePlacementInfo remembers the PlacementInfo that each server has announced, so that it is still known when the
// server is offline. It writes that information to disk when it changes. It must always be called from the same
// goroutine.
func (p *Placer) SavePlacementInfo(node *Node) {
	p.mu.Lock()
	p.rememberPlacementInfoLocked(node.State())
	known := maps.Clone(p.lastPlacementInfo)
	p.mu.Unlock()
	if maps.EqualFunc(known, p.savedPlacementInfo, hasSameClusterAndTags) {
		return
	}
	text, err := json.Marshal(known)
	if err == nil {
		err = metafile.WriteUnsynced(node.opt.Store.FS, node.opt.Store.Dir, placementInfoFileName, text)
	}
	// After an error the information does not count as saved, so the next call retries the write.
	if err == nil {
		p.savedPlacementInfo = known
	}
}

// encodePlacementInfo encodes p for a server's membership record. oldEncoding is what the record contains now. If the
// server's cluster, tags and store format have not changed, encodePlacementInfo returns oldEncoding.
func encodePlacementInfo(oldEncoding string, p PlacementInfo) string {
	if old, ok := decodePlacementInfo(oldEncoding); ok && hasSameClusterAndTags(old, p) && old.StoreFormat == p.StoreFormat {
		return oldEncoding
	}
	// Marshaling strings and numbers cannot fail.
	text, _ := json.Marshal(PlacementInfo{
		Cluster: p.Cluster, Tags: p.Tags, UniqueTagPrefix: p.UniqueTagPrefix, FreeMemory: p.FreeMemory,
		FreeDisk: p.FreeDisk, NoMemory: p.NoMemory, NoDisk: p.NoDisk, StoreFormat: p.StoreFormat,
	})
	return string(text)
}

func decodePlacementInfo(recorded string) (p PlacementInfo, ok bool) {
	ok = json.Unmarshal([]byte(recorded), &p) == nil
	return p, ok
}

// hasSameClusterAndTags reports whether a and b have the same cluster, tags and kinds of storage. It ignores fields
// that change all the time, such as the free space.
func hasSameClusterAndTags(a, b PlacementInfo) bool {
	return a.Cluster == b.Cluster && a.UniqueTagPrefix == b.UniqueTagPrefix && slices.Equal(a.Tags, b.Tags) && a.NoMemory == b.NoMemory && a.NoDisk == b.NoDisk
}

func (p *Placer) rememberPlacementInfoLocked(st *State) {
	if p.lastPlacementInfo == nil {
		p.lastPlacementInfo = make(map[string]PlacementInfo)
	}
	// Forget servers that are no longer members, but only once this server has caught up: until then st.Members may
	// be outdated.
	if st.CaughtUp {
		maps.DeleteFunc(p.lastPlacementInfo, func(server string, _ PlacementInfo) bool { return !slices.Contains(st.Members, server) })
	}
	for _, server := range st.Members {
		if _, heard := p.lastPlacementInfo[server]; !heard {
			if place, ok := decodePlacementInfo(st.Memberships[server].Place); ok {
				p.lastPlacementInfo[server] = place
			}
		}
	}
	for _, peer := range st.Present {
		peer.Place.Obstacles = nil
		p.lastPlacementInfo[peer.Server] = peer.Place
	}
}

package cluster

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/midge-nats/midge/jetstream/store/metafile"
)

// placesFileName is the name of the file that stores the last announced Place of each member of the meta group. Without
// it, a server that restarts while another server is offline could not assign replicas to the offline server.
const placesFileName = "places"

// LoadPlaces reads the file that SavePlaces has written. Call it before any other method of the Placer. The file is
// only a hint, so it is ignored if it is missing or damaged.
func (p *Placer) LoadPlaces(node *Node) {
	m, err := metafile.Read(node.opt.Store.FS, node.opt.Store.Dir, placesFileName)
	var known map[string]Place
	if err != nil || json.Unmarshal(m.Data, &known) != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.knownPlaces, p.savedPlaces = known, maps.Clone(known)
}

// SavePlaces remembers the Place that each server has announced, so that it is still known when the server is
// offline, and writes the places to disk when they change. It must always be called from the same goroutine.
func (p *Placer) SavePlaces(node *Node) {
	p.mu.Lock()
	p.rememberPlacesLocked(node.State())
	known := maps.Clone(p.knownPlaces)
	p.mu.Unlock()
	if maps.EqualFunc(known, p.savedPlaces, isSamePlace) {
		return
	}
	text, err := json.Marshal(known)
	if err == nil {
		err = metafile.WriteUnsynced(node.opt.Store.FS, node.opt.Store.Dir, placesFileName, text)
	}
	// After an error the places do not count as saved, so the next call retries the write.
	if err == nil {
		p.savedPlaces = known
	}
}

// encodePlace encodes p for a server's membership record. oldEncoding is what the record contains now. If the server's
// cluster and tags have not changed, encodePlace returns oldEncoding.
func encodePlace(oldEncoding string, p Place) string {
	if old, ok := decodePlace(oldEncoding); ok && isSamePlace(old, p) {
		return oldEncoding
	}
	// Marshaling strings and numbers cannot fail.
	text, _ := json.Marshal(Place{Cluster: p.Cluster, Tags: p.Tags, UniqueTagPrefix: p.UniqueTagPrefix, FreeMemory: p.FreeMemory, FreeDisk: p.FreeDisk})
	return string(text)
}

func decodePlace(recorded string) (p Place, ok bool) {
	ok = json.Unmarshal([]byte(recorded), &p) == nil
	return p, ok
}

// isSamePlace reports whether a and b have the same cluster and tags. It ignores fields that change all the time,
// such as the free space.
func isSamePlace(a, b Place) bool {
	return a.Cluster == b.Cluster && a.UniqueTagPrefix == b.UniqueTagPrefix && slices.Equal(a.Tags, b.Tags)
}

func (p *Placer) rememberPlacesLocked(st *State) {
	if p.knownPlaces == nil {
		p.knownPlaces = make(map[string]Place)
	}
	// Forget servers that are no longer members, but only once this server has caught up: until then st.Members may
	// be outdated.
	if st.CaughtUp {
		maps.DeleteFunc(p.knownPlaces, func(server string, _ Place) bool { return !slices.Contains(st.Members, server) })
	}
	for _, server := range st.Members {
		if _, heard := p.knownPlaces[server]; !heard {
			if place, ok := decodePlace(st.Memberships[server].Place); ok {
				p.knownPlaces[server] = place
			}
		}
	}
	for _, peer := range st.Present {
		peer.Place.Obstacles = nil
		p.knownPlaces[peer.Server] = peer.Place
	}
}

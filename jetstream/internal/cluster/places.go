package cluster

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/midge-nats/midge/jetstream/store/metafile"
)

// placesName is the file with the last Place of each member of the meta group. Without it, a server that
// restarts while another one is offline could not assign replicas to that one.
const placesName = "places"

// LoadPlaces reads the places that Remember has saved. Call it before any other method. The file is only
// a hint, so one that is missing or damaged is ignored.
func (p *Placer) LoadPlaces(node *Node) {
	m, err := metafile.Read(node.opt.Store.FS, node.opt.Store.Dir, placesName)
	var known map[string]Place
	if err != nil || json.Unmarshal(m.Data, &known) != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known, p.saved = known, maps.Clone(known)
}

// SavePlaces records the places of the servers, so that they are still known when the servers are offline, and
// saves them when they change. One goroutine calls it.
func (p *Placer) SavePlaces(node *Node) {
	p.mu.Lock()
	p.rememberLocked(node.State())
	known := maps.Clone(p.known)
	p.mu.Unlock()
	if maps.EqualFunc(known, p.saved, isSamePlace) {
		return
	}
	text, err := json.Marshal(known)
	if err == nil {
		err = metafile.WriteHint(node.opt.Store.FS, node.opt.Store.Dir, placesName, text)
	}
	if err == nil { // otherwise the next call retries
		p.saved = known
	}
}

// encodePlace returns the place for a server's membership record. recorded is the record's current value,
// which is kept unless the configuration has changed.
func encodePlace(recorded string, p Place) string {
	if old, ok := decodePlace(recorded); ok && isSamePlace(old, p) {
		return recorded
	}
	text, _ := json.Marshal(Place{Cluster: p.Cluster, Tags: p.Tags, UniqueTag: p.UniqueTag, Memory: p.Memory, File: p.File}) // strings and numbers cannot fail
	return string(text)
}

func decodePlace(recorded string) (p Place, ok bool) {
	ok = json.Unmarshal([]byte(recorded), &p) == nil
	return p, ok
}

// isSamePlace ignores what changes all the time, such as the free space.
func isSamePlace(a, b Place) bool {
	return a.Cluster == b.Cluster && a.UniqueTag == b.UniqueTag && slices.Equal(a.Tags, b.Tags)
}

func (p *Placer) rememberLocked(st *State) {
	if p.known == nil {
		p.known = make(map[string]Place)
	}
	if st.CaughtUp { // until then Members may be outdated
		maps.DeleteFunc(p.known, func(server string, _ Place) bool { return !slices.Contains(st.Members, server) })
	}
	for _, server := range st.Members {
		if _, heard := p.known[server]; !heard {
			if place, ok := decodePlace(st.Memberships[server].Place); ok {
				p.known[server] = place
			}
		}
	}
	for _, peer := range st.Present {
		peer.Place.Obstacles = nil
		p.known[peer.Server] = peer.Place
	}
}

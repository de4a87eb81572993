package cluster

import (
	"slices"
	"time"
)

// Member is what a server with streams tells the others of itself, each second.
type Member struct {
	Server string `json:"server"`
	// Size is how many servers with streams it expects in the system.
	Size int `json:"size"`
	// Counted is set if nobody has said that, and it may change.
	Counted bool `json:"counted,omitempty"`
	// List is the list of streams that it has, "" for none. Usable lists have a majority of
	// all servers.
	List   string `json:"list,omitempty"`
	Usable bool   `json:"usable,omitempty"`
	// Members is how many servers keep it.
	Members int `json:"members,omitempty"`
	// Leaderless is set while it knows of nobody who leads that list.
	Leaderless bool `json:"leaderless,omitempty"`
	// Founder is the server that it would have begin a list.
	Founder string `json:"founder,omitempty"`
	// Leaving is set when it ends in good order.
	Leaving bool `json:"leaving,omitempty"`
	// Compares is set if its copies can be compared: versions before 70eb4b4 do not understand that.
	Compares bool `json:"compares,omitempty"`
	// Level is how much its groups understand.
	Level int `json:"level,omitempty"`
	// Place is what is to be known of it for placing streams.
	Place Place `json:"place"`
	// Heard is when this server heard it last.
	Heard time.Time `json:"-"`
}

// level is that of this version. From 1 on groups understand members that may have forgotten something when
// they lost power, and leaders that ask whether they still lead.
const level = 1

// Place is what a server has for streams.
type Place struct {
	Cluster   string   `json:"cluster,omitempty"`
	Tags      []string `json:"tags,omitempty"`
	UniqueTag string   `json:"unique_tag,omitempty"`
	Memory    int64    `json:"memory"` // bytes that streams may still reserve
	File      int64    `json:"file"`
	Streams   int      `json:"streams"`
	Led       int      `json:"led"` // of those with several copies
	// Waiting is how many copies of a former cluster's streams it has that are not served yet.
	Waiting int `json:"waiting,omitempty"`
	// Full is set if it has more groups than max_ha_assets allows.
	Full bool `json:"full,omitempty"`
	// Draining is set in lame duck mode: it is given no copies, and nothing to lead.
	Draining bool `json:"draining,omitempty"`
}

// silence is how long a server may say nothing until it counts as gone.
const silence = 3500 * time.Millisecond

// maxMembers bounds the servers that are remembered.
const maxMembers = 1000

// members are the other servers with streams that were heard, by name.
type members map[string]*Member

// noteMember notes what a server has said.
func (m members) noteMember(x *Member, now time.Time) {
	if m[x.Server] == nil && len(m) >= maxMembers {
		return
	}
	m[x.Server] = new(*x)
	m[x.Server].Heard = now
}

// present returns those that are there, sorted by name.
func (m members) present(now time.Time) []*Member {
	var list []*Member
	for _, h := range m {
		if !h.Leaving && now.Sub(h.Heard) < silence {
			list = append(list, h)
		}
	}
	slices.SortFunc(list, func(a, b *Member) int {
		if a.Server < b.Server {
			return -1
		}
		return 1
	})
	return list
}

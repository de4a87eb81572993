package livepage

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// snapshot is what the latest poll knows, for the handlers of lookups. It is immutable.
type snapshot struct {
	servers      []knownServer
	outside      []string          // the leafnode servers that the system account does not reach
	accountNames map[string]string // by the accounts' IDs
	streams      []StreamView
	numLeftOut   int64 // dropped messages that have no record
}

// knownServer is a server that has responded to a poll.
type knownServer struct {
	serverIdentity
	isSilent   bool
	lacksDropz bool // it has had time to respond to DROPZ, and has not: it is a nats-server
}

// takeSnapshot copies the servers, accounts and streams of the poll that has produced v. The handlers of lookups read
// the copy, so they need no lock on k.
func (k *systemState) takeSnapshot(v *View) *snapshot {
	now := &snapshot{accountNames: make(map[string]string), streams: v.Streams}
	for _, s := range k.servers {
		// A response to DROPZ may arrive just after the others, so its absence counts only from the second poll.
		lacksDropz := s.dropz.at.IsZero() && s.lastHeard.Sub(s.firstHeard) > defaultInterval/2
		now.servers = append(now.servers, knownServer{s.serverIdentity, s.silence > 0, lacksDropz})
		for _, a := range s.jsz.latest.Accounts {
			now.accountNames[a.ID] = a.Name
		}
		for _, a := range s.dropz.latest.Accounts {
			now.accountNames[a.ID] = a.Account
			now.numLeftOut += a.LeftOut.Total()
		}
	}
	for _, s := range v.Servers {
		if s.Outside {
			now.outside = append(now.outside, s.Name)
		}
	}
	return now
}

// latestSnapshot returns an empty snapshot if the page has not been open lately.
func (h *viewBroadcaster) latestSnapshot() *snapshot {
	if kept := h.collected.Load(); kept != nil {
		if now := kept.state.snapshot.Load(); now != nil {
			return now
		}
	}
	return &snapshot{}
}

// accountName returns the name by which the page shows an account. The history lists drops without an account under "".
func (now *snapshot) accountName(id string) string {
	return tracepage.SanitizeText(cmp.Or(now.accountNames[id], id))
}

// findStream returns the stream of n, or nil if the page does not list it.
func (now *snapshot) findStream(n consumerName) *StreamView {
	i := slices.IndexFunc(now.streams, func(s StreamView) bool {
		return s.id.account == n.account && s.id.stream == n.stream && (n.system == "" || n.system == s.id.system)
	})
	if i < 0 {
		return nil
	}
	return &now.streams[i]
}

// locate returns n with the system that holds its stream, for a name that the server s has reported. That is the
// server's own system if it has such a stream. Otherwise the server has only forwarded a message, and the system is
// left open.
func (now *snapshot) locate(n consumerName, s *serverIdentity) consumerName {
	n.system = s.clusterOrServerName()
	if now.findStream(n) == nil {
		n.system = ""
	}
	return n
}

package history

// The records of a message or an account may be on any server that a client of it has used. So a server tells the
// others of erasures and purges: when they happen, and again when a route or gateway connects, for a server that has
// been away. A leafnode is a system of its own, with its own accounts, and is neither told nor believed. [I-35] [I-46]

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// itemsPerNotice is how many erasures or purges a notice has, unless the link's max_payload is too small for that.
const itemsPerNotice = 256

// notice tells another server what to forget.
type notice struct {
	Erasures []drops.Erasure `json:"erasures,omitempty"`
	Purges   []drops.Purge   `json:"purges,omitempty"`
}

// EraseMessage implements core.DropFinder.
func (f *Finder) EraseMessage(e drops.Erasure) {
	f.applyNotice(notice{Erasures: []drops.Erasure{e}}, nil)
}

// PurgeAccount implements core.DropFinder.
func (f *Finder) PurgeAccount(account string, at time.Time) {
	f.applyNotice(notice{Purges: []drops.Purge{{Account: account, Time: at}}}, nil)
}

// ServeHistoryNotice implements core.DropFinder.
func (f *Finder) ServeHistoryNotice(c *core.Conn, body []byte) {
	var n notice
	if !c.Kind().IsLeafnode() && json.Unmarshal(body, &n) == nil {
		f.applyNotice(n, c)
	}
}

// applyNotice forgets what n names, and passes on what was new. from is nil if n is this server's own. As with
// messages, the first server of a cluster tells the others, and the first cluster tells the other clusters.
func (f *Finder) applyNotice(n notice, from *core.Conn) {
	n.Erasures = f.server.Broker.History().Erase(n.Erasures...)
	n.Purges = slices.DeleteFunc(n.Purges, func(p drops.Purge) bool { return !f.server.Broker.History().RememberPurge(p) })
	for _, p := range n.Purges {
		f.server.Broker.EndHistory(p.Account, p.Time)
	}
	if len(n.Erasures)+len(n.Purges) > 0 {
		f.server.SweepFlows()
	}
	if from != nil && from.Kind().IsRoute() {
		return
	}
	links, _ := f.server.Routes()
	if from == nil {
		gateways, _ := f.server.Gateways()
		links = append(links, gateways...)
	}
	for _, c := range links {
		n.send(c)
	}
}

// LinkOpened implements core.DropFinder.
func (f *Finder) LinkOpened(c *core.Conn) {
	if c.Kind().IsLeafnode() {
		return
	}
	f.server.Broker.Go("tell erasures", func() {
		var n notice
		n.Erasures, _ = f.server.Broker.History().ListErasures(0)
		n.Purges = f.server.Broker.History().ListPurges()
		n.send(c)
	})
}

// send sends n over a link, in as many parts as it takes.
func (n notice) send(c *core.Conn) {
	sendInParts(c, n.Erasures, func(part []drops.Erasure) notice { return notice{Erasures: part} })
	sendInParts(c, n.Purges, func(part []drops.Purge) notice { return notice{Purges: part} })
}

func sendInParts[T any](c *core.Conn, list []T, wrap func([]T) notice) {
	if !c.PeerIsMidge() {
		return
	}
	send := func(part []T) bool { return c.SendHistoryNotice(encode(wrap(part))) }
	for part := range slices.Chunk(list, itemsPerNotice) {
		if send(part) {
			continue
		}
		for single := range slices.Chunk(part, 1) {
			send(single)
		}
	}
}

package cluster

import (
	"fmt"
	"maps"
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// A server is identified by its disk, but assignments refer to servers by name. So a known disk under a new
// name is a rename, and the assignments are updated. A rename to the name of another member is refused: the
// assignments of the two could no longer be told apart. [JC-37]

// findDisk returns the record of the name that a disk has now, the zero value if there is none.
func (ms Memberships) findDisk(disk uint64) meta.Membership {
	for _, r := range ms {
		if r.Disk == disk && r.RenamedTo == "" {
			return r
		}
	}
	return meta.Membership{}
}

// findChanges returns the records that have to be written, given the present servers. A new disk ends the
// removal of a name. A removed disk stays removed.
func (ms Memberships) findChanges(present Memberships) (records []meta.Membership) {
	for _, server := range slices.Sorted(maps.Keys(present)) {
		now, old := present[server], ms[server]
		if now.Disk == 0 || ms.checkName(server, now.Disk, false) != nil {
			continue
		}
		if now.Removed = ms.findDisk(now.Disk).Removed; now != old {
			records = append(records, now)
		}
		if old.Removed && old.Disk != now.Disk && !present.hasDisk(old.Disk) { // keep the removal under a name that no server can have
			records = append(records, meta.Membership{Server: fmt.Sprintf("%s (disk %x)", server, old.Disk), Disk: old.Disk, Removed: true})
		}
		for _, r := range ms {
			if present[r.Server].Disk == 0 && r.Disk == now.Disk && r.RenamedTo != server {
				records = append(records, meta.Membership{Server: r.Server, Disk: now.Disk, RenamedTo: server})
			}
		}
	}
	return records
}

func (ms Memberships) hasDisk(disk uint64) bool { return ms.findDisk(disk).Server != "" }

// checkName returns an error if the disk is a member under another name, and server is the name of a different
// member. assigned means that streams are assigned to that name; then a former member counts too.
func (ms Memberships) checkName(server string, disk uint64, assigned bool) error {
	own, other := ms.findDisk(disk), ms[server]
	if own.Server == "" || other.Server == "" || other.Disk == disk || !assigned && (other.Removed || other.RenamedTo != "") {
		return nil
	}
	return fmt.Errorf("this is the store of server %q, and %q is the name of another member of the cluster: set server_name back, or to a name that no member has", own.Server, server)
}

// checkOwnName is checkName for this server.
func (node *Node) checkOwnName(assigned bool) error {
	disk, _ := node.driver.host.DiskOf(node.opt.Server)
	return node.memberships.checkName(node.opt.Server, disk, assigned)
}

// HadName reports whether server is a former name of this server.
func (node *Node) HadName(server string) (yes bool) {
	_ = node.driver.call(func() { // fails only at a shutdown
		disk, _ := node.driver.host.DiskOf(node.opt.Server)
		yes = server != node.opt.Server && node.memberships[server].Disk == disk
	})
	return yes
}

// isAssigned reports whether a stream is assigned to a server.
func (node *Node) isAssigned(server string) (yes bool) {
	if node.meta != nil {
		node.meta.Each(func(_ meta.Key, st *meta.Record) { yes = yes || slices.Contains(st.Members, server) })
	}
	return yes
}

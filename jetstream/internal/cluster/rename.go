package cluster

import (
	"fmt"
	"maps"
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// A server is identified by its disk, but assignments refer to servers by name. So when a known disk appears under a
// new name, the server has been renamed, and its assignments are updated. A rename to the name of another member is
// refused, because the assignments of the two servers could no longer be told apart. [JC-37]

// findByDiskID returns the membership record for a disk ID, ignoring the records of the server's former names. It
// returns the zero value if there is none.
func (ms Memberships) findByDiskID(disk uint64) meta.Membership {
	for _, r := range ms {
		if r.Disk == disk && r.RenamedTo == "" {
			return r
		}
	}
	return meta.Membership{}
}

// findRecordsToUpdate compares the stored memberships with the present servers, and returns the records that need to be
// written. Removal from the cluster applies to a disk, not to a name. A removed server is admitted again with a new
// disk, but a removed disk stays removed under any name.
func (ms Memberships) findRecordsToUpdate(present Memberships) (records []meta.Membership) {
	for _, server := range slices.Sorted(maps.Keys(present)) {
		now, old := present[server], ms[server]
		if now.Disk == 0 || ms.checkNameConflict(server, now.Disk, false) != nil {
			continue
		}
		now.Removed = ms.findByDiskID(now.Disk).Removed
		if now != old {
			records = append(records, now)
		}
		// A new disk has taken the name of a removed server. Keep the old disk's removal on record, under a name that
		// no server can have.
		if old.Removed && old.Disk != now.Disk && !present.hasDiskID(old.Disk) {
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

func (ms Memberships) hasDiskID(disk uint64) bool { return ms.findByDiskID(disk).Server != "" }

// checkNameConflict returns an error if a member has been renamed to another member's name. The disk argument
// identifies the member, and server is its new name. hasStreams tells whether streams are still assigned to that name.
// If none are, the name of a removed or renamed member may be reused.
func (ms Memberships) checkNameConflict(server string, disk uint64, hasStreams bool) error {
	own, other := ms.findByDiskID(disk), ms[server]
	mayReuseName := !hasStreams && (other.Removed || other.RenamedTo != "")
	areTwoMembers := own.Server != "" && other.Server != "" && other.Disk != disk
	if !areTwoMembers || mayReuseName {
		return nil
	}
	return fmt.Errorf("this is the store of server %q, and %q is the name of another member of the cluster: set server_name back, "+
		"or to a name that no member has", own.Server, server)
}

// checkOwnNameConflict returns an error if this server has been renamed to the name of another member. hasStreams tells
// whether streams are assigned to that name.
func (node *Node) checkOwnNameConflict(hasStreams bool) error {
	disk, _ := node.driver.host.DiskIDOf(node.opt.Server)
	return node.memberships.checkNameConflict(node.opt.Server, disk, hasStreams)
}

// IsFormerName reports whether the given name is a former name of this server.
func (node *Node) IsFormerName(server string) (yes bool) {
	_ = node.driver.call(func() { // fails only during shutdown
		disk, _ := node.driver.host.DiskIDOf(node.opt.Server)
		yes = server != node.opt.Server && node.memberships[server].Disk == disk
	})
	return yes
}

// hasAssignedStreams reports whether any stream is assigned to the named server.
func (node *Node) hasAssignedStreams(server string) (yes bool) {
	if node.meta != nil {
		node.meta.Each(func(_ meta.Key, st *meta.Record) { yes = yes || slices.Contains(st.Members, server) })
	}
	return yes
}

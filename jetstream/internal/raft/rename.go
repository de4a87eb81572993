package raft

// A member is identified by its disk, which holds its log and its vote. The checks in peer.go ensure that only one
// process at a time is accepted for each disk. The server's name is only an address. So a server that restarts under
// another name stays the same member, and each host corrects the name on its own, without a log entry.

// DiskIDOf returns the ID of a server's current disk, and whether the server can be reached.
func (h *Host) DiskIDOf(server string) (disk uint64, ok bool) { return h.diskIDOf(server) }

// AddPeer starts exchanging heartbeats with another server. The heartbeats carry the server's disk ID, which reveals
// whether it is an existing member under a new name.
func (h *Host) AddPeer(server string) { h.peer(server) }

// SetServerNameForDisk records the current name of the server that has the given disk. The groups use that name from
// the next tick on. The name is replaced if a differently named server later reports the same disk ID.
//
// The logs keep only the name under which a member was added. So after a restart, only this call can tell the host that
// an offline or lost member was renamed.
func (h *Host) SetServerNameForDisk(disk uint64, server string) {
	if h.namesByDisk[disk] != server {
		h.namesByDisk[disk], h.namesChanged = server, true
	}
}

// findRecordedDisk returns the disk that SetServerNameForDisk has recorded for a server, or 0 unless there is just one.
func (h *Host) findRecordedDisk(server string) (found uint64) {
	for disk, name := range h.namesByDisk {
		if name != server {
			continue
		}
		if found != 0 {
			return 0
		}
		found = disk
	}
	return found
}

// applyRename is called when a peer first reports a disk ID. If that disk was known under another server name,
// applyRename updates the name in all groups.
func (h *Host) applyRename(p *peer) {
	for _, former := range h.peers {
		if former != p && former.disk == p.disk {
			former.disk, former.unreachable = 0, true
		}
	}
	h.namesByDisk[p.disk] = p.name
	h.renameMembers()
}

// renameMembers updates the names of the members of all groups.
func (h *Host) renameMembers() {
	h.namesChanged = false
	for _, g := range h.groups {
		if h.updateServerNames(&g.members) {
			g.unquiesce()
		}
	}
}

// updateServerNames sets each member's server name to the latest name known for its disk, and reports whether any name
// has changed.
func (h *Host) updateServerNames(m *members) (changed bool) {
	for i := range m.list {
		x := &m.list[i]
		if name := h.serverNameForDisk(x.Disk); name != "" && name != x.Server {
			x.Server, changed = name, true
		}
	}
	return changed
}

// serverNameForDisk returns the name of the server that has the given disk or had it last, or "" if no such server is
// known.
func (h *Host) serverNameForDisk(disk uint64) string {
	if disk == h.self.disk {
		return h.opt.Server
	}
	for _, p := range h.peers {
		if p.disk == disk && disk != 0 {
			return p.name
		}
	}
	return h.namesByDisk[disk]
}

package meta

import (
	"encoding/base64"
	"time"
)

// Membership is the meta group's record of a server name. [JC-37]
type Membership struct {
	Server string `json:"server"`
	// Disk identifies the journal that the server used most recently. A replacement server has the old name but a new
	// Disk, whereas a renamed server has a new name but the old Disk.
	Disk uint64 `json:"disk"`
	// Removed is set if an operator has removed the server with this name and Disk from the cluster.
	Removed bool `json:"removed,omitempty"`
	// RenamedTo is the new name of the server that uses this Disk, or "" if the server has not been renamed.
	RenamedTo string `json:"renamed_to,omitempty"`
	// Place holds the server's cluster, tags and limits as JSON, so that replicas can be assigned to the server while
	// it is offline.
	Place string `json:"place,omitempty"`
}

// A Membership is stored in the form of a stream's tombstone, under a name that no real stream can have.
const (
	membershipAccount = "$SERVERS" // the pseudo account under which Memberships are stored
	membershipPrefix  = "server/"  // precedes the server name; real stream names contain no slash
)

// neverExpires is the deletion time in the tombstone of a Membership. It lies far in the future, because tombstones
// are dropped tombstoneLifetime after their deletion time.
var neverExpires = time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC)

// PutMembership adds or replaces the record of a server. Only the leader may call it.
func (sm *StateMachine) PutMembership(m Membership) error {
	k := Key{membershipAccount, membershipPrefix + base64.RawURLEncoding.EncodeToString([]byte(m.Server))}
	return sm.Put(k, &Record{ID: k.Stream, Deleted: neverExpires, Membership: &m})
}

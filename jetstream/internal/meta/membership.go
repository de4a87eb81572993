package meta

import (
	"encoding/base64"
	"time"
)

// Membership is the meta group's record of a server name. [JC-37]
type Membership struct {
	Server string `json:"server"`
	// Disk identifies the journal that the server had last. It distinguishes a replacement from the server
	// that was removed, and a renamed server from a new one.
	Disk uint64 `json:"disk"`
	// Removed is set if an operator has removed the server with that disk.
	Removed bool `json:"removed,omitempty"`
	// RenamedTo is the name under which the disk is in use now, "" if it has not changed.
	RenamedTo string `json:"renamed_to,omitempty"`
	// Place is the server's cluster, tags and limits as JSON, for assigning replicas to it while it is
	// offline.
	Place string `json:"place,omitempty"`
}

// A membership is stored as the tombstone of a stream that cannot exist, so that earlier versions
// replicate it and otherwise ignore it.
const (
	membershipAccount = "$SERVERS"
	membershipPrefix  = "server/" // stream names have no slash
)

// neverExpires is the deletion time of such a tombstone. The others are dropped after deletedAge.
var neverExpires = time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC)

// PutMembership adds or replaces the record of a server. Only the leader may call it.
func (sm *StateMachine) PutMembership(m Membership) error {
	k := Key{membershipAccount, membershipPrefix + base64.RawURLEncoding.EncodeToString([]byte(m.Server))}
	return sm.Put(k, &Record{ID: k.Stream, Deleted: neverExpires, Membership: &m})
}

package meta

import "encoding/json"

// requestsKey is the key of the records of the API requests that the meta leaders have executed. Like a Membership,
// they are stored in the form of a tombstone.
var requestsKey = Key{membershipAccount, "api/requests"}

// Requests returns the text of the last call of PutRequests on any leader, or nil. On the leader it may be uncommitted.
func (sm *StateMachine) Requests() json.RawMessage {
	if rec := sm.records[requestsKey]; rec != nil {
		return rec.Requests
	}
	return nil
}

// PutRequests replaces the records of API requests. Only the leader may call it.
func (sm *StateMachine) PutRequests(text json.RawMessage) error {
	return sm.Put(requestsKey, &Record{ID: requestsKey.Stream, Deleted: neverExpires, Requests: text})
}

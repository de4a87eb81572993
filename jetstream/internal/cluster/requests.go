package cluster

import (
	"encoding/json"

	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
)

// RecordRequest commits the record of an API request in the meta group, and returns the verdict of the earlier records,
// with the result of a request that is done. This server must be the meta leader. [JC-23]
func (node *Node) RecordRequest(rec proxy.Record) (verdict proxy.Verdict, result uint64, err error) {
	type outcome struct {
		verdict proxy.Verdict
		result  uint64
	}
	checked := make(chan outcome, 1)
	err = node.CommitMetaChange(func(sm *meta.StateMachine) error {
		var records []proxy.Record
		if text := sm.Requests(); text != nil {
			if err := json.Unmarshal(text, &records); err != nil {
				return err
			}
		}
		var sessions proxy.Sessions
		sessions.Add(records...)
		var o outcome
		o.verdict, o.result = sessions.Check(rec.Ticket)
		if o.verdict < proxy.Done {
			sessions.Add(rec)
		}
		text, err := json.Marshal(sessions.Records())
		if err != nil {
			return err
		}
		select {
		case checked <- o:
		default:
		}
		// Write the records even if they are unchanged, because the verdict may rest on an entry that is not committed
		// yet.
		return sm.PutRequests(text)
	})
	if err != nil {
		return verdict, 0, err
	}
	o := <-checked
	return o.verdict, o.result, nil
}

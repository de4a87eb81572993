package jetstream

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// purgeAccount handles ACCOUNT.PURGE. The account need not exist any more. In a cluster the request only deletes the
// assignments, and each server removes its own files when it reconciles those deletions. [JC-63]
func purgeAccount(r *request, resp *api.AccountPurgeResponse) (err *api.Error) {
	name := r.tokens[2]
	var deleted int
	var failed error
	if r.engine.clustered() {
		deleted, err = r.engine.unassignAllStreams(name)
	} else {
		deleted, failed = r.engine.catalogs.PurgeAccount(name)
		if failed != nil {
			err = api.ErrStreamDelete.With(failed)
		}
	}
	if err == nil {
		r.engine.broker.PurgeHistories(name, time.Now())
	}
	if err == nil && deleted == 0 && r.engine.findAccount(name) == nil {
		err = api.ErrNoAccount
	}
	resp.Initiated = err == nil
	return err
}

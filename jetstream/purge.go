package jetstream

import (
	"errors"
	"path"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// purgeAccount handles ACCOUNT.PURGE. The account need not exist any more. In a cluster the request only deletes the
// assignments, and each server removes its own files when it reconciles those deletions. [JC-63]
func purgeAccount(r *request, resp *api.AccountPurgeResponse) (err *api.Error) {
	name, deleted := r.tokens[2], 0
	if r.engine.clustered() {
		deleted, err = r.engine.unassignAllStreams(name)
	} else if n, failed := r.engine.purgeLocalStreams(name); failed != nil {
		err = api.ErrStreamDelete.With(failed)
	} else if remains, failed := r.engine.purgeQuarantinedDirs(name); failed != nil {
		err = api.ErrStreamDelete.With(failed)
	} else {
		deleted = n + remains
	}
	if err == nil && deleted == 0 && r.engine.findAccount(name) == nil {
		err = api.ErrNoAccount
	}
	resp.Initiated = err == nil
	return err
}

// purgeLocalStreams deletes the streams of an account on a standalone server, and returns how many there were.
func (e *Engine) purgeLocalStreams(account string) (deleted int, err error) {
	for _, s := range layout.ListStoredStreams(e.opts.FS, e.dir(), account) {
		done, err := e.discardStoredStream(account, &s)
		if err != nil {
			return deleted, err
		}
		if !done {
			// The account has JetStream enabled, so its streams are deleted below.
			break
		}
		deleted++
	}
	acc := e.account(account)
	if acc == nil {
		return deleted, nil
	}
	acc.changeMu.Lock()
	defer acc.changeMu.Unlock()
	for _, s := range acc.sortedStreams() {
		err = errors.Join(err, acc.removeStream(s))
		deleted++
	}
	for _, s := range layout.ListStoredStreams(e.opts.FS, e.dir(), account) {
		if name := path.Base(s.Dir); acc.offlineReason(name) != "" {
			failed := acc.discardStream(&stream.Stream{Dir: s.Dir})
			if err = errors.Join(err, failed); failed == nil {
				acc.clearOffline(name)
			}
			deleted++
		}
	}
	return deleted, err
}

// discardStoredStream removes the files of a stream whose account has no JetStream on this server. After the account's last
// stream it also removes the account's directory. If the account does have JetStream, the stream may be open, so
// discardStoredStream does nothing and returns false.
func (e *Engine) discardStoredStream(account string, s *layout.StoredStream) (done bool, err error) {
	e.enableMu.Lock()
	defer e.enableMu.Unlock()
	if e.account(account) != nil || !e.isStarted() {
		return false, nil
	}
	if now, ok := layout.ReadStoredStream(e.opts.FS, s.Dir, account); !ok || now != *s {
		// The directory has changed since the caller read it, so the account has been used in the meantime. Leave the
		// directory alone.
		return true, nil
	}
	e.removeGroupLog(s.Group)
	if err := layout.DiscardStream(e.opts.FS, s.Dir); errors.Is(err, layout.ErrOtherFiles) {
		e.log.Warnf("JetStream account %q: %v and is left alone", account, err)
	} else if err != nil {
		return false, err
	}
	_ = e.opts.FS.Remove(path.Dir(s.Dir)) // fails if the account's directory is not empty
	return true, nil
}

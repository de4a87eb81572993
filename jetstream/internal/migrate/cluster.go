package migrate

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A server that belonged to a cluster has replicas of streams that others have too, and perhaps of streams
// that were deleted while it was offline. Which replica counts is decided when the servers are together again
// (see Regrouper). This file records what that needs: the position of each replica, and which streams the
// cluster had.

// natsMeta is the state of a nats-server cluster's meta group, as one of its servers had it.
type natsMeta struct {
	// Term and Index are the position of its log, which orders the states of different servers.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	// Servers is the size of the meta group.
	Servers int `json:"servers"`
	// IDs are midge's ids of the streams and of their consumers.
	IDs []string `json:"ids"`
}

// natsMetaName is the file with the natsMeta, beside the records of imported streams.
const natsMetaName = "list"

// readNATSMeta returns the natsMeta that was migrated into a server's directory, nil if there is none.
func readNATSMeta(disk vfs.FS, dir string) (*natsMeta, error) {
	m, err := metafile.Read(disk, path.Join(dir, importedDir), natsMetaName)
	if errors.Is(err, vfs.ErrNotExist) {
		return nil, nil
	}
	l := new(natsMeta)
	if err == nil {
		err = json.Unmarshal(m.Data, l)
	}
	return l, err
}

// openCluster finds out whether the server belonged to a cluster, and if so saves its natsMeta.
func (imp *importer) openCluster(root fs.FS) error {
	var err error
	if imp.cluster, err = natsstore.OpenCluster(root, imp.keys); err != nil {
		return err
	}
	if imp.cluster == nil || imp.DryRun {
		return nil
	}
	c := imp.cluster
	l := &natsMeta{Term: c.Term, Index: c.Index, Servers: c.Servers}
	if old, err := readNATSMeta(imp.FS, imp.Dir); err == nil && old != nil && old.Term == l.Term && old.Index == l.Index {
		return nil
	}
	for ref, a := range c.Streams {
		l.IDs = append(l.IDs, layout.Identity(ref.Account, ref.Name, a.Created))
		for name, x := range a.Consumers {
			l.IDs = append(l.IDs, consumerID(ref, name, x.Created))
		}
	}
	slices.Sort(l.IDs)
	text, err := json.Marshal(l)
	if err == nil {
		err = metafile.Write(imp.FS, path.Join(imp.Dir, importedDir), natsMetaName, text)
	}
	return err
}

// settleWaiting handles a replica that was migrated earlier and waits for those of other servers. It reports
// whether the stream must be migrated again: because the replica is unused and the original has changed, or
// because it is to be served alone and is missing.
func (imp *importer) settleWaiting(ref natsstore.Ref, changed bool) (renew bool, err error) {
	alone := slices.Contains(imp.Alone, ref.Name)
	dir, there, err := imp.findPlace(ref)
	if err != nil || !there {
		return alone, err
	}
	meta, _, err := layout.ReadPlaced(imp.FS, dir)
	if err != nil || meta.Migrated == nil || imp.DryRun || !alone && !changed {
		return false, err
	}
	if changed {
		delete(imp.present, ref.Account) // and is read again
		if err := metafile.Rename(imp.FS, dir, layout.StreamFile, layout.DeletedFile); err != nil {
			return false, err
		}
		return true, layout.Clear(imp.FS, dir, layout.DeletedFile, importingName)
	}
	meta.Migrated = nil
	text, err := json.Marshal(meta)
	if err == nil {
		err = metafile.Write(imp.FS, dir, layout.StreamFile, text)
	}
	return false, err
}

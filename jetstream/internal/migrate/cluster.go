package migrate

import (
	"encoding/json"
	"errors"
	"io/fs"
	"slices"

	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A server that belonged to a nats-server cluster holds replicas of streams that other servers hold too. Some of these
// streams may have been deleted while the server was offline. Once the servers have formed a cluster again, they choose
// for each stream the replica to continue from (see ClusterMigrator). The code in this file saves the information
// needed for that choice: the log position of each replica, and which streams the cluster had.

// natsMeta is the state of a nats-server cluster's meta group, as stored on one of its servers.
type natsMeta struct {
	// Term and Index identify the newest entry of the meta log. They determine which server has the newest state.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	// GroupSize is the size of the meta group.
	GroupSize int `json:"servers"`
	// IDs is the sorted list of the IDs that midge derives for the cluster's streams and consumers.
	IDs []string `json:"ids"`
}

// natsMetaName is the name of the file that stores the natsMeta, in the directory of the import records.
const natsMetaName = "list"

// readNATSMeta reads the natsMeta that the migration has saved in the store directory dir. It returns nil if there is
// none.
func readNATSMeta(disk vfs.FS, storeDir string) (*natsMeta, error) {
	dir, err := layout.FindPart(disk, storeDir, layout.ImportedPart)
	if err != nil {
		return nil, err
	}
	m, err := metafile.Read(disk, dir, natsMetaName)
	if errors.Is(err, vfs.ErrNotExist) {
		return nil, nil
	}
	l := new(natsMeta)
	if err == nil {
		err = json.Unmarshal(m.Data, l)
	}
	return l, err
}

// importNATSClusterMeta finds out whether the server belonged to a cluster, and if so saves its natsMeta.
func (imp *importer) importNATSClusterMeta(root fs.FS) error {
	var err error
	imp.cluster, err = natsstore.OpenCluster(root, imp.keys)
	if err != nil {
		return err
	}
	if imp.cluster == nil || imp.DryRun {
		return nil
	}
	c := imp.cluster
	l := &natsMeta{Term: c.Term, Index: c.Index, GroupSize: c.Servers}
	old, readErr := readNATSMeta(imp.FS, imp.Dir)
	isSaved := readErr == nil && old != nil
	if isSaved && old.Term == l.Term && old.Index == l.Index {
		return nil
	}
	for ref, a := range c.Streams {
		l.IDs = append(l.IDs, layout.StreamID(ref.Account, ref.Name, a.Created))
		for name, x := range a.Consumers {
			l.IDs = append(l.IDs, consumerID(ref, name, x.Created))
		}
	}
	slices.Sort(l.IDs)
	text, err := json.Marshal(l)
	if err == nil {
		err = imp.writeRecord(natsMetaName, text)
	}
	return err
}

// recheckMigratedReplica handles a stream that an earlier run has migrated. The migrated replica may still be waiting
// for the replicas of other servers. If nats-server's files have changed since that run, the waiting replica is
// removed. If they are unchanged and Options.Alone names the stream, the replica stops waiting.
//
// It reports whether the stream must be migrated again. That is the case if the replica was just removed, or if
// Options.Alone names the stream and this server has no replica.
func (imp *importer) recheckMigratedReplica(ref natsstore.Ref, changed bool) (renew bool, err error) {
	alone := slices.Contains(imp.Alone, ref.Name)
	dir, there, err := imp.findStreamDir(ref)
	if err != nil || !there {
		return alone, err
	}
	meta, _, err := layout.ReadStreamFile(imp.FS, dir)
	if err != nil {
		return false, err
	}
	keepsWaiting := !alone && !changed
	if meta.Migrated == nil || imp.DryRun || keepsWaiting {
		return false, nil
	}
	if changed {
		// Drop the cached configurations, which include the replica that is removed here.
		delete(imp.configsByAccount, ref.Account)
		if err := metafile.Rename(imp.FS, dir, layout.StreamFile, layout.DeletedFile); err != nil {
			return false, err
		}
		return true, layout.ClearStreamDir(imp.FS, dir, layout.DeletedFile, checkpointFile)
	}
	meta.Migrated = nil
	text, err := json.Marshal(meta)
	if err == nil {
		err = metafile.Write(imp.FS, dir, layout.StreamFile, text)
	}
	return false, err
}

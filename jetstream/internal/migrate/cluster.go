package migrate

import (
	"encoding/json"
	"errors"
	"io/fs"
	"slices"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/natsstore"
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

// recheckMigratedReplica applies Options.Alone to a stream that an earlier run has migrated: a replica that still waits
// for those of other servers stops waiting. It reports whether the stream must be migrated again, because this server
// has no replica.
func (imp *importer) recheckMigratedReplica(ref natsstore.Ref) (renew bool, err error) {
	if !slices.Contains(imp.Alone, ref.Name) {
		return false, nil
	}
	dir, there, err := imp.findStreamDir(ref)
	if err != nil || !there {
		return true, err
	}
	meta, _, err := layout.ReadStreamFile(imp.FS, dir)
	if err != nil || meta.Migrated == nil || imp.DryRun {
		return false, err
	}
	meta.Migrated = nil
	return false, layout.WriteStreamFile(imp.FS, dir, meta)
}

package jetstream

import (
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ImportOptions configures Import.
type ImportOptions = migrate.Options

// ImportResult is the outcome of Import for one stream.
type ImportResult = migrate.Result

// Import migrates the streams that a nats-server has stored in a store directory. No server may use the
// directory meanwhile. The original files are only read.
func Import(o ImportOptions) ([]ImportResult, error) { return migrate.Import(o) }

// IsMigrated reports whether midge has migrated the nats-server stream that ref identifies. The dir argument is the
// nats-server's store directory.
func IsMigrated(disk vfs.FS, dir string, ref natsstore.Ref) bool {
	return migrate.IsMigrated(disk, dir, ref)
}

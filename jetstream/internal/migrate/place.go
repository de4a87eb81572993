package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// importRecord is saved for each migrated stream, so that the stream is not migrated a second time.
type importRecord struct {
	Account      string    `json:"account"`
	Stream       string    `json:"stream"`
	Time         time.Time `json:"time"`           // when the stream was migrated
	Copy         string    `json:"copy,omitempty"` // fingerprintCopy at that time; empty if unknown
	fingerprints           // of the original at that time
}

// accountDir returns the directory of midge's streams in the named account. It resolves the name in the same way as
// the server does.
func (imp *importer) accountDir(name string) string {
	dir := path.Join(imp.Dir, layout.AccountsDirName)
	// The error is ignored because the directory may not exist yet.
	names, _ := imp.FS.List(dir)
	return path.Join(dir, layout.AccountDir(names, name))
}

// findImportRecord returns the import record of a stream, or nil if there is none, and the name of the file for that
// record. Streams whose names differ only in case get separate records, even on a case-insensitive file system.
func (imp *importer) findImportRecord(ref natsstore.Ref) (rec *importRecord, name string, err error) {
	dir, err := layout.FindPart(imp.FS, imp.Dir, layout.ImportedPart)
	if err != nil {
		return nil, "", fmt.Errorf("its import record cannot be read: %w", err)
	}
	full := ref.Account + "/" + ref.Name
	for _, name = range []string{layout.FileName(full), layout.DistinctFileName(full)} {
		m, err := metafile.Read(imp.FS, dir, name)
		if errors.Is(err, vfs.ErrNotExist) {
			return nil, name, nil
		}
		rec = new(importRecord)
		if err == nil {
			err = json.Unmarshal(m.Data, rec)
		}
		if err != nil {
			return nil, name, fmt.Errorf("its import record cannot be read: %w", err)
		}
		if rec.Account == ref.Account && rec.Stream == ref.Name {
			return rec, name, nil
		}
	}
	return nil, name, fmt.Errorf("the import records for %s belong to other streams", full)
}

// IsMigrated reports whether midge has migrated the nats-server stream ref in the store directory dir.
func IsMigrated(disk vfs.FS, dir string, ref natsstore.Ref) bool {
	rec, _, err := (&importer{Options: Options{FS: disk, Dir: dir}}).findImportRecord(ref)
	return err == nil && rec != nil
}

// checkAlreadyMigrated reports whether an earlier run has migrated the stream as it is now, and if so updates r. It
// returns errStreamExists if midge has a different stream with that name.
func (imp *importer) checkAlreadyMigrated(root fs.FS, ref natsstore.Ref, r *Result) (bool, error) {
	rec, name, err := imp.findImportRecord(ref)
	if err != nil {
		return false, err
	}
	// An original without blocks is what an interrupted removal leaves.
	if rec != nil && r.original.hasChangedSince(rec.fingerprints) && natsstore.NewestBlock(root, ref) != "" {
		return false, imp.removeOutdatedCopy(ref, rec, name)
	}
	again := slices.Contains(imp.Again, ref.Name)
	if rec != nil && !again {
		if renew, err := imp.recheckMigratedReplica(ref); renew || err != nil {
			return false, err
		}
		r.Before = true
		return true, nil
	}
	target, taken, err := imp.findStreamDir(ref)
	if err != nil || !taken {
		return false, err
	}
	if _, err := metafile.Read(imp.FS, target, checkpointFile); err != nil || again {
		return false, errStreamExists
	}
	// The stream was migrated, but a crash occurred before its import record was written.
	r.Before = true
	return true, imp.saveImportRecord(ref, r.original, "")
}

// isRequestedAgain reports whether the operator has asked for a migration of a stream that this server no longer has.
func (imp *importer) isRequestedAgain(ref natsstore.Ref) bool {
	return slices.Contains(imp.Again, ref.Name) || slices.Contains(imp.Alone, ref.Name)
}

// findStreamDir returns the directory of midge's stream with the name in ref, and true. If there is no such stream, it
// returns an unused directory name and false.
func (imp *importer) findStreamDir(ref natsstore.Ref) (dir string, taken bool, err error) {
	parent := imp.accountDir(ref.Account)
	for i := range layout.MaxCandidates {
		name := layout.CandidateDirName(ref.Name, i)
		if slices.ContainsFunc(layout.NATSServerDirs, func(other string) bool { return strings.EqualFold(name, other) }) {
			continue
		}
		dir := path.Join(parent, name)
		if names, err := imp.FS.List(dir); errors.Is(err, vfs.ErrNotExist) || (err == nil && layout.IsEffectivelyEmpty(imp.FS, dir, names)) {
			return dir, false, nil
		}
		var meta layout.StreamMeta
		if m, err := metafile.Read(imp.FS, dir, layout.StreamFile); err == nil && json.Unmarshal(m.Data, &meta) == nil && meta.Name == ref.Name {
			return dir, true, nil
		}
	}
	return "", false, fmt.Errorf("no directory in %s is free for stream %s: other files have all its possible names", parent, ref.Name)
}

// saveImportRecord writes the import record that marks a stream as migrated.
func (imp *importer) saveImportRecord(ref natsstore.Ref, original fingerprints, copied string) error {
	if imp.DryRun {
		return nil
	}
	text, err := json.Marshal(&importRecord{ref.Account, ref.Name, time.Now().UTC(), copied, original})
	if err != nil {
		return err
	}
	_, name, err := imp.findImportRecord(ref)
	if err != nil {
		return err
	}
	return imp.writeRecord(name, text)
}

// writeRecord writes metadata among the import records.
func (imp *importer) writeRecord(name string, text []byte) error {
	dir, err := layout.FindPart(imp.FS, imp.Dir, layout.ImportedPart)
	if err != nil {
		return err
	}
	return metafile.Write(imp.FS, dir, name, text)
}

// checkSubjectOverlap returns an error if a subject in cfg overlaps a subject of an existing midge stream in the
// account.
func (imp *importer) checkSubjectOverlap(ref natsstore.Ref, cfg *api.StreamConfig) error {
	others, err := imp.loadStreamConfigs(ref.Account)
	if err != nil {
		return err
	}
	for _, other := range others {
		for _, a := range other.Subjects {
			for _, b := range cfg.Subjects {
				if subject.Overlaps(a, b) {
					return fmt.Errorf("midge's stream %q has its subject %q already", other.Name, a)
				}
			}
		}
	}
	return nil
}

// loadStreamConfigs returns the configurations of midge's streams in an account. The result is cached: with thousands
// of streams, rereading the configurations for each stream would take longer than copying the messages.
func (imp *importer) loadStreamConfigs(account string) ([]*api.StreamConfig, error) {
	if list, ok := imp.configsByAccount[account]; ok {
		return list, nil
	}
	dir := imp.accountDir(account)
	names, err := imp.FS.List(dir)
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return nil, err
	}
	var list []*api.StreamConfig
	for _, name := range names {
		if strings.HasPrefix(name, ".") || layout.IsQuarantined(name) {
			continue
		}
		if other, _, err := layout.ReadStreamFile(imp.FS, path.Join(dir, name)); err == nil {
			other.Config.Name = other.Name
			list = append(list, other.Config)
		}
	}
	imp.configsByAccount[account] = list
	return list, nil
}

// loadOtherStreamConfigs is loadStreamConfigs for the account of ref, without that stream.
func (imp *importer) loadOtherStreamConfigs(ref natsstore.Ref) ([]*api.StreamConfig, error) {
	list, err := imp.loadStreamConfigs(ref.Account)
	return slices.DeleteFunc(list, func(c *api.StreamConfig) bool { return c.Name == ref.Name }), err
}

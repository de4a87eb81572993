package layout

// Consumers that are created together share one metadata file, and so one sync. The file is ConsumersDir/shared.N.meta,
// a name that FileName never returns. It holds the consumers' records, one after the other:
//
//	name: length (uvarint), bytes | ConsumerMeta as JSON: length (uvarint), bytes
//
// A consumer stays in the file in which it was created. An update or a deletion replaces that file atomically, and the
// last deletion removes it. A shared file has no older generation, because that would bring deleted consumers back.

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const (
	sharedPrefix = "shared."

	// minSharedConsumers is the number of new consumers from which they share a file. Fewer get a file each, so that
	// damage to a file affects one consumer.
	minSharedConsumers = 4
	// maxSharedBytes is the size at which a shared file takes no further consumer. It bounds the cost of replacing the
	// file.
	maxSharedBytes = 64 << 10
)

// IsSharedFile reports whether the named metadata in ConsumersDir is a file that several consumers share.
func IsSharedFile(name string) bool { return strings.HasPrefix(name, sharedPrefix) }

// ConsumerFiles writes the metadata files in one stream's ConsumersDir. Its zero value is ready to use. It is not safe
// for concurrent use.
type ConsumerFiles struct {
	sharedFile map[string]string // the shared file of each consumer that is in one; nil until the directory has been read
	ownFiles   map[string]bool   // the names of the other files
	lastNumber uint64            // the highest N among the shared files
	isSynced   bool              // every removal or replacement of a file is known to be durable
}

// Write durably applies records, in order, to the files under streamDir. No record may be short-lived. After an error,
// any of them may have been applied.
func (f *ConsumerFiles) Write(fs vfs.FS, streamDir string, records []ConsumerRecord) (err error) {
	if len(records) == 0 {
		return nil
	}
	defer func() {
		if err != nil {
			f.Reset()
		}
	}()
	if err := f.load(fs, path.Join(streamDir, ConsumersDir)); err != nil {
		return err
	}
	var created, changed []ConsumerRecord
	for _, n := range keepLastRecords(records) {
		switch {
		case n.Text == nil, f.sharedFile[n.Name] != "":
			changed = append(changed, n)
		case !f.hasOwnFile(n.Name):
			created = append(created, n)
		default:
			if err := f.writeOwnFile(fs, streamDir, n); err != nil {
				return err
			}
		}
	}
	if err := f.change(fs, streamDir, changed); err != nil {
		return err
	}
	return f.create(fs, streamDir, created)
}

// change applies deletions, and updates of consumers in shared files, with one sync of the directory. The deletion of a
// consumer that has no file costs nothing.
func (f *ConsumerFiles) change(fs vfs.FS, streamDir string, records []ConsumerRecord) error {
	dir := path.Join(streamDir, ConsumersDir)
	unsynced := withoutDirSyncs(fs)
	var sharedFiles []string
	texts := make(map[string][]byte) // the new text of consumers in sharedFiles
	for _, n := range records {
		if file := f.sharedFile[n.Name]; file != "" {
			sharedFiles = append(sharedFiles, file)
			texts[n.Name] = n.Text
		} else if f.hasOwnFile(n.Name) {
			f.isSynced = false
			if err := f.writeOwnFile(unsynced, streamDir, n); err != nil {
				return err
			}
		}
	}
	slices.Sort(sharedFiles)
	for _, file := range slices.Compact(sharedFiles) {
		f.isSynced = false
		if err := f.updateSharedFile(unsynced, dir, file, texts); err != nil {
			return err
		}
	}
	if len(records) == 0 || f.isSynced {
		return nil
	}
	if err := fs.SyncDir(dir); err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return err
	}
	f.isSynced = true
	return nil
}

// Reset makes the next Write read the directory again. Call it after the files have been changed in another way.
func (f *ConsumerFiles) Reset() { *f = ConsumerFiles{} }

// load finds out which files the consumers are in, unless that is known. It skips damaged files, so a consumer in one
// gets a new file when it is next written.
func (f *ConsumerFiles) load(fs vfs.FS, dir string) error {
	if f.sharedFile != nil {
		return nil
	}
	names, err := metafile.List(fs, dir)
	if err != nil {
		return err
	}
	f.sharedFile, f.ownFiles = make(map[string]string), make(map[string]bool)
	for _, file := range names {
		if !IsSharedFile(file) {
			f.ownFiles[file] = true
			continue
		}
		number, _ := strconv.ParseUint(file[len(sharedPrefix):], 10, 63) // a name without a number is in no new file's way
		f.lastNumber = max(f.lastNumber, number)
		records, err := readSharedFile(fs, dir, file)
		if err != nil && !isDamaged(fs, dir, file) {
			return err
		}
		for _, n := range records {
			f.sharedFile[n.Name] = file
		}
	}
	return nil
}

// isDamaged reports whether the bytes of a shared file can be read, but are not valid. After any other failure, the
// file's consumers may become readable again, and must not get a second file meanwhile.
func isDamaged(fs vfs.FS, dir, name string) bool {
	file, err := fs.Open(path.Join(dir, name+format.MetaSuffix))
	if err != nil {
		return errors.Is(err, vfs.ErrNotExist)
	}
	defer func() { _ = file.Close() }() // a Close error is harmless after reading
	size, err := file.Size()
	if err != nil || size == 0 {
		return err == nil
	}
	b := make([]byte, min(size, maxSharedReadBytes))
	if n, _ := file.ReadAt(b, 0); n < len(b) { // a short read has an error
		return false
	}
	_, data, isIntact := format.DecodeMeta(b)
	_, isValid := parseSharedRecords(data)
	return !isIntact || !isValid
}

// maxSharedReadBytes is above the size of any metadata file.
const maxSharedReadBytes = 65 << 20

// keepLastRecords returns the last record of each consumer, in their order.
func keepLastRecords(records []ConsumerRecord) (last []ConsumerRecord) {
	seen := make(map[string]bool, len(records))
	for _, n := range slices.Backward(records) {
		if !seen[n.Name] {
			seen[n.Name], last = true, append(last, n)
		}
	}
	slices.Reverse(last)
	return last
}

// hasOwnFile reports whether a consumer has, or may have, a file of its own.
func (f *ConsumerFiles) hasOwnFile(consumer string) bool {
	return f.ownFiles[FileName(consumer)] || f.ownFiles[DistinctFileName(consumer)]
}

// writeOwnFile writes or removes a consumer's own file.
func (f *ConsumerFiles) writeOwnFile(fs vfs.FS, streamDir string, n ConsumerRecord) error {
	if n.Text == nil {
		delete(f.ownFiles, FileName(n.Name))
		delete(f.ownFiles, DistinctFileName(n.Name))
	} else {
		f.ownFiles[FileName(n.Name)] = true
	}
	return n.Write(fs, streamDir)
}

// create writes the records of consumers that have no file.
func (f *ConsumerFiles) create(fs vfs.FS, streamDir string, records []ConsumerRecord) error {
	dir := path.Join(streamDir, ConsumersDir)
	for len(records) >= minSharedConsumers {
		count := 0
		for size := 0; count < len(records) && size < maxSharedBytes; count++ {
			size += len(records[count].Text)
		}
		f.lastNumber++
		file := sharedPrefix + strconv.FormatUint(f.lastNumber, 10)
		stored, err := encodeSharedRecords(fs, records[:count])
		if err == nil {
			err = metafile.Write(fs, dir, file, stored)
		}
		if err != nil {
			return err
		}
		for _, n := range records[:count] {
			f.sharedFile[n.Name] = file
		}
		records = records[count:]
	}
	for _, n := range records {
		if err := f.writeOwnFile(fs, streamDir, n); err != nil {
			return err
		}
	}
	return nil
}

// updateSharedFile gives the consumers of a shared file their texts in changes. A nil text removes a consumer.
func (f *ConsumerFiles) updateSharedFile(fs vfs.FS, dir, file string, changes map[string][]byte) error {
	records, err := readSharedFile(fs, dir, file)
	if err != nil {
		return err
	}
	var kept []ConsumerRecord
	for _, n := range records {
		if text, isChanged := changes[n.Name]; isChanged {
			n.Text = text
		}
		if n.Text == nil {
			delete(f.sharedFile, n.Name)
		} else {
			kept = append(kept, n)
		}
	}
	if len(kept) == 0 {
		return metafile.Remove(fs, dir, file)
	}
	stored, err := encodeSharedRecords(fs, kept)
	if err != nil {
		return err
	}
	err = metafile.ReplaceFile(fs, path.Join(dir, file+format.MetaSuffix), format.EncodeMeta(1, stored), true)
	if vfs.IsShortage(err) {
		return fmt.Errorf("%w: %w", store.ErrFull, err)
	}
	return err
}

func encodeSharedRecords(fs vfs.FS, records []ConsumerRecord) (b []byte, err error) {
	for _, n := range records {
		n.Text, err = seal(fs, n.Name, "", n.Text)
		if err != nil {
			return nil, err
		}
		b = append(binary.AppendUvarint(b, uint64(len(n.Name))), n.Name...)
		b = append(binary.AppendUvarint(b, uint64(len(n.Text))), n.Text...)
	}
	return b, nil
}

// parseSharedRecords splits what encodeSharedRecords has returned. The texts alias b, and may be encrypted.
func parseSharedRecords(b []byte) (records []ConsumerRecord, ok bool) {
	for v := (store.Varints{Rest: b}); len(v.Rest) > 0; {
		name, text := v.Bytes(v.Count(1)), v.Bytes(v.Count(1))
		if v.Bad || len(name) == 0 || len(text) == 0 {
			return nil, false
		}
		records = append(records, ConsumerRecord{Name: string(name), Text: text})
	}
	return records, true
}

func readSharedFile(fs vfs.FS, dir, name string) ([]ConsumerRecord, error) {
	m, err := metafile.Read(fs, dir, name)
	if err != nil {
		return nil, err
	}
	records, ok := parseSharedRecords(m.Data)
	if !ok {
		return nil, fmt.Errorf("metadata %s: %w", name, store.ErrMeta)
	}
	for i := range records {
		records[i].Text, err = unseal(fs, records[i].Text)
		if err != nil {
			return nil, err
		}
	}
	return records, nil
}

package layout

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ConsumerRecord is the content of a consumer's metadata file. It is used both to read and to write the file.
type ConsumerRecord struct {
	Name string
	// Passing is set if the consumer is short-lived. Its file is then in ShortLivedDir, is not synced, and may not
	// survive a power loss.
	Passing bool
	// Text is a ConsumerMeta as JSON, or nil to remove the file.
	Text []byte
}

// Write writes the consumer's own metadata file under the stream directory dir. If n.Text is nil, it removes the file.
// A consumer that may be in a shared file is written through ConsumerFiles.
func (n *ConsumerRecord) Write(fs vfs.FS, dir string) error {
	dirName, write := path.Join(dir, ConsumersDir), metafile.Write
	if n.Passing {
		dirName = path.Join(dir, ShortLivedDir)
	}
	if n.Passing && !n.isDurable() {
		write = metafile.WriteUnsynced
	}
	name, err := ConsumerFileName(fs, dirName, n.Name)
	if err != nil {
		return err
	}
	if n.Text == nil {
		return metafile.Remove(fs, dirName, name)
	}
	stored, err := seal(fs, n.Name, "", n.Text)
	if err != nil {
		return err
	}
	return write(fs, dirName, name, stored)
}

func (n *ConsumerRecord) isDurable() bool {
	var meta ConsumerMeta
	return json.Unmarshal(n.Text, &meta) == nil && meta.Config != nil && meta.Config.Durable != ""
}

// EachConsumer calls f for each consumer that has a metadata file in a stream's directory.
func EachConsumer(fs vfs.FS, streamDir string, f func(n ConsumerRecord)) error {
	for _, dirName := range []string{ConsumersDir, ShortLivedDir} {
		dir := path.Join(streamDir, dirName)
		names, err := metafile.List(fs, dir)
		if err != nil {
			return err
		}
		for _, name := range names {
			records, err := readRecords(fs, dir, name)
			if err != nil {
				return fmt.Errorf("consumer %s: %w", name, err)
			}
			for _, n := range records {
				n.Passing = dirName == ShortLivedDir
				f(n)
			}
		}
	}
	return nil
}

// ErrInMemory is returned by ReadConsumers for an in-memory consumer, whose state was lost when its server stopped.
var ErrInMemory = errors.New("it was in memory")

// ReadConsumers reads a metadata file, which has one consumer unless it is shared. It returns ErrInMemory if the
// consumer's state did not survive the restart, and another error if the file belongs to a different consumer.
func ReadConsumers(fs vfs.FS, dirName, name string) ([]ConsumerMeta, error) {
	if IsSharedFile(name) {
		return readSharedConsumers(fs, dirName, name)
	}
	meta, _, err := readConsumer(fs, dirName, name)
	switch {
	case err != nil:
		return nil, err
	case meta.Config != nil && meta.Config.MemoryStorage && meta.Config.Durable == "" && !meta.Stored && path.Base(dirName) == ShortLivedDir:
		return nil, ErrInMemory
	case meta.Config == nil || (FileName(meta.Name) != name && DistinctFileName(meta.Name) != name):
		return nil, errOtherConsumer
	}
	return []ConsumerMeta{meta}, nil
}

var errOtherConsumer = errors.New("the configuration belongs to another consumer")

func readSharedConsumers(fs vfs.FS, dirName, name string) ([]ConsumerMeta, error) {
	records, err := readSharedFile(fs, dirName, name)
	metas := make([]ConsumerMeta, len(records))
	for i, n := range records {
		if err := json.Unmarshal(n.Text, &metas[i]); err != nil {
			return nil, err
		}
		if metas[i].Config == nil || metas[i].Name != n.Name {
			return nil, errOtherConsumer
		}
	}
	return metas, err
}

// readRecords returns the records in a metadata file.
func readRecords(fs vfs.FS, dirName, name string) ([]ConsumerRecord, error) {
	if IsSharedFile(name) {
		return readSharedFile(fs, dirName, name)
	}
	meta, text, err := readConsumer(fs, dirName, name)
	return []ConsumerRecord{{Name: meta.Name, Text: text}}, err
}

func readConsumer(fs vfs.FS, dirName, name string) (meta ConsumerMeta, text []byte, err error) {
	m, err := metafile.Read(fs, dirName, name)
	if err == nil {
		text, err = unseal(fs, m.Data)
	}
	if err == nil {
		err = json.Unmarshal(text, &meta)
	}
	return meta, text, err
}

// ClearConsumers removes the consumers' files from a stream's directory.
func ClearConsumers(fs vfs.FS, dir string) error {
	for _, dirName := range []string{ConsumersDir, ShortLivedDir} {
		if err := metafile.RemoveMidgeFiles(fs, path.Join(dir, dirName)); err != nil {
			return err
		}
	}
	return nil
}

package layout

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"

	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ConsumerNote is what is written down about a consumer.
type ConsumerNote struct {
	Name string
	// Passing consumers may be gone after a power cut.
	Passing bool
	// Text is a ConsumerMeta as JSON, nil for one that is forgotten.
	Text []byte
}

// Write writes it in a stream's folder.
func (n *ConsumerNote) Write(fs vfs.FS, dir string) error {
	folder, write := path.Join(dir, ConsumersDir), metafile.Write
	if n.Passing {
		folder, write = path.Join(dir, PassingDir), metafile.WriteHint
	}
	name, err := ConsumerFile(fs, folder, n.Name)
	if err != nil {
		return err
	}
	if n.Text == nil {
		return metafile.Remove(fs, folder, name)
	}
	return write(fs, folder, name, n.Text)
}

// EachConsumer calls f for each consumer that is in a stream's folder.
func EachConsumer(fs vfs.FS, streamDir string, f func(n ConsumerNote)) error {
	for _, folder := range []string{ConsumersDir, PassingDir} {
		dir := path.Join(streamDir, folder)
		names, err := metafile.List(fs, dir)
		if err != nil {
			return err
		}
		for _, name := range names {
			meta, text, err := readConsumer(fs, dir, name)
			if err != nil {
				return fmt.Errorf("consumer %s: %w", name, err)
			}
			f(ConsumerNote{Name: meta.Name, Passing: folder == PassingDir, Text: text})
		}
	}
	return nil
}

// ErrInMemory is the error of ReadConsumer for the note of a consumer that ended with its server.
var ErrInMemory = errors.New("it was in memory")

// ReadConsumer reads the file of a consumer that is to be opened.
func ReadConsumer(fs vfs.FS, folder, name string) (*ConsumerMeta, error) {
	meta, _, err := readConsumer(fs, folder, name)
	switch {
	case err != nil:
		return nil, err
	case meta.Config != nil && meta.Config.MemoryStorage && !meta.Stored && path.Base(folder) == PassingDir:
		return nil, ErrInMemory
	case meta.Config == nil || FileName(meta.Name) != name && DistinctFileName(meta.Name) != name:
		return nil, errors.New("the configuration belongs to another consumer")
	}
	return &meta, nil
}

func readConsumer(fs vfs.FS, folder, name string) (meta ConsumerMeta, text []byte, err error) {
	m, err := metafile.Read(fs, folder, name)
	if err == nil {
		err = json.Unmarshal(m.Data, &meta)
	}
	return meta, m.Data, err
}

// ClearConsumers removes what is written down about consumers in a stream's folder.
func ClearConsumers(fs vfs.FS, dir string) error {
	for _, folder := range []string{ConsumersDir, PassingDir} {
		if err := metafile.ClearOwn(fs, path.Join(dir, folder)); err != nil {
			return err
		}
	}
	return nil
}

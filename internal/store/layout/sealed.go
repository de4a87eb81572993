package layout

// The configurations of streams and consumers have subjects and filters, and a filter may be a key. If the store is
// encrypted, so are they. The name and the Raft group stay readable, so that a server or a command without the key can
// tell what it cannot open. [J-127]

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// KeyedFS is the file system of an encrypted store. The functions of this package that are given one encrypt and
// decrypt configurations with its keys.
type KeyedFS struct {
	vfs.FS
	Cipher           format.Cipher
	Key, PreviousKey []byte
}

// sealedMeta is the encrypted form of a StreamFileMeta or a ConsumerMeta.
type sealedMeta struct {
	Sealed []byte        `json:"sealed"` // the first field; see sealedPrefix
	Cipher format.Cipher `json:"cipher"`
	Name   string        `json:"name"`
	Group  string        `json:"group,omitempty"`
}

const sealedPrefix = `{"sealed":`

// keysOf returns the keys of fs, which has none unless it is a KeyedFS.
func keysOf(fs vfs.FS) KeyedFS {
	k, _ := fs.(KeyedFS)
	return k
}

// seal returns the form in which a configuration is stored on fs.
func seal(fs vfs.FS, name, group string, text []byte) ([]byte, error) {
	k := keysOf(fs)
	if k.Cipher == format.NoCipher {
		return text, nil
	}
	sealed, err := format.Seal(k.Cipher, k.Key, text)
	if err != nil {
		return nil, err
	}
	return json.Marshal(sealedMeta{sealed, k.Cipher, name, group})
}

// unseal is the inverse of seal. It also accepts a configuration that is not encrypted. The error is store.ErrKey if
// neither key of fs fits.
func unseal(fs vfs.FS, stored []byte) ([]byte, error) {
	if !bytes.HasPrefix(stored, []byte(sealedPrefix)) {
		return stored, nil
	}
	var m sealedMeta
	if err := json.NewDecoder(bytes.NewReader(stored)).Decode(&m); err != nil { // a checksum may follow
		return nil, err
	}
	k := keysOf(fs)
	text, err := format.Unseal(m.Cipher, [][]byte{k.Key, k.PreviousKey}, m.Sealed)
	if err != nil {
		return nil, fmt.Errorf("the configuration of %q: %w", m.Name, err)
	}
	return text, nil
}

// ResealConfigs encrypts the configurations in a stream's directory with the current key, if they were written without
// a key, with the previous one, or by a release that did not encrypt them. Call it only after the stream's messages
// have opened, which shows that the key is the right one.
func ResealConfigs(fs vfs.FS, streamDir string) error {
	k := keysOf(fs)
	if k.Cipher == format.NoCipher || isSealedWithCurrentKey(k, streamDir, StreamFile) {
		return nil
	}
	var failed error
	for _, dirName := range []string{ConsumersDir, ShortLivedDir} {
		dir := path.Join(streamDir, dirName)
		names, err := metafile.List(fs, dir)
		failed = errors.Join(failed, err)
		for _, name := range names {
			failed = errors.Join(failed, resealConsumers(fs, dir, name))
		}
	}
	m, _, err := ReadStreamFile(fs, streamDir)
	if err := errors.Join(failed, err); err != nil {
		return err
	}
	// The stream's file comes last, because it tells that the others are done. Each write replaces one generation.
	if err := WriteStreamFile(fs, streamDir, m); err != nil {
		return err
	}
	return WriteStreamFile(fs, streamDir, m)
}

// isSealedWithCurrentKey reports whether no generation of the named metadata needs ResealConfigs.
func isSealedWithCurrentKey(k KeyedFS, dir, name string) bool {
	k.PreviousKey = nil
	for _, stored := range metafile.ReadUnverified(k.FS, dir, name) {
		if _, err := unseal(k, stored); err != nil || !bytes.HasPrefix(stored, []byte(sealedPrefix)) {
			return false
		}
	}
	return true
}

// resealConsumers rewrites one metadata file of consumers. It leaves a file that is damaged.
func resealConsumers(fs vfs.FS, dir, name string) error {
	records, err := readRecords(fs, dir, name)
	if err != nil {
		return vfs.Shortage(err)
	}
	var stored []byte
	if IsSharedFile(name) {
		stored, err = encodeSharedRecords(fs, records)
	} else {
		stored, err = seal(fs, records[0].Name, "", records[0].Text)
	}
	if err != nil {
		return err
	}
	return metafile.WriteAlone(fs, dir, name, stored, true)
}

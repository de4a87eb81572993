package natsstore

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Ref names a stream in a directory.
type Ref struct{ Account, Name string }

// streamsDir is the directory of an account's streams. It distinguishes nats-server's streams from midge's
// own, which are one level higher.
const streamsDir = "streams"

// List finds the streams in a server's "jetstream" directory, by account and name. Streams that nats-server
// was deleting are left out. An account that cannot be read is reported in the error; the others are still
// listed.
func List(root fs.FS) ([]Ref, error) {
	accounts, err := fs.ReadDir(root, ".")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var list []Ref
	errs := []error{err}
	for _, a := range accounts {
		streams, err := fs.ReadDir(root, path.Join(a.Name(), streamsDir))
		if err != nil && !errors.Is(err, fs.ErrNotExist) && a.IsDir() {
			errs = append(errs, err)
		}
		for _, s := range streams {
			if s.IsDir() && !strings.HasPrefix(s.Name(), ".") && isStream(root, path.Join(a.Name(), streamsDir, s.Name())) {
				list = append(list, Ref{a.Name(), s.Name()})
			}
		}
	}
	return list, errors.Join(errs...)
}

// isStream reports whether a directory holds a nats-server stream. A midge stream may be called "streams", and
// its subdirectories are not streams.
func isStream(root fs.FS, dir string) bool {
	if _, err := fs.Stat(root, path.Join(dir, metaFile)); err == nil || errors.Is(err, fs.ErrPermission) {
		return true
	}
	for _, msgs := range []string{msgsDir, newMsgsDir} {
		if blocks, err := blockNumbers(root, path.Join(dir, msgs)); err != nil || len(blocks) > 0 {
			return true
		}
	}
	return false
}

// blockNumbers lists the blocks of a directory in their order.
func blockNumbers(dir fs.FS, msgs string) ([]uint64, error) {
	files, err := fs.ReadDir(dir, msgs)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var list []uint64
	for _, f := range files {
		name, ok := strings.CutSuffix(f.Name(), ".blk")
		if n, err := strconv.ParseUint(name, 10, 64); ok && err == nil && strconv.FormatUint(n, 10) == name {
			list = append(list, n)
		}
	}
	slices.Sort(list)
	return list, nil
}

// NewestBlock returns the file that a running server has open for a stream's next message, "" if there is none
// yet.
func NewestBlock(root fs.FS, ref Ref) string {
	msgs := path.Join(ref.Account, streamsDir, ref.Name, msgsDir)
	numbers, err := blockNumbers(root, msgs)
	if err != nil || len(numbers) == 0 {
		return ""
	}
	return path.Join(msgs, strconv.FormatUint(numbers[len(numbers)-1], 10)+".blk")
}

// Fingerprint changes when a server writes to a stream, and stays the same when its directory is copied
// elsewhere.
func Fingerprint(root fs.FS, ref Ref) (string, error) {
	dir := path.Join(ref.Account, streamsDir, ref.Name)
	sum := sha256.New()
	for _, msgs := range []string{newMsgsDir, msgsDir} {
		numbers, err := blockNumbers(root, path.Join(dir, msgs))
		if err != nil {
			return "", err
		}
		for _, n := range numbers {
			name := path.Join(dir, msgs, strconv.FormatUint(n, 10)+".blk")
			info, err := fs.Stat(root, name)
			if err != nil {
				return "", err
			}
			fmt.Fprintln(sum, msgs, n, info.Size()) // a hash never fails
		}
	}
	config, err := readFile(root, path.Join(dir, metaSum), maxMeta)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	sum.Write(config)
	return hex.EncodeToString(sum.Sum(nil)[:16]), nil
}

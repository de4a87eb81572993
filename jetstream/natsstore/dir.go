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

// Ref identifies a nats-server stream by its account and name.
type Ref struct{ Account, Name string }

// streamsDir is the subdirectory of an account's directory in which nats-server stores streams. midge stores its own
// streams directly in the account's directory, so the two are kept apart.
const streamsDir = "streams"

// List returns the streams in a server's "jetstream" directory, sorted by account and name. Streams that nats-server
// was in the middle of deleting are left out. If an account cannot be read, List returns an error together with the
// streams of the other accounts.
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

// isStream reports whether a directory contains a nats-server stream. The check is needed because a midge stream may
// be named "streams", and its subdirectories must not be mistaken for streams.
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

// blockNumbers returns the numbers of the block files in the given subdirectory of dir, in ascending order.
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

// NewestBlock returns the path of a stream's newest block file, or "" if the stream has no blocks. A running
// nats-server keeps this file open to append messages.
func NewestBlock(root fs.FS, ref Ref) string {
	msgs := path.Join(ref.Account, streamsDir, ref.Name, msgsDir)
	numbers, err := blockNumbers(root, msgs)
	if err != nil || len(numbers) == 0 {
		return ""
	}
	return path.Join(msgs, strconv.FormatUint(numbers[len(numbers)-1], 10)+".blk")
}

// Fingerprint returns a digest of a stream's block sizes and configuration checksum. The digest changes when a server
// writes to the stream, but not when the stream's directory is copied elsewhere.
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
	config, err := readFile(root, path.Join(dir, metaSumFile), maxMetaBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	sum.Write(config)
	return hex.EncodeToString(sum.Sum(nil)[:16]), nil
}

// FingerprintConsumers returns a digest of the configurations and positions of a stream's consumers.
func FingerprintConsumers(root fs.FS, ref Ref) (string, error) {
	dir := path.Join(ref.Account, streamsDir, ref.Name, consumersDir)
	consumers, err := fs.ReadDir(root, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	sum := sha256.New()
	for _, c := range consumers {
		for _, name := range []string{metaSumFile, stateFile} {
			// A file that cannot be read is reported when its consumer is migrated.
			if b, err := readFile(root, path.Join(dir, c.Name(), name), maxMetaBytes); err == nil {
				fmt.Fprintf(sum, "%s %s %x\n", c.Name(), name, sha256.Sum256(b)) // a hash never fails
			}
		}
	}
	return hex.EncodeToString(sum.Sum(nil)[:16]), nil
}

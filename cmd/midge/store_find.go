package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// findStores returns the directories at or below dir that hold messages, or the leftovers of a deleted stream. Like the
// server, it follows symbolic links. It adds the directories that it visits to visited, and does not visit them again.
func findStores(dir string, visited map[string]bool) (stores []string, err error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	resolved := resolveLinks(abs)
	if visited[resolved] {
		return nil, nil
	}
	visited[resolved] = true
	if layout.IsFormerJournal(vfs.OS{}, filepath.ToSlash(abs)) {
		return nil, nil
	}
	if layout.ClassifyDir(vfs.OS{}, dir) == layout.HoldsLeftovers {
		return []string{dir}, nil
	}
	isMsgs := filepath.Base(dir) == "msgs"
	isStreamMsgs := isMsgs && (isStreamDir(filepath.Dir(dir)) || isNATSServerMsgsDir(dir))
	if isStreamMsgs || metafile.HasSegments(vfs.OS{}, dir) {
		if !isMsgs && filepath.Base(filepath.Dir(abs)) != "cluster" {
			dir = resolved // a link may hide the names by which isReplicated recognizes a store
		}
		return []string{dir}, nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	if lacksMessages(dir) {
		return []string{filepath.Join(dir, layout.MsgsDir)}, nil
	}
	for _, e := range entries {
		child := filepath.Join(dir, e.Name())
		if info, err := os.Stat(child); e.IsDir() || (err == nil && info.IsDir()) {
			below, err := findStores(child, visited)
			if err != nil {
				return nil, err
			}
			stores = append(stores, below...)
		}
	}
	return stores, nil
}

// lacksMessages reports whether dir is that of a file stream, and has no usable directory of messages.
func lacksMessages(dir string) bool {
	// The file of a consumer named "stream" makes a stream's subdirectory look like a stream.
	isStream := layout.ClassifyDir(vfs.OS{}, dir) == layout.HoldsStream && !isStreamDir(filepath.Dir(dir))
	isInMemory, _ := layout.HasMemoryFile(vfs.OS{}, dir) // the caller has just listed dir
	return isStream && !isInMemory && checkMsgsDir(filepath.Join(dir, layout.MsgsDir)) != nil
}

// checkMsgsDir returns an error with a remedy if dir, which should hold a stream's messages, is not a directory, has
// been emptied, or would be ignored by the server.
func checkMsgsDir(dir string) error {
	if layout.ClassifyDir(vfs.OS{}, filepath.Dir(dir)) == layout.HoldsCopyAndLeftovers {
		return errors.New("the server ignores this copy, which is among the files of a deleted stream; move the directory away, and copy the stream again")
	}
	if info, err := os.Stat(dir); err == nil && info.IsDir() {
		if filepath.Base(dir) == layout.MsgsDir && layout.IsMsgsDirEmptied(vfs.OS{}, filepath.Dir(dir)) {
			return fmt.Errorf("damaged: %s has lost its files; restore them, or the server %s", dir, withoutMsgsDir)
		}
		return nil
	}
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("damaged: %s is missing; restore it, or the server %s", dir, withoutMsgsDir)
	}
	return fmt.Errorf("damaged: %s does not lead to a directory; restore the directory, or move this away so that the server %s", dir, withoutMsgsDir)
}

// withoutMsgsDir is what a server does with a stream that has no directory of messages.
const withoutMsgsDir = "fetches the messages from another replica, or starts an unreplicated stream empty"

// isHistoryDir reports whether a result of findStores holds the history of failures. A stream's messages are in "msgs".
func isHistoryDir(dir string) bool { return filepath.Base(dir) == "history" }

// isInStoreDir reports whether a server has used dir as its store_dir, or as the directory of its accounts or of one
// account. Such a directory may well have no streams. Any other directory without streams is probably a mistake, such
// as a volume that is not mounted.
func isInStoreDir(dir string) bool {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return false
	}
	for _, d := range []string{dir, filepath.Dir(dir)} {
		if (filepath.Base(d) == "jetstream" && hasLockFile(filepath.Dir(d))) || hasStateFile(d, "LOCK") {
			return true
		}
	}
	return hasLockFile(dir) || hasLockFile(layout.FindStateDir(vfs.OS{}, dir))
}

// hasStateFile reports whether a directory of accounts, whatever it is called, has a state directory with the named
// file.
func hasStateFile(accountsDir, name string) bool {
	return slices.ContainsFunc(layout.StatePlaces, func(p layout.StatePlace) bool {
		_, err := os.Stat(filepath.Join(accountsDir, string(p), name))
		return err == nil
	})
}

// hasLockFile reports whether dir has the file that a server leaves in each directory that it has locked.
func hasLockFile(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "LOCK"))
	return err == nil
}

// resolveLinks returns path with its symbolic links resolved, or unchanged if that is not possible.
func resolveLinks(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}

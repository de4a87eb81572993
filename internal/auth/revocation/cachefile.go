package revocation

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/base/atomicfile"
)

// A cache file is a text file with a header followed by one line for each certificate. A damaged line loses only its
// own entry.
//
//	midge ocsp cache 1
//	FINGERPRINT STATUS THIS-UPDATE RESPONSE
//	hex         0 to 2 Unix time   base64 of the DER
const (
	// cacheFile is the name of the cache file. It shares a directory with nats-server's cache.json, which midge never
	// touches.
	cacheFile   = "midge-ocsp.cache"
	cacheHeader = "midge ocsp cache 1\n"

	maxLineBytes = 2 * maxResponseBytes
)

// errNotCacheFile is the error for a file that has the cache's name but not its header. [V-6]
var errNotCacheFile = errors.New("the file was not written by midge and is left alone")

// configure applies new settings. If they name a different directory, it loads the cache file from that directory.
func (c *cache) configure(next cacheSettings) {
	c.mu.Lock()
	old := c.settings
	c.mu.Unlock()
	if old == next {
		return
	}
	c.save()
	c.fileMu.Lock()
	defer c.fileMu.Unlock()
	c.mu.Lock()
	c.settings = next
	if next.disabled {
		clear(c.entries)
		c.bytes = 0
	}
	c.dirty = len(c.entries) > 0
	c.mu.Unlock()
	if next.dir != "" && next.dir != old.dir {
		c.saveFailing = false
		c.logFileErrorLocked(next.dir, c.load(next.dir))
	}
}

// save writes the cache file if the entries have changed. It first merges in the entries that other servers using the
// same directory have saved.
func (c *cache) save() {
	c.fileMu.Lock()
	defer c.fileMu.Unlock()
	c.mu.Lock()
	dir, dirty := c.settings.dir, c.dirty
	c.mu.Unlock()
	if dir == "" || !dirty {
		return
	}
	err := c.load(dir)
	if err == nil {
		c.mu.Lock()
		entries := maps.Clone(c.entries)
		c.dirty = false
		c.mu.Unlock()
		err = writeEntries(dir, entries)
	}
	if err != nil {
		c.mu.Lock()
		c.dirty = true
		c.mu.Unlock()
	}
	c.logFileErrorLocked(dir, err)
}

// logFileErrorLocked logs an error in reading or writing the cache file, unless the previous attempt failed too. The
// caller must hold fileMu.
func (c *cache) logFileErrorLocked(dir string, err error) {
	if err != nil && !c.saveFailing {
		c.log.Warnf("OCSP responses are cached in memory only: %s: %v", filepath.Join(dir, cacheFile), err)
	}
	c.saveFailing = err != nil
}

// load reads the cache file in dir and adds its entries for the certificates that are not yet in the cache.
func (c *cache) load(dir string) error {
	name := filepath.Join(dir, cacheFile)
	info, err := os.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return errNotCacheFile
	}
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // a close error does not matter after reading
	return readEntries(io.LimitReader(f, 2*maxCacheBytes), func(key fingerprint, e entry) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if _, known := c.entries[key]; !known && c.bytes+e.size() <= c.maxBytes {
			c.putLocked(key, e)
		}
	})
}

// readEntries reads a cache file and calls the add function for each intact entry.
func readEntries(r io.Reader, add func(fingerprint, entry)) error {
	lines := bufio.NewReaderSize(r, maxLineBytes)
	header, err := lines.Peek(len(cacheHeader))
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if string(header) != cacheHeader {
		return errNotCacheFile
	}
	for {
		line, err := lines.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if key, e, ok := parseEntry(line); ok {
			add(key, e)
		}
	}
}

func parseEntry(line []byte) (key fingerprint, e entry, ok bool) {
	fields := bytes.Fields(line)
	if len(fields) != 4 || len(fields[0]) != hex.EncodedLen(len(key)) {
		return key, e, false
	}
	_, errKey := hex.Decode(key[:], fields[0])
	status, errStatus := strconv.Atoi(string(fields[1]))
	updated, errTime := strconv.ParseInt(string(fields[2]), 10, 64)
	raw, errRaw := base64.StdEncoding.AppendDecode(nil, fields[3])
	return key, entry{raw, status, time.Unix(updated, 0)}, errors.Join(errKey, errStatus, errTime, errRaw) == nil && len(raw) <= maxResponseBytes
}

func appendEntry(line []byte, key fingerprint, e entry) []byte {
	line = fmt.Appendf(line, "%x %d %d ", key[:], e.status, e.thisUpdate.Unix())
	return append(base64.StdEncoding.AppendEncode(line, e.raw), '\n')
}

// writeEntries atomically replaces the cache file in dir with one that holds the given entries.
func writeEntries(dir string, entries map[fingerprint]entry) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(filepath.Join(dir, cacheFile), cacheFile+".*", 0o600, func(f io.Writer) error {
		w := bufio.NewWriter(f)
		_, _ = w.WriteString(cacheHeader) // Flush returns the first error
		for key, e := range entries {
			_, _ = w.Write(appendEntry(w.AvailableBuffer(), key, e)) // Flush returns the first error
		}
		return w.Flush()
	})
}

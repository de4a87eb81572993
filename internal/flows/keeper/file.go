package keeper

// The file is a log with a record for each step of an account. A record has the length and the CRC-32 of its body, in
// four bytes each. The body has the cipher in one byte, and then, possibly encrypted: the start and the end in eight
// bytes each, the account, and the data. When the file is full, it is replaced by one with the merged steps.
// It has only declared patterns; see flows.Flow.KeepDeclared.

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const (
	fileName        = "steps"
	recordHeadBytes = 8
	timesBytes      = 16
	// maxFileBytes is the most that a start reads.
	maxFileBytes = 2 * maxBytes
	// restoredSteps is from how many of an account's latest steps a start learns which flows are established.
	restoredSteps = 12
)

// File says where a Keeper saves its steps. A disk that is full or fails costs only figures.
type File struct {
	Disk layout.KeyedFS
	// Dir returns the directory, which is made only when there are flows.
	Dir func() string
	// Room returns how large the file may be at the moment, or 0 if nothing may be written.
	Room func() int64
	// Warn is told the first of a series of errors.
	Warn func(error)

	dir       string
	unlock    func() error // nil until the directory is in use
	size      int64
	isCurrent bool // it has all steps but the unsaved ones, with the current key, and ends with a whole record
	isFailing bool
}

// SetFile makes the Keeper save its steps in f, or nowhere if f is nil. If restores is set, it first reads those that
// are there, which is right only at a start. Otherwise they are replaced.
func (k *Keeper) SetFile(f *File, restores bool) {
	k.fileMu.Lock()
	defer k.fileMu.Unlock()
	k.replaceFileLocked(f)
	if f == nil || !restores {
		return
	}
	restored, err := f.read()
	if err != nil { // the next start may be able to read it, so it is left as it is
		f.fail(err)
		k.replaceFileLocked(nil)
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.erasureMark = 0 // all erasures apply to these steps
	for account, l := range restored {
		k.kept[account] = slices.Concat(l, k.kept[account])
		k.forgetPastsLocked(account)
		for _, s := range l[max(len(l)-restoredSteps, 0):] {
			for _, flow := range s.decode().Flows {
				k.admission.admit(&flow, s.start)
			}
		}
	}
	k.fitLocked(maxBytes)
	k.mustErase = !f.isCurrent && len(restored) > 0
}

// replaceFileLocked needs fileMu.
func (k *Keeper) replaceFileLocked(f *File) {
	if old := k.file; old != nil && old.unlock != nil {
		old.fail(old.unlock())
	}
	k.file = f
}

// save writes the finished steps. Unless it waits, it leaves them to a later call if an earlier one is still writing.
func (k *Keeper) save(waits bool) {
	if waits {
		k.fileMu.Lock()
	} else if !k.fileMu.TryLock() {
		k.mu.Lock()
		defer k.mu.Unlock()
		clear(k.unsaved) // so that a disk that hangs costs no memory
		k.mustErase = true
		return
	}
	defer k.fileMu.Unlock()
	k.mu.Lock()
	all := maps.Clone(k.kept)
	unsaved, mustErase := k.unsaved, k.mustErase
	k.unsaved, k.mustErase = make(map[string]steps), false
	k.mu.Unlock()
	if f := k.file; f != nil {
		f.isCurrent = f.isCurrent && !mustErase
		f.fail(f.write(all, unsaved))
	}
}

func (f *File) fail(err error) {
	if err != nil && !f.isFailing {
		f.Warn(err)
	}
	f.isFailing = err != nil
}

func (f *File) lock() (err error) {
	f.unlock, err = f.Disk.Lock(f.dir)
	if err != nil {
		f.unlock = nil
	}
	return err
}

func (f *File) read() (map[string]steps, error) {
	f.dir = f.Dir()
	file, err := f.Disk.Open(path.Join(f.dir, fileName))
	if errors.Is(err, vfs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if err := f.lock(); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	f.size, err = file.Size()
	data := make([]byte, min(max(f.size, 0), maxFileBytes))
	if err == nil && len(data) > 0 {
		_, err = file.ReadAt(data, 0)
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, err
	}
	restored, isCurrent, err := parseRecords(data, f.Disk)
	f.isCurrent = isCurrent && f.size == int64(len(data))
	return restored, err
}

// parseRecords returns the steps that are intact, and whether more can be appended to data. It fails only if
// no key fits.
func parseRecords(data []byte, keys layout.KeyedFS) (restored map[string]steps, isCurrent bool, _ error) {
	restored, isCurrent = make(map[string]steps), len(keys.PreviousKey) == 0
	for len(data) > recordHeadBytes {
		size, sum := binary.LittleEndian.Uint32(data), binary.LittleEndian.Uint32(data[4:])
		rest := data[recordHeadBytes:]
		if size == 0 || uint64(size) > uint64(len(rest)) {
			break
		}
		body := rest[:size]
		data = rest[size:]
		if crc32.ChecksumIEEE(body) != sum {
			isCurrent = false
			continue
		}
		plain, err := format.Unseal(format.Cipher(body[0]), [][]byte{keys.Key, keys.PreviousKey}, body[1:])
		if err != nil {
			return nil, false, err
		}
		account, s, ok := parseStep(plain)
		if !ok {
			isCurrent = false
			continue
		}
		s, hadWords := s.change((*flows.Flow).KeepDeclared) // 0.7.0 has written them
		restored[account] = append(restored[account], s)
		isCurrent = isCurrent && !hadWords && format.Cipher(body[0]) == keys.Cipher
	}
	return restored, isCurrent && len(data) == 0, nil
}

func parseStep(plain []byte) (account string, s step, ok bool) {
	if len(plain) < timesBytes {
		return "", s, false
	}
	s.start = time.Unix(0, int64(binary.LittleEndian.Uint64(plain)))
	s.end = time.Unix(0, int64(binary.LittleEndian.Uint64(plain[8:])))
	name, data, ok := field.CutText(plain[timesBytes:])
	s.data = slices.Clone(data)
	return string(name), s, ok && s.end.After(s.start) && s.end.Sub(s.start) <= flows.LongestStep
}

func encodeRecords(accounts map[string]steps, keys layout.KeyedFS) (data []byte, err error) {
	for account, l := range accounts {
		for _, s := range l {
			s, _ = s.change((*flows.Flow).KeepDeclared)
			plain := binary.LittleEndian.AppendUint64(nil, uint64(s.start.UnixNano()))
			plain = binary.LittleEndian.AppendUint64(plain, uint64(s.end.UnixNano()))
			plain = append(field.AppendText(plain, account), s.data...)
			if keys.Cipher != format.NoCipher {
				plain, err = format.Seal(keys.Cipher, keys.Key, plain)
			}
			if err != nil {
				return nil, err
			}
			body := append([]byte{byte(keys.Cipher)}, plain...)
			data = binary.LittleEndian.AppendUint32(data, uint32(len(body)))
			data = append(binary.LittleEndian.AppendUint32(data, crc32.ChecksumIEEE(body)), body...)
		}
	}
	return data, nil
}

// write appends the unsaved steps, or replaces the file with all. It may change all.
func (f *File) write(all, unsaved map[string]steps) error {
	_, hasOwnMarks := all[""]
	hasNoFlows := len(all) == 0 || (hasOwnMarks && len(all) == 1)
	if (f.unlock == nil && hasNoFlows) || (f.isCurrent && len(unsaved) == 0) {
		return nil
	}
	wasCurrent, room := f.isCurrent, min(f.Room(), maxFileBytes)
	f.isCurrent = false
	if room == 0 {
		return fmt.Errorf("the disk is nearly full: %w", vfs.ErrNoSpace)
	}
	data, err := encodeRecords(unsaved, f.Disk)
	if err != nil {
		return err
	}
	if wasCurrent && f.size+int64(len(data)) <= room {
		err = f.appendRecords(data)
	} else {
		fit(all, int(room/2), time.Now())
		err = f.replace(all)
	}
	f.isCurrent = err == nil
	return err
}

// appendRecords does not sync, so a power loss may cost the latest steps.
func (f *File) appendRecords(data []byte) error {
	file, err := f.Disk.Open(path.Join(f.dir, fileName))
	if err != nil {
		return err
	}
	_, err = file.WriteAt(data, f.size)
	f.size += int64(len(data))
	return errors.Join(err, file.Close())
}

func (f *File) replace(all map[string]steps) error {
	if f.unlock == nil {
		f.dir = f.Dir()
		if err := f.Disk.MkdirAll(f.dir); err != nil {
			return err
		}
		if err := f.lock(); err != nil {
			return err
		}
	}
	data, err := encodeRecords(all, f.Disk)
	if err != nil {
		return err
	}
	hasEarlierSteps := f.size > 0 // which a power loss must not cost
	f.size = int64(len(data))
	name := path.Join(f.dir, fileName)
	_ = f.Disk.Remove(name + format.TempSuffix) // a crash may have left it; ReplaceFile reports if it is still there
	return metafile.ReplaceFile(f.Disk.FS, name, data, hasEarlierSteps)
}

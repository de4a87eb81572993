package logging

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// fileMode is the permission mode of log files. A log may contain subjects and payloads, so it is not world-readable.
const fileMode = 0o640

// backupLayout is the time layout of the suffix that is added to a rotated file's name. It uses dots instead of
// colons, and sorting the names sorts the files by age.
const backupLayout = "2006.01.02.15.04.05.000000000"

// FileOptions configure the format and the rotation of a log file.
type FileOptions struct {
	Format
	// SizeLimit is the size in bytes at which a file is rotated; zero means never. (logfile_size_limit)
	SizeLimit int64
	// MaxFiles is the maximum number of log files, including the current file. The oldest files are removed first; zero
	// keeps all. (logfile_max_num)
	MaxFiles int
}

// File is a Logger that appends to a file.
type File struct {
	Writer
	output rotatingFile
}

// rotatingFile is the io.Writer that a File writes to. It owns the open file and rotates it. It is guarded by
// File.Writer.mu.
type rotatingFile struct {
	name         string
	opts         FileOptions
	file         *os.File
	size         int64
	rotateAtSize int64 // size that triggers the next rotation; raised after a failed rotation
}

// OpenFile opens the named log file for appending, creating it if necessary.
func OpenFile(name string, opts FileOptions) (*File, error) {
	opts.Colour = false
	f := &File{output: rotatingFile{name: name, opts: opts}}
	f.format = opts.Format
	f.out = &f.output
	if err := f.output.open(); err != nil {
		return nil, err
	}
	return f, nil
}

// Reopen opens the log file again by its name, for use after an external tool has renamed the file. If opening fails,
// the previously opened file stays in use. [C-15]
func (f *File) Reopen() error {
	f.mu.Lock()
	old := f.output.file
	err := f.output.open()
	f.mu.Unlock()
	if err != nil {
		return err
	}
	f.Noticef("File log re-opened")
	return closeFile(old)
}

// Close closes the file. Lines that are logged afterwards are discarded.
func (f *File) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	old := f.output.file
	f.output.file = nil
	return closeFile(old)
}

// closeFile closes a file that may be nil.
func closeFile(f *os.File) error {
	if f == nil {
		return nil
	}
	if err := f.Close(); err != nil {
		return fmt.Errorf("close log file: %w", err)
	}
	return nil
}

// open opens or creates the file s.name and directs further writes to it.
func (s *rotatingFile) open() error {
	file, err := os.OpenFile(s.name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, fileMode)
	if err != nil {
		return fmt.Errorf("open log file: %w", err)
	}
	info, err := file.Stat()
	if err != nil {
		return errors.Join(fmt.Errorf("open log file: %w", err), closeFile(file))
	}
	s.file = file
	s.size = info.Size()
	s.rotateAtSize = s.opts.SizeLimit
	return nil
}

// Write appends a line to the file, and rotates the file if it has exceeded the size limit.
func (s *rotatingFile) Write(line []byte) (int, error) {
	if s.file == nil {
		return 0, os.ErrClosed
	}
	n, err := s.file.Write(line)
	s.size += int64(n)
	if s.rotateAtSize > 0 && s.size > s.rotateAtSize {
		s.rotate()
	}
	if err != nil {
		return n, fmt.Errorf("write log file: %w", err)
	}
	return n, nil
}

// rotate renames the log file to a backup name and starts a new file, whose first line reports the rotation. If that
// fails, it keeps writing to the old file, and retries after another SizeLimit bytes rather than on every line.
func (s *rotatingFile) rotate() {
	old := s.file
	backup := s.name + "." + time.Now().Format(backupLayout)
	err := s.moveTo(backup)
	if err == nil {
		err = s.open()
		if err == nil {
			// The \r makes this line end in \r\n, like the same notice in nats-server. [C-14]
			s.logRotationEvent(levelInfo, "Rotated log, backup saved as %q\r", backup)
			if err := closeFile(old); err != nil {
				s.logRotationEvent(levelError, "%v\r", err)
			}
			s.removeOldBackups()
			return
		}
		// The new file could not be opened, so logging continues in the old file. Try to give it its name back, since
		// nobody would look for the log under the backup name.
		err = errors.Join(err, os.Rename(backup, s.name))
	}
	s.rotateAtSize = s.size + s.opts.SizeLimit
	s.logRotationEvent(levelError, "Unable to rotate log file: %v\r", err)
}

// moveTo renames the open log file to backup. It fails if s.name no longer refers to the open file, which happens
// when somebody moves the log away and puts another file in its place.
func (s *rotatingFile) moveTo(backup string) error {
	current, err := s.file.Stat()
	if err != nil {
		return err
	}
	named, err := os.Lstat(s.name)
	if err != nil {
		return err
	}
	if !os.SameFile(current, named) {
		return fmt.Errorf("%s is another file now", s.name)
	}
	if _, err := os.Lstat(backup); err == nil {
		return fmt.Errorf("%s exists", backup)
	}
	return os.Rename(s.name, backup)
}

// logRotationEvent writes a line about the log file itself.
func (s *rotatingFile) logRotationEvent(lv level, format string, v ...any) {
	n, err := s.file.Write(s.opts.appendLine(nil, time.Now(), lv, format, v))
	if err == nil {
		s.size += int64(n)
	}
}

// removeOldBackups removes the oldest backups beyond MaxFiles.
func (s *rotatingFile) removeOldBackups() {
	if s.opts.MaxFiles <= 0 {
		return
	}
	backups := s.backups()
	for len(backups) > s.opts.MaxFiles-1 {
		if err := os.Remove(backups[0]); err != nil {
			s.logRotationEvent(levelError, "Unable to remove log file: %v\r", err)
		}
		backups = backups[1:]
	}
}

// backups lists the rotated files, oldest first. It includes only names that end in a timestamp, so that unrelated
// files in the log's directory are never removed.
func (s *rotatingFile) backups() []string {
	dir, base := filepath.Split(s.name)
	if dir == "" {
		dir = "."
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	// A backup from the future was made while the clock was ahead, so it is older than the one just made. The hour
	// allows for the end of daylight saving time.
	var list, fromFuture []string
	latest := time.Now().Add(time.Hour).Format(backupLayout)
	for _, e := range entries {
		suffix, ok := strings.CutPrefix(e.Name(), base+".")
		if !ok || !e.Type().IsRegular() {
			continue
		}
		if _, err := time.Parse(backupLayout, suffix); err != nil {
			continue
		}
		name := filepath.Join(dir, e.Name())
		if suffix > latest {
			fromFuture = append(fromFuture, name)
		} else {
			list = append(list, name)
		}
	}
	return slices.Concat(fromFuture, list) // ReadDir has sorted each by name
}

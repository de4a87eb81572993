package conf

import (
	"errors"
	"fmt"
	"time"
)

// DefaultHistoryMaxBytes is the size of a history on disk that has only a max_age. [I-32]
const DefaultHistoryMaxBytes = 1 << 30

// The ranges of the sizes in the history block, in bytes. A search reads all of the memory, so that has an upper limit.
const (
	minHistoryBytes  = 16 << 10
	maxHistoryMemory = 256 << 20
)

// HistoryOpts configures the history of dropped messages and of the results of standing watches. The zero value keeps 4
// MB of it in memory, and up to 8 MB in the store directory if the server has one. [I-31] [I-32]
type HistoryOpts struct {
	// MaxMemory is the size in memory, in bytes; 0 selects the default.
	MaxMemory int64
	// MaxBytes is the size on disk; 0 selects DefaultHistoryMaxBytes if MaxAge is set.
	MaxBytes int64
	// MaxAge is how long records are kept; 0 means until there is no room for them.
	MaxAge time.Duration
	// MemoryOnly keeps the history off the disk.
	MemoryOnly bool
}

// IsOnDisk reports whether the options ask for a history in the store directory, in the place of the default one.
func (h HistoryOpts) IsOnDisk() bool { return !h.MemoryOnly && (h.MaxBytes > 0 || h.MaxAge > 0) }

var historyFields = optionDecoders[HistoryOpts]{
	"max_memory":  sizeOption(func(h *HistoryOpts) *int64 { return &h.MaxMemory }),
	"max_bytes":   sizeOption(func(h *HistoryOpts) *int64 { return &h.MaxBytes }),
	"memory_only": boolOption(func(h *HistoryOpts) *bool { return &h.MemoryOnly }),
	"max_age":     durationOption(func(h *HistoryOpts) *time.Duration { return &h.MaxAge }),
}

// checkHistory validates the history block.
func (o *Options) checkHistory() error {
	switch h := o.MsgTrace.History; {
	case h.MaxAge < 0:
		return errors.New("max_age cannot be negative")
	case h.MemoryOnly && h.MaxBytes != 0:
		return errors.New("max_bytes is the size on disk, which memory_only turns off: remove one of them")
	case h.MaxBytes != 0 && h.MaxBytes < minHistoryBytes:
		return fmt.Errorf("max_bytes should be at least 16KB, got %d", h.MaxBytes)
	case h.MaxMemory != 0 && (h.MaxMemory < minHistoryBytes || h.MaxMemory > maxHistoryMemory):
		return fmt.Errorf("max_memory should be between 16KB and 256MB, got %d", h.MaxMemory)
	case h.IsOnDisk() && o.StoreDir == "" && !o.JetStream:
		return errors.New("max_age and max_bytes keep the history on disk, which needs a directory: set store_dir or -sd, or enable JetStream")
	}
	return nil
}

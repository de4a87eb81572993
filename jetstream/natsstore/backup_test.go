package natsstore

import (
	"archive/tar"
	"bytes"
	"errors"
	"strings"
	"testing"
)

// unlimitedMemory grants every reservation.
type unlimitedMemory struct{}

func (unlimitedMemory) Reserve(int) error        { return nil }
func (unlimitedMemory) ReserveBuffer(int) error  { return nil }
func (unlimitedMemory) ReservePending(int) error { return nil }
func (unlimitedMemory) Release()                 {}

// A malformed backup is refused with the reason. [J-121]
func TestMalformedBackupIsRefused(t *testing.T) {
	type file struct {
		tar.Header
		content string
	}
	plain := func(name, content string) file {
		return file{tar.Header{Name: name, Size: int64(len(content))}, content}
	}
	config := plain("meta.inf", `{"name":"S"}`)
	index := string([]byte{indexMagic, 4, 1, 40, 1, 2, 1, 2, 1, 3}) + "a.b\x01\x01\x01\x01\x01\x28\x01\x00\x01\x00\x00\x00\x00\x0112345678"
	for _, c := range []struct {
		name  string
		files []file
		why   string
	}{
		{"a link", []file{config, {Header: tar.Header{Name: "msgs/1.blk", Typeflag: tar.TypeSymlink, Linkname: "2.blk"}}}, "no plain file"},
		{"a block first", []file{plain("msgs/1.blk", ""), config}, "does not begin with its configuration"},
		{"an empty configuration", []file{plain("meta.inf", "")}, `"meta.inf": EOF`},
		{"a truncated configuration", []file{{config.Header, config.content[:5]}}, "unexpected EOF"},
		{"no name", []file{plain("meta.inf", "{}")}, "has no name"},
		{"a huge block", []file{config, {Header: tar.Header{Name: "msgs/1.blk", Size: maxBlockBytes + 1}}}, errTooLarge.Error()},
		{"a wrong checksum", []file{config, plain("msgs/index.db", index)}, "index does not verify"},
	} {
		// The writer is not closed, because some archives end in the middle of a file.
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		for i := range c.files {
			if err := w.WriteHeader(&c.files[i].Header); err != nil {
				t.Fatal(err)
			}
			if _, err := w.Write([]byte(c.files[i].content)); err != nil {
				t.Fatal(err)
			}
		}
		v := &BackupVisitor{Memory: unlimitedMemory{}}
		v.Block = func(int, uint64, int64) error { return nil }
		if _, err := ReadTar(&archive, v); !errors.Is(err, ErrBackup) || !strings.Contains(err.Error(), c.why) {
			t.Errorf("%s: %v, want %q", c.name, err, c.why)
		}
	}
}

package file

import (
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// TestCloseIdleFiles checks that a store can close its files and reopens them on demand. A server opens all its streams
// before it serves any, so with thousands of streams it would otherwise run out of file descriptors.
func TestCloseIdleFiles(t *testing.T) {
	disk := vfs.NewMem()
	for i := range uint64(3) {
		s, err := Open(Options{FS: disk, Dir: "x"})
		if err != nil {
			t.Fatal(err)
		}
		for j := range uint64(2) {
			s.CloseIdleFiles()
			if n := s.files.NumOpen(); n != 0 {
				t.Errorf("%d files are open", n)
			}
			if n, err := s.Append([]store.Record{{Time: 1, Subject: []byte("a")}}, false); n != 1 || err != nil {
				t.Fatalf("%d stored: %v", n, err)
			}
			if err := s.Commit(0); err != nil {
				t.Fatal(err)
			}
			s.CloseIdleFiles()
			var r store.Record
			if err := s.Load(2*i+j+1, &r); err != nil || string(r.Subject) != "a" {
				t.Errorf("message %d is %q: %v", 2*i+j+1, r.Subject, err)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

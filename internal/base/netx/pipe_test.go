package netx

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// One end can write a last message and close while the other end is still writing. The other end can then still read
// that message.
func TestPipeDeliversDataWrittenBeforeClose(t *testing.T) {
	a, b := Pipe()
	if _, err := a.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Write([]byte("go away")); err != nil {
		t.Fatal(err)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Write([]byte("more")); err != nil {
		t.Errorf("a write before the last message is read: %v", err)
	}
	if text, err := io.ReadAll(a); err != nil || string(text) != "go away" {
		t.Errorf("it reads %q: %v", text, err)
	}
	if _, err := a.Write([]byte("more")); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a write to nobody: %v", err)
	}
	if _, err := b.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a read of the closed end: %v", err)
	}
}

// A write blocks when the pipe's buffer is full, and a deadline ends a blocked read or write.
func TestPipeBackpressureAndDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := Pipe()
		text := strings.Repeat("x", 3*pipeBufferBytes)
		done := make(chan error, 1)
		go func() {
			_, err := io.WriteString(a, text)
			done <- errors.Join(err, a.Close())
		}()
		synctest.Wait()
		select {
		case err := <-done:
			t.Fatalf("it takes everything: %v", err)
		default:
		}
		if got, err := io.ReadAll(b); err != nil || string(got) != text {
			t.Errorf("%d of %d bytes arrive: %v", len(got), len(text), err)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
		a, b = Pipe()
		for name, wait := range map[string]func() error{
			"read": func() error {
				_, err := a.Read(make([]byte, 1))
				return err
			},
			"write": func() error {
				_, err := io.WriteString(a, text)
				return err
			},
		} {
			start := time.Now()
			if err := a.SetDeadline(start.Add(time.Second)); err != nil {
				t.Fatal(err)
			}
			if err := wait(); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != time.Second {
				t.Errorf("%s: %v after %v", name, err, time.Since(start))
			}
		}
		_ = b.Close() // never fails
	})
}

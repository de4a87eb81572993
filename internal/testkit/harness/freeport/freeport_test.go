package freeport

import "testing"

// A port stays reserved for its caller even while nobody listens on it, however many other ports are handed out.
func TestPortIsNotReturnedTwice(t *testing.T) {
	kept, err := Next()
	if err != nil {
		t.Fatal(err)
	}
	defer Release(kept)
	for range 2 * blockSize {
		port, err := Next()
		if err != nil || port == kept {
			t.Fatalf("Next = %d, %v while %d is taken", port, err, kept)
		}
		Release(port)
	}
}

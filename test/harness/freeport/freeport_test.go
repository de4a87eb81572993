package freeport

import "testing"

// A port on which nobody listens yet stays its caller's, however many others are handed out.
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

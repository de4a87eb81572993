package format

import (
	"errors"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
)

// TestSeal checks that Unseal decrypts sealed data only if it is given the key that Seal used, whether as the current
// or the previous key.
func TestSeal(t *testing.T) {
	one, two := []byte("one"), []byte("two")
	for _, c := range []Cipher{NoCipher, AESGCM, ChaCha} {
		sealed, err := Seal(c, one, []byte("text"))
		if err != nil {
			t.Fatal(err)
		}
		for _, keys := range [][][]byte{{one, nil}, {two, one}} {
			if text, err := Unseal(c, keys, sealed); err != nil || string(text) != "text" {
				t.Errorf("cipher %d: %q, %v", c, text, err)
			}
		}
		if c == NoCipher {
			continue
		}
		if _, err := Unseal(c, [][]byte{two, nil}, sealed); !errors.Is(err, store.ErrKey) {
			t.Errorf("cipher %d with another key: %v", c, err)
		}
		for i := range sealed {
			sealed[i] ^= 1
			if text, err := Unseal(c, [][]byte{one}, sealed); err == nil {
				t.Errorf("cipher %d: with byte %d changed it is %q", c, i, text)
			}
			sealed[i] ^= 1
			if _, err := Unseal(c, [][]byte{one}, sealed[:i]); err == nil {
				t.Errorf("cipher %d: %d bytes of it are enough", c, i)
			}
		}
	}
}

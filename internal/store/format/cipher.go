package format

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/midge-nats/midge/jetstream/store"
)

// Cipher is how a stream is encrypted at rest. [J-127]
type Cipher uint8

// The ciphers. The quoted names are the values of the cipher option in the server's configuration.
const (
	NoCipher  Cipher = iota
	AESGCM           // "aes"
	ChaCha           // "chacha"
	cipherEnd        // one more than the highest valid Cipher
)

const (
	saltBytes     = 16
	tagBytes      = 16
	nonceBytes    = 12
	keyCheckBytes = 16 + tagBytes
)

// keyHint is the information that a file stores about its encryption key: a 16-byte salt and a 32-byte check value.
// The check value is a block of zeros encrypted with the key, and detects a wrong key. The keyHint of an unencrypted
// file is all zeros.
type keyHint [saltBytes + keyCheckBytes]byte

// newFileKey derives the encryption key of a new file, or returns nil for NoCipher. Every file has its own key, so
// the file offset can serve as the nonce. No offset of a file is encrypted twice, because a segment is never written
// to again after a write has failed.
func newFileKey(c Cipher, key []byte, purpose string) (a cipher.AEAD, hint keyHint, err error) {
	if c == NoCipher {
		return nil, hint, nil
	}
	_, _ = rand.Read(hint[:saltBytes]) // rand.Read never returns an error; it crashes the process instead
	a, err = newAEAD(c, key, hint[:saltBytes], purpose)
	if err != nil {
		return nil, hint, err
	}
	var n [nonceBytes]byte
	a.Seal(hint[:saltBytes], nonceAt(&n, keyCheckOffset), make([]byte, keyCheckBytes-tagBytes), nil)
	return a, hint, nil
}

// openFileKey returns the cipher of an existing file, derived from whichever of the given keys matches the file's
// keyHint. It returns nil for NoCipher.
func openFileKey(c Cipher, keys [][]byte, hint keyHint, purpose string) (cipher.AEAD, error) {
	if c == NoCipher {
		return nil, nil
	}
	a, _, err := openSealed(c, keys, hint[:saltBytes], purpose, keyCheckOffset, hint[saltBytes:])
	return a, err
}

// openSealed tries each of the given keys to decrypt data that was encrypted with the nonce for offset off. It returns
// the matching cipher and the plaintext, or ErrKey.
func openSealed(c Cipher, keys [][]byte, salt []byte, purpose string, off uint64, sealed []byte) (cipher.AEAD, []byte, error) {
	var n [nonceBytes]byte
	for _, key := range keys {
		if len(key) == 0 {
			continue
		}
		a, err := newAEAD(c, key, salt, purpose)
		if err != nil {
			return nil, nil, err
		}
		if data, err := a.Open(nil, nonceAt(&n, off), sealed, nil); err == nil {
			return a, data, nil
		}
	}
	return nil, nil, store.ErrKey
}

// newAEAD derives a file's own key from the given key and salt, and returns a cipher that uses the derived key. The
// purpose argument names the kind of file, such as "segment", and is part of the derivation.
func newAEAD(c Cipher, key []byte, salt []byte, purpose string) (cipher.AEAD, error) {
	if len(key) == 0 {
		return nil, store.ErrKey
	}
	k, err := hkdf.Key(sha256.New, key, salt, "midge store "+purpose, 32)
	if err != nil {
		return nil, fmt.Errorf("derive key: %w", err)
	}
	switch c {
	case AESGCM:
		block, err := aes.NewCipher(k)
		if err != nil {
			return nil, fmt.Errorf("aes: %w", err)
		}
		return cipher.NewGCM(block)
	case ChaCha:
		return chacha20poly1305.New(k)
	default:
		return nil, fmt.Errorf("unknown cipher %d: %w", c, store.ErrKey)
	}
}

// nonceAt returns the nonce for the data at a file offset or page number, using n as the buffer.
func nonceAt(n *[nonceBytes]byte, off uint64) []byte {
	binary.LittleEndian.PutUint64(n[4:], off)
	return n[:]
}

// keyCheckOffset is the file offset that serves as the nonce for a keyHint's check value. No file has data at this
// offset, so the nonce is used for nothing else.
const keyCheckOffset = 1 << 63

// Seal encrypts a standalone piece of data. It is for data that is kept outside a stream's store but could reveal
// something about the stream's messages. With NoCipher it returns data unchanged.
func Seal(c Cipher, key, data []byte) ([]byte, error) {
	if c == NoCipher {
		return data, nil
	}
	var salt [saltBytes]byte
	_, _ = rand.Read(salt[:]) // never fails
	a, err := newAEAD(c, key, salt[:], "sealed")
	if err != nil {
		return nil, err
	}
	var n [nonceBytes]byte
	return a.Seal(salt[:], n[:], data, nil), nil
}

// Unseal decrypts data that Seal has encrypted with one of the given keys. It returns ErrKey if the data was encrypted
// with a different key, or is not encrypted.
func Unseal(c Cipher, keys [][]byte, sealed []byte) ([]byte, error) {
	if c == NoCipher {
		return sealed, nil
	}
	if len(sealed) < saltBytes {
		return nil, store.ErrKey
	}
	_, data, err := openSealed(c, keys, sealed[:saltBytes], "sealed", 0, sealed[saltBytes:])
	return data, err
}

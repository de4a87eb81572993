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

// The ciphers, by the names of the cipher option.
const (
	NoCipher Cipher = iota
	AESGCM          // "aes"
	ChaCha          // "chacha"
	cipherEnd
)

const (
	saltBytes  = 16
	tagBytes   = 16
	nonceBytes = 12
	checkBytes = 16 + tagBytes
)

// keyHint is what a file stores about its key: salt 16 | check 32. The check is zeros sealed with the key,
// and detects a wrong key. It is all zeros without a cipher.
type keyHint [saltBytes + checkBytes]byte

// newFileKey derives the key of a new file, nil without a cipher. Every file has its own, so
// that the offset in it can serve as the nonce: no offset of a file is sealed twice, because a
// segment whose write failed is not written again.
func newFileKey(c Cipher, key []byte, use string) (a cipher.AEAD, hint keyHint, err error) {
	if c == NoCipher {
		return nil, hint, nil
	}
	_, _ = rand.Read(hint[:saltBytes]) // never fails: it ends the process instead
	if a, err = newAEAD(c, key, hint[:saltBytes], use); err != nil {
		return nil, hint, err
	}
	var n [nonceBytes]byte
	a.Seal(hint[:saltBytes], nonceAt(&n, noOffset), make([]byte, checkBytes-tagBytes), nil)
	return a, hint, nil
}

// openFileKey finds the key of a file among those given, nil without a cipher.
func openFileKey(c Cipher, keys [][]byte, hint keyHint, use string) (cipher.AEAD, error) {
	if c == NoCipher {
		return nil, nil
	}
	a, _, err := openSealed(c, keys, hint[:saltBytes], use, noOffset, hint[saltBytes:])
	return a, err
}

// openSealed opens what was sealed at an offset with one of the keys.
func openSealed(c Cipher, keys [][]byte, salt []byte, use string, off uint64, sealed []byte) (cipher.AEAD, []byte, error) {
	var n [nonceBytes]byte
	for _, key := range keys {
		if len(key) == 0 {
			continue
		}
		a, err := newAEAD(c, key, salt, use)
		if err != nil {
			return nil, nil, err
		}
		if data, err := a.Open(nil, nonceAt(&n, off), sealed, nil); err == nil {
			return a, data, nil
		}
	}
	return nil, nil, store.ErrKey
}

// newAEAD derives the key of one file.
func newAEAD(c Cipher, key []byte, salt []byte, use string) (cipher.AEAD, error) {
	if len(key) == 0 {
		return nil, store.ErrKey
	}
	k, err := hkdf.Key(sha256.New, key, salt, "midge store "+use, 32)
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

// nonceAt returns the nonce of what is sealed at an offset or page.
func nonceAt(n *[nonceBytes]byte, off uint64) []byte {
	binary.LittleEndian.PutUint64(n[4:], off)
	return n[:]
}

// noOffset is an offset that no data in a file has.
const noOffset = 1 << 63

// Seal encrypts data that is stored outside a stream's store and reveals something about its messages.
// Without a cipher it returns data unchanged.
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

// Unseal opens what Seal has sealed with one of the keys. ErrKey means that it was
// sealed with another one, or not at all.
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

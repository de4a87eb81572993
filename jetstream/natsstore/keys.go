package natsstore

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"

	"golang.org/x/crypto/chacha20"
	"golang.org/x/crypto/chacha20poly1305"
)

// ErrKey means that a stream is encrypted and none of the keys can decrypt it.
var ErrKey = errors.New("encrypted, and the key does not open it")

// Keys are the configured keys that a store may be encrypted with: the current key first, then earlier ones.
type Keys []string

// The layout of a key file, with sizes in bytes. The size of the file shows which cipher was used.
//
//	0       nonce            nonce+32  nonce+48
//	+-------+----------------+---------+
//	| nonce | encrypted seed | tag     |
//	+-------+----------------+---------+
//
// The nonce has 24 bytes for ChaCha and 16 for AES.
const (
	seedBytes          = 32
	tagBytes           = 16
	aesNonceBytes      = 16
	chachaKeyFileBytes = chacha20poly1305.NonceSizeX + seedBytes + tagBytes
	aesKeyFileBytes    = aesNonceBytes + seedBytes + tagBytes
)

// decrypter decrypts the files that belong to one nats-server key file, using the secret seed from that key file. A nil
// *decrypter stands for no encryption and leaves the data unchanged.
type decrypter struct {
	aes         bool // the cipher is AES rather than ChaCha
	seed, nonce []byte
}

// openKeyFile decrypts a key file, trying each of the configured keys. The key that encrypts the file is derived from
// the configured key, the account and ownerName. ownerName identifies the stream, consumer or block that the file
// belongs to.
func openKeyFile(file []byte, keys Keys, account, ownerName string) (*decrypter, error) {
	s := &decrypter{aes: len(file) == aesKeyFileBytes}
	n := chacha20poly1305.NonceSizeX
	if s.aes {
		n = aesNonceBytes
	} else if len(file) != chachaKeyFileBytes {
		return nil, fmt.Errorf("key file has %d bytes: %w", len(file), ErrKey)
	}
	s.nonce = file[:n]
	for _, key := range keys {
		if key == "" {
			continue
		}
		mac := hmac.New(sha256.New, []byte(key))
		mac.Write([]byte(account + ownerName)) // a hash never fails
		box, err := s.aead(mac.Sum(nil))
		if err != nil {
			return nil, err
		}
		s.seed, err = box.Open(nil, s.nonce, file[n:], nil)
		if err == nil {
			return s, nil
		}
	}
	return nil, ErrKey
}

func (s *decrypter) aead(key []byte) (cipher.AEAD, error) {
	if !s.aes {
		return chacha20poly1305.NewX(key)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithNonceSize(block, aesNonceBytes)
}

// decryptFile decrypts a file that begins with its own nonce, as configurations, consumer states and indexes do.
func (s *decrypter) decryptFile(file []byte) ([]byte, error) {
	if s == nil {
		return file, nil
	}
	if len(file) < len(s.nonce) {
		return nil, ErrKey
	}
	return s.decryptWithNonce(file[:len(s.nonce)], file[len(s.nonce):])
}

func (s *decrypter) decryptWithNonce(nonce, sealed []byte) ([]byte, error) {
	box, err := s.aead(s.seed)
	if err != nil {
		return nil, err
	}
	plain, err := box.Open(nil, nonce, sealed, nil)
	if err != nil {
		return nil, ErrKey
	}
	return plain, nil
}

// decryptBlock decrypts a whole block in place with a stream cipher. The cipher is not authenticated, so only the
// checksums of the records reveal a wrong key.
func (s *decrypter) decryptBlock(block []byte) error {
	if s == nil {
		return nil
	}
	if !s.aes {
		c, err := chacha20.NewUnauthenticatedCipher(s.seed, s.nonce)
		if err != nil {
			return err
		}
		c.XORKeyStream(block, block)
		return nil
	}
	b, err := aes.NewCipher(s.seed)
	if err != nil {
		return err
	}
	cipher.NewCTR(b, s.nonce).XORKeyStream(block, block)
	return nil
}

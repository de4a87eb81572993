// Package textfile reads text files in the encodings that editors and shells commonly produce: UTF-8 with or without
// a byte-order mark, and the UTF-16 of Windows. Any other encoding cannot be guessed reliably, so it is refused with
// the position of the first invalid byte.
package textfile

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/midge-nats/midge/internal/base/redact"
)

// EncodingError reports the first byte of a text that is not valid UTF-8.
type EncodingError struct {
	Line, Column int  // from 1; the column counts bytes
	Byte         byte // the invalid byte
}

// Error implements error.
func (e *EncodingError) Error() string {
	return fmt.Sprintf("line %d, column %d: byte 0x%X is not UTF-8: the file was saved in another encoding, such as Latin-1 or Windows-1252; save it as UTF-8",
		e.Line, e.Column, e.Byte)
}

var (
	errUTF32 = errors.New("the file was saved as UTF-32; save it as UTF-8")
	errUTF16 = errors.New("the file was saved as UTF-16 and is cut off or damaged; save it as UTF-8")
)

// Byte-order marks.
var (
	bomUTF8    = []byte{0xEF, 0xBB, 0xBF}
	bomUTF16LE = []byte{0xFF, 0xFE}
	bomUTF16BE = []byte{0xFE, 0xFF}
	bomUTF32LE = []byte{0xFF, 0xFE, 0, 0}
	bomUTF32BE = []byte{0, 0, 0xFE, 0xFF}
)

// maxKeyMaterialBytes is the maximum size, in bytes, of a file of certificates, keys or tokens. For comparison, a
// bundle of all certificate authorities that browsers trust takes 300 kB.
const maxKeyMaterialBytes = 64 << 20

// ReadKeyMaterial reads a file of certificates, keys or tokens, and returns its content for a PEM or credentials
// decoder. Unlike Read, it accepts invalid UTF-8: decoders read only the ASCII between the BEGIN and END lines, so
// comments outside those lines may be in any encoding.
func ReadKeyMaterial(name string) ([]byte, error) {
	text, err := ReadAnyEncoding(name)
	return CleanKeyMaterial(text), err
}

// CleanKeyMaterial prepares certificates, keys and tokens for their strict decoders. It removes empty lines, trims
// blanks and invisible characters from each line, and converts line endings to LF. Editors, mail programs and file
// concatenation often introduce such flaws.
func CleanKeyMaterial(text []byte) (clean []byte) {
	for line := range bytes.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		line = bytes.TrimFunc(line, isInvisible)
		if len(line) == 0 {
			continue
		}
		if bytes.HasPrefix(line, []byte("---")) {
			line = bytes.ReplaceAll(line, []byte("\u00a0"), []byte(" "))
			// Files that lack a final newline run together when they are concatenated.
			line = bytes.ReplaceAll(line, []byte("----------BEGIN"), []byte("-----\n-----BEGIN"))
		}
		clean = append(append(clean, line...), '\n')
	}
	return clean
}

// isInvisible reports whether r is white space, a control character or a format character, such as a byte-order mark.
func isInvisible(r rune) bool { return unicode.IsSpace(r) || unicode.In(r, unicode.Cc, unicode.Cf) }

// ReadAnyEncoding is like Read, but if the file's encoding is unknown, it returns the undecoded bytes instead of an
// error.
func ReadAnyEncoding(name string) ([]byte, error) {
	raw, err := readAll(name, maxKeyMaterialBytes)
	if err != nil {
		return nil, err
	}
	text := raw
	if decoded, err := Decode(raw); err == nil {
		text = []byte(decoded)
	}
	// A file without any LF may use bare CR line endings.
	if !bytes.Contains(text, []byte("\n")) {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	return text, nil
}

// LoadKeyPair reads a certificate and its key as [tls.LoadX509KeyPair] does.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadKeyMaterial(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadKeyMaterial(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

func readAll(name string, limit int64) ([]byte, error) {
	f, err := open(name)
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		// Users sometimes pass the key itself instead of a file name, and it must not appear in the error.
		e.Path = redact.Keys(e.Path)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	raw, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(raw)) > limit {
		return nil, fmt.Errorf("%s: file is larger than %d bytes", name, limit)
	}
	return raw, nil
}

// Read returns the text of a file as UTF-8. It returns an error if the file is larger than limit bytes.
func Read(name string, limit int64) (string, error) {
	raw, err := readAll(name, limit)
	if err != nil {
		return "", err
	}
	text, err := Decode(raw)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// Decode converts raw from UTF-8 or UTF-16 to a UTF-8 string without a byte-order mark.
func Decode(raw []byte) (string, error) {
	switch {
	case bytes.HasPrefix(raw, bomUTF32LE), bytes.HasPrefix(raw, bomUTF32BE):
		return "", errUTF32
	case bytes.HasPrefix(raw, bomUTF16LE):
		return decodeUTF16(raw[2:], binary.LittleEndian)
	case bytes.HasPrefix(raw, bomUTF16BE):
		return decodeUTF16(raw[2:], binary.BigEndian)
	// Recognize UTF-16 without a byte-order mark by its alternating zero bytes, which UTF-8 text does not have.
	case len(raw) > 3 && raw[0] != 0 && raw[1] == 0 && raw[3] == 0:
		return decodeUTF16(raw, binary.LittleEndian)
	case len(raw) > 3 && raw[0] == 0 && raw[1] != 0 && raw[2] == 0:
		return decodeUTF16(raw, binary.BigEndian)
	}
	raw = bytes.TrimPrefix(raw, bomUTF8)
	if !utf8.Valid(raw) {
		return "", findEncodingError(raw)
	}
	return string(raw), nil
}

func decodeUTF16(raw []byte, order binary.ByteOrder) (string, error) {
	if len(raw)%2 != 0 {
		return "", errUTF16
	}
	units := make([]uint16, len(raw)/2)
	for i := range units {
		units[i] = order.Uint16(raw[2*i:])
	}
	text := make([]byte, 0, len(units))
	for i := 0; i < len(units); i++ {
		r := rune(units[i])
		if utf16.IsSurrogate(r) {
			i++
			if i == len(units) {
				return "", errUTF16
			}
			r = utf16.DecodeRune(r, rune(units[i]))
			if r == utf8.RuneError {
				return "", errUTF16
			}
		}
		text = utf8.AppendRune(text, r)
	}
	return string(text), nil
}

// findEncodingError returns an *EncodingError with the position of the first byte that is not valid UTF-8.
func findEncodingError(raw []byte) error {
	e := &EncodingError{Line: 1, Column: 1}
	for i := 0; i < len(raw); {
		r, size := utf8.DecodeRune(raw[i:])
		if r == utf8.RuneError && size == 1 {
			e.Byte = raw[i]
			return e
		}
		if r == '\n' {
			e.Line, e.Column = e.Line+1, 1
		} else {
			e.Column += size
		}
		i += size
	}
	return errUTF16 // not reached: the caller has checked that raw is invalid
}

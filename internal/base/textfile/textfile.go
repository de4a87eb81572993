// Package textfile reads text files as editors and shells save them: in UTF-8, or in UTF-16 with a byte-order mark.
package textfile

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"unicode"
	"unicode/utf8"

	utf "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/midge-nats/midge/internal/base/redact"
)

// maxKeyMaterialBytes is the maximum size, in bytes, of a file of certificates, keys or tokens. For comparison, a
// bundle of all certificate authorities that browsers trust takes 300 kB.
const maxKeyMaterialBytes = 64 << 20

// ReadKeyMaterial reads a file of certificates, keys or tokens, and returns its content for a PEM or credentials
// decoder. Unlike Read, it accepts invalid UTF-8: decoders read only the ASCII between the BEGIN and END lines, so
// comments outside those lines may be in any encoding.
func ReadKeyMaterial(name string) ([]byte, error) {
	raw, err := readAll(name, maxKeyMaterialBytes)
	if err != nil {
		return nil, err
	}
	text, err := applyByteOrderMark(raw)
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

// Decode converts raw to UTF-8 without a byte-order mark. For another encoding, the error has the position of the first
// byte that is not text.
func Decode(raw []byte) (string, error) {
	decoded, err := applyByteOrderMark(raw)
	if err != nil {
		return "", err
	}
	text := string(decoded)
	for i, r := range text {
		isInvalid := r == utf8.RuneError && !strings.HasPrefix(text[i:], string(utf8.RuneError))
		if r == 0 || isInvalid {
			line := 1 + strings.Count(text[:i], "\n")
			column := i - strings.LastIndexByte(text[:i], '\n')
			return "", fmt.Errorf("line %d, column %d: byte 0x%02X is not UTF-8 text: the file was saved in another encoding; save it as UTF-8",
				line, column, text[i])
		}
	}
	return text, nil
}

func applyByteOrderMark(raw []byte) ([]byte, error) {
	text, _, err := transform.Bytes(utf.BOMOverride(transform.Nop), raw)
	return text, err
}

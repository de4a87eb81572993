package textfile_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/midge-nats/midge/internal/base/textfile"
)

func TestDecode(t *testing.T) {
	for name, row := range map[string]struct{ raw, want, problem string }{
		"plain":                 {"port: 1\n", "port: 1\n", ""},
		"empty":                 {"", "", ""},
		"UTF-8 with a mark":     {"\xEF\xBB\xBFname: \"ä\"", `name: "ä"`, ""},
		"UTF-16, Windows":       {"\xFF\xFEa\x00:\x00\xE4\x00", "a:ä", ""},
		"UTF-16, big end first": {"\xFE\xFF\x00a\x00:\x00\xE4", "a:ä", ""},
		"UTF-16 without a mark": {"a\x00:\x00b\x00", "", "line 1, column 2: byte 0x00 is not UTF-8"},
		"beyond 16 bits":        {"\xFF\xFE\x3D\xD8\x00\xDE", "😀", ""},
		"replacement character": {"a\uFFFD", "a\uFFFD", ""},
		"UTF-32":                {"\xFF\xFE\x00\x00a\x00\x00\x00", "", "another encoding"},
		"Latin-1":               {"a: 1\npassword: gr\xFCn\n", "", "line 2, column 13: byte 0xFC is not UTF-8"},
	} {
		t.Run(name, func(t *testing.T) {
			text, err := textfile.Decode([]byte(row.raw))
			switch {
			case row.problem == "" && (err != nil || text != row.want):
				t.Errorf("%q, %v; want %q", text, err, row.want)
			case row.problem != "" && (err == nil || !strings.Contains(err.Error(), row.problem)):
				t.Errorf("%q, %v; want a message with %q", text, err, row.problem)
			}
		})
	}
}

func TestReadLimit(t *testing.T) {
	name := filepath.Join(t.TempDir(), "text")
	if err := os.WriteFile(name, []byte("12345"), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, err := textfile.Read(name, 5); err != nil || text != "12345" {
		t.Errorf("at the limit: %q, %v", text, err)
	}
	if _, err := textfile.Read(name, 4); err == nil || !strings.Contains(err.Error(), name) {
		t.Errorf("above the limit: %v", err)
	}
	if _, err := textfile.Read(name+"x", 5); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("missing: %v", err)
	}
}

// ReadKeyMaterial reads PEM files in the encodings of Windows, with bare CR line endings, and with comments in Latin-1.
func TestReadKeyMaterial(t *testing.T) {
	const pem = "-----BEGIN X-----\nAAAA\n-----END X-----\n"
	utf16 := "\xFF\xFE"
	for _, c := range pem {
		utf16 += string(c) + "\x00"
	}
	for name, row := range map[string]struct{ raw, want string }{
		"UTF-16":                 {utf16, pem},
		"mark":                   {"\xEF\xBB\xBF" + pem, pem},
		"comment in Latin-1":     {"gr\xFCn\n" + pem, "gr\xFCn\n" + pem},
		"carriage returns alone": {strings.ReplaceAll(pem, "\n", "\r"), pem},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "x.pem")
			if err := os.WriteFile(file, []byte(row.raw), 0o600); err != nil {
				t.Fatal(err)
			}
			if text, err := textfile.ReadKeyMaterial(file); err != nil || string(text) != row.want {
				t.Errorf("%q, %v; want %q", text, err, row.want)
			}
		})
	}
}

// Any file is returned as UTF-8, or is an error.
func FuzzDecode(f *testing.F) {
	f.Add([]byte("\xFF\xFEa\x00"))
	f.Add([]byte("\xEF\xBB\xBFa"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		if text, err := textfile.Decode(raw); err == nil && !utf8.ValidString(text) {
			t.Errorf("%q is not UTF-8", text)
		}
	})
}

func FuzzCleanKeyMaterial(f *testing.F) {
	const pasted = " -----END\u00a0A----------BEGIN B----- \r\r\n\ufeffabc\u200b\x1a"
	if got := string(textfile.CleanKeyMaterial([]byte(pasted))); got != "-----END A-----\n-----BEGIN B-----\nabc\n" {
		f.Errorf("got %q", got)
	}
	f.Add([]byte(pasted))
	f.Fuzz(func(t *testing.T, text []byte) {
		clean := "\n" + string(textfile.CleanKeyMaterial(text))
		for _, left := range []string{"\r", "\n\n", " \n", "\n "} {
			if strings.Contains(clean, left) {
				t.Errorf("%q is left in %q", left, clean)
			}
		}
	})
}

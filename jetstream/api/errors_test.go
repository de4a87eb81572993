package api

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"
)

// formatError formats an error as "code/err_code description", the form that the test tables use. It returns "" for
// nil.
func formatError(err *Error) string {
	if err == nil {
		return ""
	}
	return fmt.Sprintf("%d/%d %s", err.Code, err.ErrCode, err.Description)
}

// The errors in errors_table.go match those in test/spec/jetstream-errors.tsv, and each is named after its ID in that
// file. [J-3]
func TestErrorsAreThoseOfTheSpecification(t *testing.T) {
	tsv, err := os.ReadFile("../../test/spec/jetstream-errors.tsv")
	if err != nil {
		t.Fatal(err)
	}
	have := declaredErrors(t)
	rows := strings.Split(strings.TrimSpace(string(tsv)), "\n")[1:]
	if len(have) != len(rows) {
		t.Errorf("%d errors, want %d", len(have), len(rows))
	}
	for _, row := range rows {
		f := strings.Split(row, "\t")
		got, ok := have[normalizeErrorName(f[2])]
		if want := f[0] + "/" + f[1] + " " + f[3]; !ok || got != want {
			t.Errorf("%s is %q, want %q", f[2], got, want)
		}
	}
}

// declaredErrors parses errors_table.go. It maps each error's name, normalized by normalizeErrorName, to "code/err_code
// description".
func declaredErrors(t *testing.T) map[string]string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "errors_table.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	have := map[string]string{}
	ast.Inspect(file, func(n ast.Node) bool {
		v, ok := n.(*ast.ValueSpec)
		if !ok {
			return true
		}
		args := v.Values[0].(*ast.CallExpr).Args
		text, err := strconv.Unquote(args[2].(*ast.BasicLit).Value)
		if err != nil {
			t.Fatal(err)
		}
		have[normalizeErrorName(v.Names[0].Name)] = args[0].(*ast.BasicLit).Value + "/" + args[1].(*ast.BasicLit).Value + " " + text
		return false
	})
	return have
}

// normalizeErrorName normalizes an error ID from the specification or a Go variable name, so that the two can be
// compared. It strips the prefixes JS and Err and the suffixes F and Err, and converts the rest to lower case.
func normalizeErrorName(s string) string {
	s = strings.TrimPrefix(strings.TrimPrefix(s, "JS"), "Err")
	for _, end := range []string{"F", "Err"} {
		s = strings.TrimSuffix(s, end)
	}
	return strings.ToLower(s)
}

func TestErrorWith(t *testing.T) {
	for _, c := range []struct {
		got  *Error
		want string
	}{
		{ErrStreamWrongLastSequence.With(7), "400/10071 wrong last sequence: 7"},
		{ErrStreamInvalidConfig.With("invalid subject"), "500/10052 invalid subject"},
		{ErrStreamExternalAPIOverlap.With("$JS.API", "$JS.API"), "400/10021 stream external api prefix $JS.API must not overlap with $JS.API"},
		{ErrRestoreSubscribeFailed.With("s", errors.New("gone")), "500/10042 JetStream unable to subscribe to restore snapshot s: gone"},
		// Placeholders within a value are not expanded.
		{ErrRestoreSubscribeFailed.With("{{x}}", "{y}"), "500/10042 JetStream unable to subscribe to restore snapshot {{x}}: {y}"},
		{ErrStreamNotFound.With("unused"), "404/10059 stream not found"},
		{ErrRestoreSubscribeFailed.With("s"), "500/10042 JetStream unable to subscribe to restore snapshot s: {err}"},
	} {
		if formatError(c.got) != c.want {
			t.Errorf("got %q, want %q", formatError(c.got), c.want)
		}
	}
	if ErrStreamWrongLastSequence.Description != "wrong last sequence: {seq}" {
		t.Error("With changed the error itself")
	}
}

// An error description that quotes a long request is truncated.
func TestErrorTextIsBounded(t *testing.T) {
	err := Decode([]byte(`{"`+strings.Repeat("é", 100_000)+`":1}`), new(StreamRequest), true)
	if n := len(err.Description); n > maxErrorText || n < maxErrorText-utf8.UTFMax || !utf8.ValidString(err.Description) {
		t.Errorf("a description of %d bytes", n)
	}
}

func TestErrorForms(t *testing.T) {
	err := ErrStreamWrongLastSequence.With(7)
	if got := err.Error(); got != "wrong last sequence: 7 (10071)" {
		t.Errorf("as text %q", got)
	}
	if got := string(err.AppendJSON([]byte("x"))); got != `x{"code":400,"err_code":10071,"description":"wrong last sequence: 7"}` {
		t.Errorf("as JSON %s", got)
	}
	if !errors.Is(err, ErrStreamWrongLastSequence) || errors.Is(err, ErrStreamNotFound) || errors.Is(err, errors.New("x")) {
		t.Error("errors are the same by err_code")
	}
}

// Whatever the request, a lost leadership is reported as ErrClusterNotAvail, which tells the client to retry.
func TestLostLeaderIsTemporary(t *testing.T) {
	for _, e := range []*Error{ErrStreamUpdate, ErrConsumerCreate, ErrStreamGeneralError, ErrStreamSnapshot} {
		if got := e.With(errors.Join(ErrLeaderLost)); got != ErrClusterNotAvail {
			t.Errorf("%d: %v", e.ErrCode, got)
		}
	}
}

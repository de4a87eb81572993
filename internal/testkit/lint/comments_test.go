package lint

import (
	"go/scanner"
	"go/token"
	"strings"
	"testing"
	"unicode/utf8"
)

// A line that holds only a comment has at most 120 columns, of which a tab takes four.
func TestCommentsAreWrapped(t *testing.T) {
	const maxColumns = 120
	for _, f := range textFiles(t) {
		if !strings.HasSuffix(f.path, ".go") {
			continue
		}
		for i, line := range strings.Split(string(f.data), "\n") {
			line = strings.ReplaceAll(line, "\t", "    ")
			isComment := strings.HasPrefix(strings.TrimSpace(line), "// ")
			if isComment && utf8.RuneCountInString(line) > maxColumns {
				t.Errorf("%s:%d: the comment is wider than %d columns", f.path, i+1, maxColumns)
			}
		}
	}
}

// A line of code has at most 160 columns. One within a raw string of several lines cannot be broken.
func TestLinesAreBroken(t *testing.T) {
	const maxColumns = 160
	for _, f := range textFiles(t) {
		if !strings.HasSuffix(f.path, ".go") {
			continue
		}
		file := token.NewFileSet().AddFile(f.path, -1, len(f.data))
		var s scanner.Scanner
		s.Init(file, f.data, nil, 0)
		inString := make(map[int]bool)
		for pos, kind, text := s.Scan(); kind != token.EOF; pos, kind, text = s.Scan() {
			if n := strings.Count(text, "\n"); kind == token.STRING && n > 0 {
				for i := range n + 1 {
					inString[file.Line(pos)+i] = true
				}
			}
		}
		for i, line := range strings.Split(strings.ReplaceAll(string(f.data), "\t", "    "), "\n") {
			if !inString[i+1] && utf8.RuneCountInString(line) > maxColumns {
				t.Errorf("%s:%d: the line is wider than %d columns", f.path, i+1, maxColumns)
			}
		}
	}
}

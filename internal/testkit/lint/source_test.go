package lint

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// source is one Go file.
type source struct {
	path string // from the root of the repository, with slashes
	ast  *ast.File
	fset *token.FileSet
}

// isTest reports whether the file is only compiled for tests.
func (s source) isTest() bool {
	return strings.HasSuffix(s.path, "_test.go") || strings.HasPrefix(s.path, "test/") || strings.HasPrefix(s.path, "internal/testkit/harness/")
}

// isCommand reports whether the file belongs to a program, which may print.
func (s source) isCommand() bool { return s.ast.Name.Name == "main" }

// position returns the source position of a node, for use in an error message.
func (s source) position(n ast.Node) string {
	return strings.TrimPrefix(s.fset.Position(n.Pos()).String(), "/")
}

// root returns the directory of the module.
func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs(filepath.Join("..", "..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// textFile is one file of the repository that is not binary.
type textFile struct {
	path string // from the root, with slashes
	data []byte
}

// textFiles reads all text files of the repository. It skips binary files, and therefore build outputs.
func textFiles(t *testing.T) []textFile {
	t.Helper()
	dir := root(t)
	var files []textFile
	err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.Name() == ".git" { // a directory, or a file in a second work tree
			if d.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		if d.IsDir() {
			return nil
		}
		path, err := filepath.Rel(dir, name)
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(name)
		if os.IsNotExist(err) {
			return nil // a temporary file of a running build
		}
		if err != nil {
			return err
		}
		if bytes.IndexByte(data[:min(len(data), 8<<10)], 0) < 0 {
			files = append(files, textFile{filepath.ToSlash(path), data})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// parsedSources is the result of sources, which the tests share and must not change.
var parsedSources []source

// sources parses every Go file of the repository, once.
func sources(t *testing.T) []source {
	t.Helper()
	if parsedSources != nil {
		return parsedSources
	}
	var list []source
	for _, f := range textFiles(t) {
		if !strings.HasSuffix(f.path, ".go") {
			continue
		}
		fset := token.NewFileSet()
		parsed, err := parser.ParseFile(fset, f.path, f.data, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Errorf("parse: %v", err)
			continue
		}
		list = append(list, source{path: f.path, ast: parsed, fset: fset})
	}
	parsedSources = list
	return list
}

// Command crosscheck type-checks packages for the platform given by GOOS and GOARCH. It finds errors that would break
// a cross build, such as a missing system call or a constant that overflows a 32-bit int, without first compiling the
// standard library and all dependencies for that platform.
//
//	GOARCH=386 crosscheck -test ./...
//
// Its arguments are passed to go list.
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// listedPackage is a package as printed by go list -json.
type listedPackage struct {
	ImportPath string // has the form "p [p.test]" if the package p is built for a test
	Dir        string
	GoFiles    []string
	ImportMap  map[string]string // maps an import path in the source to the ImportPath that it resolves to
	Standard   bool              // the package is in the standard library
}

func main() {
	if err := check(".", build.Default.GOARCH, os.Args[1:]...); err != nil {
		fmt.Fprintf(os.Stderr, "%s/%s:\n%v\n", build.Default.GOOS, build.Default.GOARCH, err)
		os.Exit(1)
	}
}

// check runs go list with args in dir, type-checks the listed packages for arch, and returns their errors.
func check(dir, arch string, args ...string) error {
	list := exec.Command("go", append([]string{"list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Standard"}, args...)...)
	list.Dir = dir
	list.Stderr = os.Stderr
	list.Env = append(os.Environ(), "CGO_ENABLED=0", "GOARCH="+arch)
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	c := &checker{files: token.NewFileSet(), sizes: types.SizesFor("gc", arch), checkedPackages: map[string]*types.Package{"unsafe": types.Unsafe}}
	for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); { // go list prints dependencies first
		var p listedPackage
		if err := packages.Decode(&p); err != nil {
			return fmt.Errorf("go list: %w", err)
		}
		// Skip packages that are already checked, and the generated main package of each test.
		if c.checkedPackages[p.ImportPath] == nil && !strings.HasSuffix(p.ImportPath, ".test") {
			c.checkPackage(p)
		}
	}
	return errors.Join(c.errs...)
}

// checker type-checks packages and collects their errors.
type checker struct {
	files           *token.FileSet
	sizes           types.Sizes
	checkedPackages map[string]*types.Package // by ImportPath
	errs            []error
}

// checkPackage type-checks p. All packages that p imports must have been checked already.
func (c *checker) checkPackage(p listedPackage) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(c.files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			c.errs = append(c.errs, err)
			continue
		}
		files = append(files, file)
	}
	config := types.Config{
		Sizes:            c.sizes,
		IgnoreFuncBodies: p.Standard, // the standard library is known to build on every platform
		Importer:         importer(func(path string) *types.Package { return c.checkedPackages[cmp.Or(p.ImportMap[path], path)] }),
		Error:            func(err error) { c.errs = append(c.errs, err) },
	}
	path, _, _ := strings.Cut(p.ImportPath, " ")
	c.checkedPackages[p.ImportPath], _ = config.Check(path, c.files, files, nil) // errors are collected by config.Error
}

// importer is a types.Importer that looks up packages that are already checked.
type importer func(path string) *types.Package

// Import implements types.Importer.
func (find importer) Import(path string) (*types.Package, error) {
	if p := find(path); p != nil {
		return p, nil
	}
	return nil, errors.New("go list did not name it")
}

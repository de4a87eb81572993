// Command tooltests prints the go test arguments that select the tests which need external programs. "make test" skips
// these tests, and "make interop" runs them.
//
//	go test $(go run ./internal/testkit/tooltests test/server test/jetstream)
//
// It follows references within the test files of a package by name only, without type information, so it may select too
// many tests. If it selects too few, "testsum -complete" fails make release-check.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// toolFuncs are the functions of internal/testkit/harness that need an external program.
var toolFuncs = []string{"RequireTool", "SkipOrFailMissing", "NATSServerBinary", "StartNATSServer", "ForEachNATSRelease", "StartLastRelease"}

func main() {
	var all, packages []string
	for _, dir := range os.Args[1:] {
		tests, err := findTests(dir)
		if err != nil {
			fmt.Fprintln(os.Stderr, "tooltests:", err)
			os.Exit(1)
		}
		if len(tests) > 0 {
			all, packages = append(all, tests...), append(packages, "./"+filepath.Clean(dir))
		}
	}
	fmt.Fprintf(os.Stdout, "-run=^(%s)$ %s\n", strings.Join(all, "|"), strings.Join(packages, " "))
}

// findTests returns the tests in dir that use a function listed in toolFuncs, directly or indirectly.
func findTests(dir string) ([]string, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}
	users := make(map[string][]string)
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		addReferrers(users, file)
	}
	reached := make(map[string]bool)
	var visit func(name string)
	visit = func(name string) {
		for _, user := range users[name] {
			if !reached[user] {
				reached[user] = true
				visit(user)
			}
		}
	}
	for _, name := range toolFuncs {
		visit("harness." + name)
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(reached)), func(name string) bool { return !strings.HasPrefix(name, "Test") }), nil
}

// addReferrers adds the declarations in file to the referrers map, which lists for each name the declarations that
// refer to it. Methods are recorded as ".name", and exported names of internal/testkit/harness as "harness.Name".
func addReferrers(referrers map[string][]string, file *ast.File) {
	add := func(referrer string, body ast.Node) {
		for _, name := range referencedNames(body) {
			referrers[name] = append(referrers[name], referrer)
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv != nil {
				add("."+n.Name.Name, n)
			} else {
				add(n.Name.Name, n)
			}
		case *ast.ValueSpec:
			for _, name := range n.Names {
				add(name.Name, n)
			}
		default:
			return true
		}
		return false
	})
}

func referencedNames(body ast.Node) (names []string) {
	ast.Inspect(body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			names = append(names, n.Name)
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && x.Name == "harness" {
				names = append(names, "harness."+n.Sel.Name)
			} else {
				names = append(append(names, "."+n.Sel.Name), referencedNames(n.X)...)
			}
			return false
		}
		return true
	})
	return names
}

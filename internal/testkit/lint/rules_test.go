package lint

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// kindFiles are the only files that may compare connection kinds. Behavior that depends on the kind belongs in a table
// in these files, or in the package for that kind of connection, not in conditions scattered over the code.
var kindFiles = []string{"internal/core/kind.go", "internal/core/audience.go"}

func TestKindsAreComparedInOnePlace(t *testing.T) {
	all := sources(t)
	kinds := kindConstants(all)
	if len(kinds) == 0 {
		t.Fatal("internal/core/kind.go has no constants")
	}
	for _, s := range all {
		if s.isTest() || slices.Contains(kindFiles, s.path) {
			continue
		}
		inCore := strings.HasPrefix(s.path, "internal/core/")
		isKind := func(e ast.Expr) bool {
			switch e := e.(type) {
			case *ast.Ident:
				return inCore && kinds[e.Name]
			case *ast.SelectorExpr:
				x, ok := e.X.(*ast.Ident)
				return ok && x.Name == "core" && kinds[e.Sel.Name]
			}
			return false
		}
		ast.Inspect(s.ast, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.BinaryExpr:
				if (n.Op == token.EQL || n.Op == token.NEQ) && (isKind(n.X) || isKind(n.Y)) {
					t.Errorf("%s: compares kinds; ask a table in %v", s.position(n), kindFiles)
				}
			case *ast.CaseClause:
				if slices.ContainsFunc(n.List, isKind) {
					t.Errorf("%s: switches on kinds; ask a table in %v", s.position(n), kindFiles)
				}
			}
			return true
		})
	}
}

// kindConstants finds the constants of type Kind.
func kindConstants(all []source) map[string]bool {
	kinds := map[string]bool{}
	for _, s := range all {
		if s.path != "internal/core/kind.go" {
			continue
		}
		ast.Inspect(s.ast, func(n ast.Node) bool {
			if spec, ok := n.(*ast.ValueSpec); ok {
				for _, name := range spec.Names {
					if strings.HasPrefix(name.Name, "Kind") {
						kinds[name.Name] = true
					}
				}
			}
			return true
		})
	}
	return kinds
}

// visitCalls visits the calls of functions of a package of the standard library.
func visitCalls(s source, pkg string, visit func(call ast.Node, name string)) {
	ast.Inspect(s.ast, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		if sel, ok := call.Fun.(*ast.SelectorExpr); ok {
			if x, ok := sel.X.(*ast.Ident); ok && x.Name == pkg {
				visit(call, sel.Sel.Name)
			}
		}
		return true
	})
}

// Library packages must not print. Commands may print, and examples have to.
func TestOnlyCommandsPrint(t *testing.T) {
	for _, s := range sources(t) {
		if s.isCommand() || strings.HasSuffix(s.path, "example_test.go") {
			continue
		}
		visitCalls(s, "fmt", func(n ast.Node, name string) {
			if strings.HasPrefix(name, "Print") {
				t.Errorf("%s: fmt.%s outside a command", s.position(n), name)
			}
		})
	}
}

// Code outside tests must start goroutines through internal/base/group, not with a go statement, so that something
// waits for each goroutine to end.
func TestGoroutinesStartInGroups(t *testing.T) {
	for _, s := range sources(t) {
		if s.isTest() || strings.HasPrefix(s.path, "internal/base/group/") {
			continue
		}
		ast.Inspect(s.ast, func(n ast.Node) bool {
			if g, ok := n.(*ast.GoStmt); ok {
				t.Errorf("%s: a go statement; use internal/base/group", s.position(g))
			}
			return true
		})
	}
}

// Unfinished work belongs in an issue, not in a comment. The marker words are concatenated from pieces here, so that
// this file does not match its own pattern.
func TestNoUnfinishedWork(t *testing.T) {
	todo := regexp.MustCompile(`\b(TO` + `DO|FIX` + `ME|XX` + `X)\b[:( ]`)
	for _, f := range textFiles(t) {
		for i, line := range strings.Split(string(f.data), "\n") {
			if strings.HasSuffix(f.path, ".go") && todo.MatchString(line) {
				t.Errorf("%s:%d: something left to do", f.path, i+1)
			}
		}
	}
}

package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// One statement does one thing: a header only declares what it tests, and a statement has at most two assignments.
func TestStatementsDoOneThing(t *testing.T) {
	for _, s := range sources(t) {
		for n := range ast.Preorder(s.ast) {
			if hasSideEffectInHeader(n) {
				t.Errorf("%s: the header does more than declare what it tests; move that before it", s.position(n))
			}
			if hasManyAssignments(n) {
				t.Errorf("%s: three or more assignments in one statement; give each a line", s.position(n))
			}
		}
	}
}

func TestPackedStatementsAreFound(t *testing.T) {
	for code, want := range map[string]bool{
		`if err := f(); err != nil {}`:   false,
		`if v, ok := m[k]; ok {}`:        false,
		`if v := f(); a {} else if v {}`: false,
		`switch v := f(); {}`:            false,
		`a, b = 1, 2`:                    false,
		`a, b, c := f()`:                 false,
		`a, b, c = b, c, a`:              false,
		`if f(); a {}`:                   true,
		`if n++; n > 1 {}`:               true,
		`if err = f(); err != nil {}`:    true,
		`if v := f(); a {}`:              true,
		`if a {} else if f(); b {}`:      true,
		`switch f(); {}`:                 true,
		`a, b, c := 1, 2, 3`:             true,
		`a, b, c = b, a, 0`:              true,
	} {
		expr, err := parser.ParseExpr("func() {" + code + "}")
		if err != nil {
			t.Fatal(err)
		}
		nodes := slices.Collect(ast.Preorder(expr))
		got := slices.ContainsFunc(nodes, hasSideEffectInHeader) || slices.ContainsFunc(nodes, hasManyAssignments)
		if got != want {
			t.Errorf("%s: reported is %v, want %v", code, got, want)
		}
	}
}

// hasSideEffectInHeader reports whether n is an if or a switch whose header does more than declare what it tests.
func hasSideEffectInHeader(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.IfStmt:
		isTested := func(name ast.Expr) bool { return testsName(n, types.ExprString(name)) }
		return n.Init != nil && !slices.ContainsFunc(declaredNames(n.Init), isTested)
	case *ast.SwitchStmt:
		return n.Init != nil && declaredNames(n.Init) == nil
	}
	return false
}

// declaredNames returns the left side of a short variable declaration, and nil for any other statement.
func declaredNames(s ast.Stmt) []ast.Expr {
	if a, ok := s.(*ast.AssignStmt); ok && a.Tok == token.DEFINE {
		return a.Lhs
	}
	return nil
}

// testsName reports whether the condition of s, or that of an "else if" after it, uses the name.
func testsName(s *ast.IfStmt, name string) bool {
	for n := range ast.Preorder(s.Cond) {
		if id, ok := n.(*ast.Ident); ok && id.Name == name {
			return true
		}
	}
	next, ok := s.Else.(*ast.IfStmt)
	return ok && testsName(next, name)
}

// hasManyAssignments reports whether n assigns three or more values, and does not just swap them.
func hasManyAssignments(n ast.Node) bool {
	a, ok := n.(*ast.AssignStmt)
	return ok && len(a.Rhs) >= 3 && !slices.Equal(sortedTexts(a.Lhs), sortedTexts(a.Rhs))
}

func sortedTexts(list []ast.Expr) (texts []string) {
	for _, e := range list {
		texts = append(texts, types.ExprString(e))
	}
	slices.Sort(texts)
	return texts
}

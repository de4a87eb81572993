package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"testing"
)

// A condition that mixes && and || shows its grouping with parentheses.
func TestMixedConditionsHaveParentheses(t *testing.T) {
	for _, s := range sources(t) {
		for _, and := range ungroupedConjunctions(s.ast) {
			t.Errorf("%s: && and || are mixed without parentheses; add them, or name the parts of the condition", s.position(and))
		}
	}
}

func TestUngroupedConjunctionsAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`a && b && c`:                        0,
		`a || b || c`:                        0,
		`(a && b) || c`:                      0,
		`a && (b || c)`:                      0,
		`a || !(b && c)`:                     0,
		`a || f(b && c)`:                     0,
		`a || b&c != 0`:                      0,
		`a && b || c`:                        1,
		`a || b && c && d`:                   1,
		`a && (b || c && d)`:                 1,
		`func() bool { return a || b && c }`: 1,
		`a && b || c || d && e`:              2,
	} {
		expr, err := parser.ParseExpr(code)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(ungroupedConjunctions(expr)); got != want {
			t.Errorf("%s: got %d problems, want %d", code, got, want)
		}
	}
}

// ungroupedConjunctions returns the && expressions that are operands of || without parentheses. The reverse cannot
// occur, because && binds more tightly.
func ungroupedConjunctions(tree ast.Node) (found []ast.Expr) {
	for n := range ast.Preorder(tree) {
		or, ok := n.(*ast.BinaryExpr)
		if !ok || or.Op != token.LOR {
			continue
		}
		for _, operand := range []ast.Expr{or.X, or.Y} {
			if and, ok := operand.(*ast.BinaryExpr); ok && and.Op == token.LAND {
				found = append(found, and)
			}
		}
	}
	return found
}

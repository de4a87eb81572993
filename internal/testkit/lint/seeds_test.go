package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// A commit gets the same result each time, so a test takes its random numbers from a seed that it can name.
func TestTestsHaveFixedSeeds(t *testing.T) {
	for _, s := range sources(t) {
		if !strings.HasSuffix(s.path, "_test.go") && !strings.HasPrefix(s.path, "internal/store/storetest/") {
			continue
		}
		for _, n := range unseededChoices(s) {
			t.Errorf("%s: this differs between runs; use rand.New with testutil.Seed or testutil.SeedRange", s.position(n))
		}
	}
}

func TestUnseededChoicesAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`seed := rand.Uint64()`:                      1,
		`use(list[rand.IntN(3)])`:                    1,
		`seed := uint64(time.Now().UnixNano())`:      1,
		`rand.NewPCG(uint64(time.Now().Unix()), 0)`:  1,
		`rand.New(rand.NewPCG(seed, 0)).IntN(3)`:     0,
		`name, began := rand.Text()[:8], time.Now()`: 0,
	} {
		s := source{fset: token.NewFileSet()}
		var err error
		s.ast, err = parser.ParseFile(s.fset, "x_test.go", "package x; func f() { "+code+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(unseededChoices(s)); got != want {
			t.Errorf("%s: got %d problems, want %d", code, got, want)
		}
	}
}

// noiseFuncs belong to crypto/rand. They make keys, unique names and data that does not compress, but no choices.
var noiseFuncs = []string{"Read", "Text", "Int"}

// unseededChoices returns the calls that use the global source of math/rand/v2, and the seeds that come from the clock.
func unseededChoices(s source) (found []ast.Node) {
	visitCalls(s, "rand", func(call ast.Node, name string) {
		isUnseeded := !strings.HasPrefix(name, "New") && !slices.Contains(noiseFuncs, name)
		if isUnseeded || (name != "New" && readsClock(call)) {
			found = append(found, call)
		}
	})
	for n := range ast.Preorder(s.ast) {
		if a, ok := n.(*ast.AssignStmt); ok && len(a.Lhs) == 1 && types.ExprString(a.Lhs[0]) == "seed" && readsClock(a.Rhs[0]) {
			found = append(found, a)
		}
	}
	return found
}

func readsClock(root ast.Node) bool {
	for n := range ast.Preorder(root) {
		if e, ok := n.(ast.Expr); ok && isCall(e, "time", "Now") {
			return true
		}
	}
	return false
}

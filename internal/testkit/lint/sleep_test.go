package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
	"testing"
)

// needRealTime lists the functions that may sleep outside a synctest bubble. Each key is a directory and a function
// name, separated by a space.
var needRealTime = map[string]bool{
	"test Cluster.buildReport":               true, // runs only after a test has failed; nothing tells whether clients have more to send
	"test/reference/conformance sleepMillis": true, // scenarios let a timeout pass in a server that is another process
	"test/faults/process world.sign":         true, // JWTs are ordered by their time of issue, in whole seconds
	"test/faults/process runFaults":          true, // the length of a fault decides which timers of the kernel and the servers fire
}

// A test waits for a condition. It may wait for a fixed time only on the fake clock of a synctest
// bubble: a test that reaches a sleep must also reach synctest.Test. Declarations are followed by name
// within their directory. Benchmarks measure real time, and are not checked.
func TestTestsSleepOnlyInBubbles(t *testing.T) {
	for _, problem := range realSleeps(sources(t)) {
		t.Error(problem)
	}
}

func TestRealSleepsAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`func TestX() { time.Sleep(d) }`:                                                     1,
		`func TestX() { <-time.After(d) }`:                                                   1,
		`func TestX() { x{}.settle() }; func (x) settle() { <-time.After(d) }`:               1,
		`func TestX() { y{}.settle() }; func (x) settle() { <-time.After(d) }`:               0,
		`func TestX() { y{}.settle() }; func settle() { <-time.After(d) }`:                   0,
		`func TestX() { for range 3 { time.Sleep(d) } }`:                                     1,
		`func TestX() { select { case <-done: case <-time.After(d): } }`:                     0,
		`func TestX() { for !done() { time.Sleep(d) } }`:                                     0,
		`func TestX() { run(func() { time.Sleep(d) }) }; func run() { synctest.Test(t, f) }`: 0,
	} {
		s := source{path: "x_test.go", fset: token.NewFileSet()}
		var err error
		s.ast, err = parser.ParseFile(s.fset, s.path, "package x; "+code, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := realSleeps([]source{s}); len(got) != want {
			t.Errorf("%s: got %q, want %d problems", code, got, want)
		}
	}
}

// declaration records which names a function, method or type uses, and where it sleeps.
type declaration struct {
	name          string   // ".name" for a method
	receiver      string   // a method's type
	uses          []string // names that it mentions
	sleeps        []string // source positions of its sleeps
	callsSynctest bool     // it calls synctest.Test
}

// realSleeps returns a message for each sleep that a test reaches without a bubble.
func realSleeps(all []source) (problems []string) {
	dirs := map[string][]*declaration{}
	for _, s := range all {
		if s.isTest() {
			dirs[path.Dir(s.path)] = append(dirs[path.Dir(s.path)], declarations(s)...)
		}
	}
	for _, decls := range dirs {
		if !slices.ContainsFunc(decls, func(d *declaration) bool { return len(d.sleeps) > 0 }) {
			continue
		}
		for _, d := range decls {
			if !strings.HasPrefix(d.name, "Test") && !strings.HasPrefix(d.name, "Fuzz") {
				continue
			}
			if sleeps, bubble := reachableSleeps(decls, d.name); !bubble {
				for _, at := range sleeps {
					problems = append(problems, at+": "+d.name+" sleeps on the real clock; wait for a condition, or use synctest")
				}
			}
		}
	}
	slices.Sort(problems)
	return problems
}

// declarations returns the functions, methods and types of a file.
func declarations(s source) (decls []*declaration) {
	ast.Inspect(s.ast, func(n ast.Node) bool {
		d := new(declaration)
		switch n := n.(type) {
		case *ast.TypeSpec:
			d.name = n.Name.Name
		case *ast.FuncDecl:
			d.name = n.Name.Name
			if n.Recv != nil {
				d.name = "." + d.name
				d.receiver, _, _ = strings.Cut(strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*"), "[")
			}
		default:
			return true
		}
		d.scan(s, n)
		if needRealTime[path.Dir(s.path)+" "+d.receiver+d.name] {
			d.sleeps = nil
		}
		decls = append(decls, d)
		return false
	})
	return decls
}

// reachableSleeps returns the sleeps that are reachable from a test, and reports whether a call of synctest.Test is
// reachable. A method counts as reachable if both its name and its receiver type are.
func reachableSleeps(decls []*declaration, test string) (sleeps []string, bubble bool) {
	used, seen := map[string]bool{test: true, "": true}, map[*declaration]bool{}
	for before := -1; before < len(seen); {
		before = len(seen)
		for _, d := range decls {
			if !used[d.name] || !used[d.receiver] || seen[d] {
				continue
			}
			seen[d] = true
			sleeps, bubble = append(sleeps, d.sleeps...), bubble || d.callsSynctest
			for _, name := range d.uses {
				used[name] = true
			}
		}
	}
	return sleeps, bubble
}

// scan records in d the names that decl uses, its sleeps, and whether it calls synctest.Test. The timeout case of a
// select does not count as a sleep, and neither does the pause in a polling loop. Such a pause is either the post
// statement of a for loop, or a statement in the body of a for loop whose condition calls a function.
func (d *declaration) scan(s source, decl ast.Node) {
	allowed := map[ast.Stmt]bool{}
	selected := map[*ast.Ident]bool{} // fields, methods and the names of other packages
	ast.Inspect(decl, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			if !selected[n] {
				d.uses = append(d.uses, n.Name)
			}
		case *ast.SelectorExpr:
			selected[n.Sel] = true
			d.uses = append(d.uses, "."+n.Sel.Name)
		case *ast.CallExpr:
			d.callsSynctest = d.callsSynctest || isCall(n, "synctest", "Test") || isCall(n, "test", "Synctest") || isCall(n, "harness", "Simulate")
		case *ast.CommClause:
			allowed[n.Comm] = true
		case *ast.ForStmt:
			allowed[n.Post] = true
			for _, stmt := range n.Body.List {
				allowed[stmt] = n.Cond != nil && hasCall(n.Cond)
			}
		case *ast.ExprStmt:
			receive, ok := n.X.(*ast.UnaryExpr)
			if !allowed[n] && (isCall(n.X, "time", "Sleep") || (ok && isCall(receive.X, "time", "After"))) {
				d.sleeps = append(d.sleeps, s.position(n))
			}
		}
		return true
	})
}

// isCall reports whether e is a call of pkg.name.
func isCall(e ast.Expr, pkg, name string) bool {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return false
	}
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	x, ok := sel.X.(*ast.Ident)
	return ok && x.Name == pkg && sel.Sel.Name == name
}

// hasCall reports whether an expression contains a call.
func hasCall(e ast.Expr) bool {
	for n := range ast.Preorder(e) {
		if _, ok := n.(*ast.CallExpr); ok {
			return true
		}
	}
	return false
}

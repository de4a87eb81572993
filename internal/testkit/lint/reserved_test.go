package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/reserved"
)

// reservedSubject matches the beginning of a text that looks like a reserved subject, up to a wildcard or formatting
// verb.
var reservedSubject = regexp.MustCompile(`^(\$[A-Z]+|_[A-Z]+_?)\.[\w.$-]*`)

// Each reserved subject that the server's code spells out is in the table of package reserved. [P-32]
func TestReservedSubjectsAreInTheTable(t *testing.T) {
	var files []source
	for _, s := range sources(t) {
		if !s.isTest() && !strings.HasPrefix(s.path, "internal/testkit/") && !strings.HasPrefix(s.path, "examples/") {
			files = append(files, s)
		}
	}
	for _, problem := range findUnlistedSubjects(files) {
		t.Errorf("%s is missing from internal/pubsub/reserved/table.go", problem)
	}
}

func TestUnlistedSubjectsAreFound(t *testing.T) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "a.go", `package a
const prefix = "$MQTT."
var listed, unlisted = []string{prefix + "msgs." + x, "$JS.>", "$JS.M"}, []string{"$NEW.a", prefix + "new." + x, "$SYS.NEW.%s"}`, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got := findUnlistedSubjects([]source{{ast: file, fset: fset}}); len(got) != 3 {
		t.Errorf("found %q, want three subjects", got)
	}
}

// findUnlistedSubjects looks at the string literals, and at their concatenations with constants.
func findUnlistedSubjects(files []source) (problems []string) {
	constants := make(map[string]ast.Expr) // by package and name
	for _, s := range files {
		ast.Inspect(s.ast, func(n ast.Node) bool {
			if d, ok := n.(*ast.GenDecl); ok && d.Tok == token.CONST {
				for _, spec := range d.Specs {
					for i, value := range spec.(*ast.ValueSpec).Values {
						constants[s.ast.Name.Name+"."+spec.(*ast.ValueSpec).Names[i].Name] = value
					}
				}
			}
			_, isFunc := n.(*ast.FuncDecl)
			return !isFunc
		})
	}
	for _, s := range files {
		ast.Inspect(s.ast, func(n ast.Node) bool {
			switch n.(type) {
			case *ast.BasicLit, *ast.BinaryExpr:
				text, _ := constantPrefix(n.(ast.Expr), s.ast.Name.Name, constants)
				if subject := reservedSubject.FindString(text); subject != "" && !isListed(subject) {
					problems = append(problems, s.position(n)+": "+subject)
					return false
				}
			}
			return true
		})
	}
	return problems
}

// constantPrefix returns the known beginning of the string e in the package pkg, and whether that is all of it.
func constantPrefix(e ast.Expr, pkg string, constants map[string]ast.Expr) (text string, isComplete bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(e.Value)
		return text, err == nil
	case *ast.Ident:
		return constantPrefix(constants[pkg+"."+e.Name], pkg, constants)
	case *ast.SelectorExpr:
		if other, ok := e.X.(*ast.Ident); ok {
			return constantPrefix(e.Sel, other.Name, constants)
		}
	case *ast.BinaryExpr:
		text, isComplete = constantPrefix(e.X, pkg, constants)
		if isComplete && e.Op == token.ADD {
			rest, isComplete := constantPrefix(e.Y, pkg, constants)
			return text + rest, isComplete
		}
	}
	return text, false
}

// isListed reports whether the table has an entry for a subject that begins with prefix.
func isListed(prefix string) bool {
	for e := range reserved.All() {
		if strings.HasPrefix(e.Pattern, prefix) {
			return true
		}
	}
	return reserved.Lookup([]byte(prefix), true).Pattern != ""
}
